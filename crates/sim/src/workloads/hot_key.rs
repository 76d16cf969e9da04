//! Hot-key workload: in a *burst*, many Redis clients update one key at the same moment. However their updates are
//! queued or coalesced, the replies must be those of one server that ran them one after another, and what was
//! acknowledged must be there afterwards. The model of `redis.rs` replays one client in its own order; here the order
//! is unknown, so the checks infer it from the replies.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use torc_core::base::id::{ActorId, BucketId, RequestId};
use torc_core::model::command::{Command, Options, Target, UpdateKey, ViewKey};
use torc_core::model::key::RecordKey;
use torc_core::model::keyspace::{KeyView, Position, Update, UpdateReply, Want};
use torc_core::model::outcome::{Certainty, Outcome};

use crate::checkers::{Violation, bounds};
use crate::excuses::Excuse;
use crate::rng::Rng;
use crate::world::World;
use crate::world::data_centres::answers_of;
use crate::world::disk::Changed;
use crate::world::events::{Alarm, Event};

/// The timeouts differ, so that some updates wait less than the one that they are coalesced with, and some more.
const TIMEOUTS_MS: [u32; 4] = [400, 1_000, 1_500, 3_000];
const GIVE_UP_AFTER_US: u64 = 2_000_000;
const REST_US_MAX: u64 = 2_000_000;
/// The longest pause between two bursts in a run in which only the ring changes, in microseconds.
const SHORT_REST_US_MAX: u64 = 100_000;
/// The nodes of a new cluster have met by then.
const MEETING_US: u64 = 2_000_000;
/// The length of what each client appends. As it is fixed, the length in an answer says where the token stands.
const TOKEN_BYTES: usize = 6;
/// The field that all clients write.
const HOT: &str = "hot";

/// What all clients of a burst do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum BurstKind {
    /// Each appends a token of its own.
    Append,
    /// Each sets a field of its own, and one that all set.
    Set,
    /// Each deletes the field that all have set.
    Delete,
}

/// What became of one client's update.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum UpdateResult {
    Number(i64),
    NotApplied,
    Unknown,
}

#[derive(Clone, Debug)]
struct SentUpdate {
    host: usize,
    sent_us: u64,
    timeout_ms: u32,
    token: String,
    result: Option<UpdateResult>,
}

#[derive(Debug)]
pub(crate) struct HotKeyWorkload {
    is_enabled: bool,
    bucket: BucketId,
    rng: Rng,
    until_us: u64,
    /// The number of the latest timer. Alarms of earlier ones are ignored.
    last_wait: u64,
    /// The number in the current key's name. Odd keys are hashes, and even ones strings.
    key: u64,
    /// How many tokens, the unique texts that updates write, have been made.
    tokens: u64,
    burst_kind: BurstKind,
    updates: Vec<SentUpdate>,
    /// The unanswered requests, each with its index in `updates`.
    pending: BTreeMap<RequestId, usize>,
    read_request: Option<RequestId>,
    /// The actors (a node's identities as a writer) that have made writes to the key since the burst began.
    stampers: BTreeSet<ActorId>,
    /// The key's string before the burst, or in `fields` the fields of its hash.
    text: String,
    fields: BTreeSet<String>,
}

/// Updates take turns only if every node can reach the key's primary replica.
fn have_all_met(world: &World) -> bool {
    let mut nodes = world.hosts.iter().filter_map(|host| host.node.as_ref());
    nodes.all(|node| world.ring.members().iter().all(|member| node.is_reachable(member.id)))
}

impl HotKeyWorkload {
    /// Schedules the first burst; none begins after `until_us`. The workload is enabled in three of ten runs and in
    /// those in which only the ring changes, provided that the bucket's quorums overlap and nobody clears it.
    #[must_use]
    pub(crate) fn new(world: &mut World, until_us: u64) -> Self {
        let bucket = world.setup.buckets[1].clone();
        let n = world.setup.copies(&bucket);
        let is_quorate = answers_of(bucket.r, n) + answers_of(bucket.w, n) > n;
        let is_chosen = matches!(world.setup.seed % 10, 1 | 4 | 5);
        let is_chosen = is_chosen || world.setup.is_about_the_ring();
        let is_enabled = is_chosen && is_quorate && world.setup.load.clears == 0;
        if is_enabled {
            world.schedule(500_000, Event::Outside(Alarm::HotKeyWorkload(0)));
        }
        Self {
            is_enabled,
            bucket: bucket.id,
            rng: Rng::new(world.setup.seed, 17),
            until_us,
            last_wait: 0,
            key: 0,
            tokens: 0,
            burst_kind: BurstKind::Append,
            updates: Vec::new(),
            pending: BTreeMap::new(),
            read_request: None,
            stampers: BTreeSet::new(),
            text: String::new(),
            fields: BTreeSet::new(),
        }
    }

    /// True if no client waits for an answer.
    #[must_use]
    pub(crate) fn is_done(&self) -> bool {
        self.pending.is_empty() && self.read_request.is_none()
    }

    /// A pause is over, or the clients give up on their requests.
    pub(crate) fn on_alarm(&mut self, wait: u64, world: &mut World) -> Result<(), Violation> {
        if !self.is_enabled || wait != self.last_wait {
            return Ok(());
        }
        if self.read_request.take().is_some() {
            self.pause(world);
        } else if !self.pending.is_empty() {
            for (_, at) in std::mem::take(&mut self.pending) {
                self.updates[at].result = Some(UpdateResult::Unknown);
            }
            self.read_back(world);
        } else if !self.updates.is_empty() {
            self.read_back(world);
        } else if world.setup.is_about_the_ring() && world.now_us < MEETING_US && !have_all_met(world) {
            world.coverage.excuse(Excuse::NodesHaveNotMet);
            self.pause(world);
        } else if world.now_us < self.until_us {
            self.burst(world);
        }
        Ok(())
    }

    /// A replica lost something of a record.
    pub(crate) fn on_lost(&mut self, name: &RecordKey, world: &mut World) {
        if self.is_enabled && name.bucket() == self.bucket && name.partition_key() == self.name().as_bytes() {
            world.coverage.excuse(Excuse::ModelledKeyLost);
            self.start_over(world);
        }
    }

    /// A record changed in a store.
    pub(crate) fn on_applied(&mut self, changed: &Changed) {
        let is_its_bucket = self.is_enabled && changed.key.bucket() == self.bucket;
        if is_its_bucket
            && changed.key.partition_key() == self.name().as_bytes()
            && let Some(record) = changed.after.as_lww()
        {
            self.stampers.insert(record.timestamp.dot.actor);
        }
    }

    /// The node that had a request has died.
    pub(crate) fn on_hung_up(&mut self, request: RequestId, world: &mut World) {
        if self.read_request == Some(request) {
            self.read_request = None;
            self.pause(world);
        } else if let Some(at) = self.pending.remove(&request) {
            self.on_result(at, UpdateResult::Unknown, world);
        }
    }

    /// Judges an answer; `None` if the request is another workload's.
    pub(crate) fn on_reply(
        &mut self,
        request: RequestId,
        outcome: &Outcome,
        world: &mut World,
    ) -> Option<Result<(), Violation>> {
        if self.read_request == Some(request) {
            self.read_request = None;
            return Some(match outcome {
                Outcome::View(view, _) => self.judge(view, world),
                _ => {
                    self.pause(world);
                    Ok(())
                }
            });
        }
        let at = self.pending.remove(&request)?;
        let sent = &self.updates[at];
        let in_time = bounds::check_time(sent.host, sent.sent_us, u64::from(sent.timeout_ms), world);
        let result = match outcome {
            Outcome::Updated(UpdateReply::Integer(number), _) => UpdateResult::Number(*number),
            Outcome::Failed(failure) if failure.certainty == Certainty::NotApplied => UpdateResult::NotApplied,
            Outcome::Failed(_) => UpdateResult::Unknown,
            other => return Some(Violation::new("hot key", format!("an update was answered {other:?}"))),
        };
        self.on_result(at, result, world);
        Some(in_time)
    }

    fn on_result(&mut self, at: usize, result: UpdateResult, world: &mut World) {
        self.updates[at].result = Some(result);
        if self.pending.is_empty() {
            self.read_back(world);
        }
    }

    fn name(&self) -> String {
        format!("crowd-{}", self.key)
    }

    fn target(&self) -> Target {
        Target {
            bucket: self.bucket,
            key: Bytes::from(self.name().into_bytes()),
            sort: Bytes::new(),
        }
    }

    /// All clients send an update at once. They use one node, which forwards them all to the same replica for as long
    /// as it can. In a run in which only the ring changes they use several nodes, which may disagree about that
    /// replica.
    fn burst(&mut self, world: &mut World) {
        let is_hash = self.key % 2 == 1;
        self.burst_kind = match is_hash {
            true if self.fields.contains(HOT) && self.rng.percent(30) => BurstKind::Delete,
            true => BurstKind::Set,
            false => BurstKind::Append,
        };
        let mut host = self.rng.index(world.hosts.len());
        self.stampers.clear();
        for _ in 0..self.rng.between(2, 8) {
            if world.setup.is_about_the_ring() {
                host = self.rng.index(world.hosts.len());
            }
            self.tokens += 1;
            let token = format!("<{:0width$}>", self.tokens, width = TOKEN_BYTES - 2);
            let bytes = Bytes::from(token.clone().into_bytes());
            let hot = Bytes::from_static(HOT.as_bytes());
            let update = match self.burst_kind {
                BurstKind::Append => Update::Append(bytes),
                BurstKind::Set => Update::HashSet(vec![(bytes.clone(), bytes.clone()), (hot, bytes)]),
                BurstKind::Delete => Update::HashDel(vec![hot]),
            };
            let timeout_ms = TIMEOUTS_MS[self.rng.index(TIMEOUTS_MS.len())];
            let options = Options {
                timeout_ms: Some(timeout_ms),
                strict: true,
                ..Options::default()
            };
            let target = self.target();
            let command = Command::Update(UpdateKey {
                target,
                update,
                options,
            });
            let sent_us = world.now_us;
            let Some(request) = world.request(host, command) else {
                continue;
            };
            self.pending.insert(request, self.updates.len());
            self.updates.push(SentUpdate {
                host,
                sent_us,
                timeout_ms,
                token,
                result: None,
            });
        }
        let longest_us = u64::from(TIMEOUTS_MS[TIMEOUTS_MS.len() - 1]) * 1_000;
        self.wait(longest_us + GIVE_UP_AFTER_US, world);
    }

    /// All clients have their answers: reads the key.
    fn read_back(&mut self, world: &mut World) {
        if world.now_us >= self.until_us {
            self.start_over(world);
            return;
        }
        let host = self.rng.index(world.hosts.len());
        let options = Options {
            timeout_ms: Some(TIMEOUTS_MS[1]),
            strict: true,
            ..Options::default()
        };
        let target = self.target();
        let want = Want::AllFields(Position::with_budget());
        self.read_request = world.request(host, Command::View(ViewKey { target, want, options }));
        match self.read_request {
            Some(_) => self.wait(u64::from(TIMEOUTS_MS[1]) * 1_000 + GIVE_UP_AFTER_US, world),
            None => self.pause(world),
        }
    }

    fn pause(&mut self, world: &mut World) {
        let is_short = world.setup.is_about_the_ring();
        let at = 1 + self.rng.below(if is_short { SHORT_REST_US_MAX } else { REST_US_MAX });
        self.wait(at, world);
    }

    fn wait(&mut self, for_us: u64, world: &mut World) {
        self.last_wait += 1;
        world.schedule(
            world.now_us + for_us,
            Event::Outside(Alarm::HotKeyWorkload(self.last_wait)),
        );
    }

    /// Goes on with a new key.
    fn start_over(&mut self, world: &mut World) {
        self.key += 1;
        self.text.clear();
        self.fields.clear();
        self.rest(world);
    }

    fn rest(&mut self, world: &mut World) {
        self.updates.clear();
        self.pending.clear();
        self.read_request = None;
        self.pause(world);
    }

    fn judge(&mut self, view: &KeyView, world: &mut World) -> Result<(), Violation> {
        let updates = std::mem::take(&mut self.updates);
        let is_exact = updates.iter().all(|sent| sent.result != Some(UpdateResult::Unknown));
        if self.stampers.len() > 1 && !(is_exact && world.setup.is_about_the_ring()) {
            // Updates that ran at two replicas may have missed one another, which an available bucket allows. If only
            // the ring has changed, that is excused only by an update with an unknown outcome: it may arrive at any
            // time, and hide an acknowledged one.
            self.start_over(world);
            return Ok(());
        }
        let judged = match self.burst_kind {
            BurstKind::Append => self.judge_text(&updates, view),
            BurstKind::Set => self.judge_fields(&updates, is_exact, view),
            BurstKind::Delete => self.judge_deletes(&updates, is_exact, view),
        };
        if let Err(why) = judged {
            let result: Vec<String> = updates
                .iter()
                .map(|sent| format!("{}: {:?}", sent.token, sent.result))
                .collect();
            let words = format!(
                "{}: {why}\n  {:?} were told {}\n  and it is {view:?}",
                self.name(),
                self.burst_kind,
                result.join(", ")
            );
            return Violation::new("hot key", words);
        }
        // An update with an unknown outcome may still be applied, so its key can't be used again.
        if is_exact && !self.rng.percent(20) {
            self.rest(world);
        } else {
            self.start_over(world);
        }
        Ok(())
    }

    /// Checks that each token stands once, where the length in its answer says.
    fn judge_text(&mut self, updates: &[SentUpdate], view: &KeyView) -> Result<(), String> {
        let text = match view {
            KeyView::String { value, .. } => String::from_utf8_lossy(value).into_owned(),
            KeyView::Absent => String::new(),
            KeyView::Hash { .. } => return Err("it is a hash".into()),
            KeyView::Set { .. } => return Err("it is a set".into()),
        };
        if !text.starts_with(&self.text) {
            return Err(format!("it began with {:?}", self.text));
        }
        for sent in updates {
            let found: Vec<usize> = text.match_indices(&sent.token).map(|found| found.0).collect();
            let is_right = match sent.result {
                Some(UpdateResult::Number(length)) => found == [(length as usize).saturating_sub(TOKEN_BYTES)],
                Some(UpdateResult::NotApplied) => found.is_empty(),
                Some(UpdateResult::Unknown) | None => found.len() <= 1,
            };
            if !is_right {
                return Err(format!("{} stands at {found:?}", sent.token));
            }
        }
        self.text = text;
        Ok(())
    }

    /// Checks that each client's own field is there, and that only one client was told that it set the shared field
    /// first.
    fn judge_fields(&mut self, updates: &[SentUpdate], is_exact: bool, view: &KeyView) -> Result<(), String> {
        let fields = fields_of(view)?;
        if let Some(gone) = self.fields.iter().find(|name| !fields.contains_key(*name)) {
            return Err(format!("{gone} is gone"));
        }
        let mut were_first = 0;
        for sent in updates {
            let is_there = fields.get(&sent.token) == Some(&sent.token);
            let is_right = match sent.result {
                Some(UpdateResult::Number(new)) => {
                    were_first += new - 1;
                    is_there && (1..=2).contains(&new)
                }
                Some(UpdateResult::NotApplied) => !is_there,
                Some(UpdateResult::Unknown) | None => true,
            };
            if !is_right {
                return Err(format!("{} is there: {is_there}", sent.token));
            }
        }
        let is_done = |sent: &SentUpdate| matches!(sent.result, Some(UpdateResult::Number(_)));
        let expected = i64::from(!self.fields.contains(HOT) && updates.iter().any(is_done));
        if were_first > expected || (is_exact && were_first < expected) {
            return Err(format!(
                "{were_first} were told that they set {HOT} first, not {expected}"
            ));
        }
        let may_stand =
            |sent: &SentUpdate| sent.result != Some(UpdateResult::NotApplied) && fields.get(HOT) == Some(&sent.token);
        if updates.iter().any(is_done) && !updates.iter().any(may_stand) {
            return Err(format!("{HOT} is {:?}", fields.get(HOT)));
        }
        self.fields = fields.into_keys().collect();
        Ok(())
    }

    /// Checks that only one client was told that it deleted the shared field.
    fn judge_deletes(&mut self, updates: &[SentUpdate], is_exact: bool, view: &KeyView) -> Result<(), String> {
        let fields = fields_of(view)?;
        let numbers: Vec<i64> = updates
            .iter()
            .filter_map(|sent| match sent.result {
                Some(UpdateResult::Number(number)) => Some(number),
                Some(UpdateResult::NotApplied | UpdateResult::Unknown) | None => None,
            })
            .collect();
        let deleted: i64 = numbers.iter().sum();
        if deleted > 1 || (is_exact && !numbers.is_empty() && deleted != 1) {
            return Err(format!("{deleted} were told that they deleted {HOT}"));
        }
        if !numbers.is_empty() && fields.contains_key(HOT) {
            return Err(format!("{HOT} is there"));
        }
        let others = self.fields.iter().filter(|name| *name != HOT);
        if let Some(gone) = others.into_iter().find(|name| !fields.contains_key(*name)) {
            return Err(format!("{gone} is gone"));
        }
        self.fields = fields.into_keys().collect();
        Ok(())
    }
}

fn fields_of(view: &KeyView) -> Result<BTreeMap<String, String>, String> {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    match view {
        KeyView::Hash { next: Some(_), .. } => Err("it has more fields than one read shows".into()),
        KeyView::Hash { fields, .. } => Ok(fields
            .iter()
            .filter_map(|(name, value)| Some((text(name), text(value.as_ref()?))))
            .collect()),
        KeyView::Absent => Ok(BTreeMap::new()),
        KeyView::String { .. } => Err("it is a string".into()),
        KeyView::Set { .. } => Err("it is a set".into()),
    }
}
