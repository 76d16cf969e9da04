//! The clients of a merging bucket. They send commands on counters, hashes and sets to random nodes without waiting for
//! answers, and often several at once, so that a node coalesces them. Some keys are only added to, and the others are
//! also reset.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::base::id::RequestId;
use torc_core::base::time::Wall;
use torc_core::model::causality::{LwwRecord, Record, Value};
use torc_core::model::command::{
    Clear, Command, Get, Import, Options, Put, PutAction, PutContext, Ttl, UpdateKey, ViewKey,
};
use torc_core::model::keyspace::{ExpireIf, ExpiryChange, KeyKind, KeyView, Position, Update, UpdateReply, Want};
use torc_core::model::outcome::{Cause, Certainty, Outcome};

use crate::checkers::merging::KeyChecker;
use crate::checkers::{Violation, bounds};
use crate::history::History;
use crate::history::merging::{ADDITIONS_MAX, Act, Call, CallId, MergingHistory, amount, number_in};
use crate::history::puts::WriteFate;
use crate::rng::Rng;
use crate::world::World;
use crate::world::clock::EPOCH_MS;
use crate::world::data_centres::dc_of;
use crate::world::events::{Alarm, Event};

/// A separate random stream, so that it shifts no other draws.
const STREAM: u64 = 81;
const TIMEOUT_MS: u32 = 1_000;
/// The longest pause between two turns, in microseconds.
const PAUSE_US_MAX: u64 = 240_000;
/// How much longer pauses are while tombstone GC gets its time.
const REST_FACTOR: u64 = 200;
/// So many additions to each cell are saved for [`MergingClients::work_again`].
const ADDITIONS_SAVED: usize = 4;

/// What clients do to a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Usage {
    Added,
    Reset,
    /// It is not reset, but expires again and again.
    Expiring,
    ResetAndExpiring,
    /// It expires, and earlier copies of its members are imported.
    Imported,
    /// It is reset and expires, and may become a counter or a hash in between.
    Retyped,
}

const KEYS: [(KeyKind, &[&str], Usage); 12] = [
    (KeyKind::String, &[""], Usage::Added),
    (KeyKind::String, &[""], Usage::Added),
    (KeyKind::String, &[""], Usage::Reset),
    (KeyKind::String, &[""], Usage::Expiring),
    (KeyKind::String, &[""], Usage::ResetAndExpiring),
    (KeyKind::Hash, &["f"], Usage::Added),
    (KeyKind::Hash, &["f", "g"], Usage::Reset),
    (KeyKind::Hash, &["f", "g"], Usage::ResetAndExpiring),
    (KeyKind::Set, &["a", "b", "c"], Usage::Reset),
    (KeyKind::Set, &["a", "b"], Usage::ResetAndExpiring),
    (KeyKind::Set, &["a", "b", "c"], Usage::Imported),
    (KeyKind::Set, &["a", "b"], Usage::Retyped),
];

#[derive(Clone, Copy, Debug)]
struct InFlight {
    key: usize,
    call: CallId,
    host: usize,
}

#[derive(Debug)]
pub(crate) struct MergingClients {
    pub history: MergingHistory,
    in_flight: BTreeMap<RequestId, InFlight>,
    rng: Rng,
    /// Clients are busy until then, and send only now and then until `until_us`.
    busy_until_us: u64,
    until_us: u64,
    additions_max: usize,
    /// The head and the first member of the imported key, as a replica has once held them.
    saved: Option<[Record; 2]>,
}

impl MergingClients {
    /// Schedules the first turn, if the run is about merging.
    #[must_use]
    pub(crate) fn new(history: &mut History, world: &mut World, until_us: u64) -> Self {
        let mut own = MergingHistory::default();
        if world.setup.merging.is_some() {
            (KEYS.iter()).for_each(|(kind, fields, _)| own.add_key(*kind, fields, history, world));
            world.schedule(500_000, Event::Outside(Alarm::Merging));
        }
        Self {
            history: own,
            in_flight: BTreeMap::new(),
            rng: Rng::new(world.setup.seed, STREAM),
            busy_until_us: world.setup.hostile_us,
            until_us,
            additions_max: ADDITIONS_MAX - ADDITIONS_SAVED,
            saved: None,
        }
    }

    /// Starts the next life of the keys that tombstone GC has collected.
    pub(crate) fn work_again(&mut self, for_us: u64, world: &mut World) {
        self.busy_until_us = world.now_us + for_us;
        self.until_us = world.now_us + for_us;
        self.additions_max = ADDITIONS_MAX;
        world.schedule(world.now_us, Event::Outside(Alarm::Merging));
    }

    /// True if no client waits for an answer.
    #[must_use]
    pub(crate) fn are_done(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Sends one command on a key, or several.
    pub(crate) fn on_alarm(&mut self, history: &History, world: &mut World) {
        if world.now_us >= self.until_us {
            return;
        }
        let key = self.rng.index(KEYS.len());
        let mut host = self.rng.index(world.hosts.len());
        for _ in 0..self.rng.pick(&[1, 1, 1, 1, 1, 2, 3, 4]) {
            self.send(key, host, history, world);
            if self.rng.percent(40) {
                host = self.rng.index(world.hosts.len());
            }
        }
        let factor = if world.now_us < self.busy_until_us {
            1
        } else {
            REST_FACTOR
        };
        let at_us = world.now_us + self.rng.between(1, PAUSE_US_MAX) * factor;
        world.schedule(at_us, Event::Outside(Alarm::Merging));
    }

    /// The node that had a request has died.
    pub(crate) fn on_hung_up(&mut self, request: RequestId, history: &History, world: &World) {
        if let Some(InFlight { key, call, .. }) = self.in_flight.remove(&request) {
            self.history.end(key, call, WriteFate::Unknown, history, world);
        }
    }

    /// Judges an answer; `None` if the request is another workload's.
    pub(crate) fn on_reply(
        &mut self,
        request: RequestId,
        outcome: &Outcome,
        history: &History,
        world: &World,
    ) -> Option<Result<(), Violation>> {
        let in_flight = self.in_flight.remove(&request)?;
        Some(self.judge(in_flight, outcome, history, world))
    }

    fn judge(&mut self, sent: InFlight, outcome: &Outcome, history: &History, world: &World) -> Result<(), Violation> {
        let call = self.history.calls[sent.call].clone();
        bounds::check_time(sent.host, call.sent_us, u64::from(TIMEOUT_MS), world)?;
        let is_retyped = KEYS[sent.key].2 == Usage::Retyped;
        let fate = match outcome {
            Outcome::Failed(failure)
                if is_mistake(&failure.cause) && !(is_retyped && failure.cause == Cause::WrongType) =>
            {
                return Violation::new("merging", format!("{call:?} on m{} gave {failure:?}", sent.key));
            }
            Outcome::Failed(failure) if failure.certainty == Certainty::NotApplied => WriteFate::NotApplied,
            Outcome::Failed(_) => WriteFate::Unknown,
            Outcome::Updated(UpdateReply::Integer(0) | UpdateReply::Value(None), _) if !call.act.adds() => {
                WriteFate::NotApplied
            }
            _ => WriteFate::Acknowledged,
        };
        self.history.end(sent.key, sent.call, fate, history, world);
        if fate == WriteFate::Acknowledged && matches!(call.act, Act::Read | Act::Increment(_)) {
            self.check_read(sent.key, Some(&call), outcome, history, world)?;
        }
        Ok(())
    }

    /// Judges what a read or an increment has shown of a key. Without a call, all replicas were read at rest.
    pub(crate) fn check_read(
        &self,
        key: usize,
        read: Option<&Call>,
        outcome: &Outcome,
        history: &History,
        world: &World,
    ) -> Result<(), Violation> {
        let this = &self.history.keys[key];
        let checker = KeyChecker::new(&self.history, key, &history.keys[this.head], world);
        let is_retyped = KEYS[key].2 == Usage::Retyped;
        // A counter hides all members. As fields of a hash they still show.
        let kind = match outcome {
            Outcome::View(view, _) if is_retyped && matches!(**view, KeyView::String { .. }) => return Ok(()),
            Outcome::View(view, _) if is_retyped && matches!(**view, KeyView::Hash { .. }) => KeyKind::Hash,
            _ => this.kind,
        };
        let named = read.and_then(|read| read.cell);
        for cell in (0..this.cells.len()).filter(|cell| named.is_none_or(|named| named == *cell)) {
            let judged = match shown(outcome, kind, &this.cells[cell].field) {
                Ok(shown) => checker.check(cell, read, shown),
                Err(what) => Violation::new("merging", what.into()),
            };
            judged.map_err(|found| Violation {
                what: format!("cell {cell} of m{key}: {}; {read:?} gave {outcome:?}", found.what),
                ..found
            })?;
        }
        Ok(())
    }

    /// The command that shows all of a key.
    #[must_use]
    pub(crate) fn to_view(&self, key: usize, options: Options, history: &History) -> Command {
        let target = history.keys[self.history.keys[key].head].target.clone();
        let want = Want::AllFields(Position::with_budget());
        Command::View(ViewKey { target, want, options })
    }

    fn send(&mut self, key: usize, host: usize, history: &History, world: &mut World) {
        if KEYS[key].2 == Usage::Imported && self.saved.is_none() {
            self.save(key, history, world);
        }
        let (act, cell) = self.draw(key, world);
        let command = self.command(key, act, cell, history, world);
        let Some(request) = world.request(host, command) else {
            return;
        };
        let call = Call {
            act,
            cell,
            dc: dc_of(host, world.setup.dcs),
            sent_us: world.now_us,
            ended_us: world.now_us,
            fate: WriteFate::Pending,
        };
        let call = self.history.begin(key, call);
        self.in_flight.insert(request, InFlight { key, call, host });
    }

    fn save(&mut self, key: usize, history: &History, world: &World) {
        let this = &self.history.keys[key];
        let host = history.keys[this.head].replicas[0];
        let [head, member] = [this.head, this.cells[0].record].map(|id| world.believed(host, &history.keys[id].name));
        if let (Some(head), Some(member)) = (head, member.filter(|member| !member.is_tombstone())) {
            self.saved = Some([Record::clone(head), Record::clone(member)]);
        }
    }

    fn draw(&mut self, key: usize, world: &World) -> (Act, Option<usize>) {
        let (kind, fields, usage) = KEYS[key];
        let cell = self.rng.index(fields.len());
        let whole = (kind == KeyKind::String).then_some(cell);
        let is_reset = matches!(usage, Usage::Reset | Usage::ResetAndExpiring | Usage::Retyped);
        let expires = !matches!(usage, Usage::Added | Usage::Reset);
        let has_flushes = world.setup.merging.is_some_and(|plan| plan.has_flushes);
        let soon = Wall(EPOCH_MS + world.now_us / 1_000 + self.rng.log_between(200, 15_000));
        let (act, cell) = match (self.rng.below(100), kind) {
            (0, _) if has_flushes => (Act::Flush, None),
            (0..18, _) => (Act::Read, None),
            (18..24, _) if is_reset => (Act::Remove, whole),
            (24..32, KeyKind::String) if is_reset => (self.rng.pick(&[Act::Put, Act::Put, Act::Overwrite]), whole),
            (24..30, KeyKind::Hash) if is_reset => (Act::Overwrite, Some(cell)),
            (30..36, KeyKind::Hash) | (24..45, KeyKind::Set) if is_reset => (Act::Remove, Some(cell)),
            (45..55, _) if expires => (Act::Expire(soon), None),
            (55..58, _) if expires => (Act::Persist, None),
            (58..70, _) if let (Usage::Imported, Some([head, _])) = (usage, &self.saved) => {
                (Act::Import(head.as_lww().and_then(LwwRecord::expires_at)), Some(0))
            }
            (58..75, _) if usage == Usage::Retyped => (Act::Retype, None),
            (_, KeyKind::Set) => (Act::AddMember, Some(cell)),
            (58..80, KeyKind::String) if expires => (Act::Increment(Some(soon)), whole),
            _ => (Act::Increment(None), Some(cell)),
        };
        let is_full = |cell: usize| self.history.keys[key].cells[cell].additions.len() >= self.additions_max;
        if act.adds() && cell.is_some_and(is_full) {
            return (Act::Read, None);
        }
        (act, cell)
    }

    fn command(&mut self, key: usize, act: Act, cell: Option<usize>, history: &History, world: &World) -> Command {
        let plan = world.setup.merging.expect("the run is about merging");
        let options = Options {
            read: plan.quorums.map(|(r, _)| r),
            write: plan.quorums.map(|(_, w)| w),
            strict: plan.is_strict,
            timeout_ms: Some(TIMEOUT_MS),
            ..Options::default()
        };
        let this = &self.history.keys[key];
        let target = history.keys[this.head].target.clone();
        let named = &this.cells[cell.unwrap_or(0)];
        let field = named.field.clone();
        let by = amount(named.additions.len());
        let value = Bytes::from(by.to_string());
        let update = match (act, this.kind) {
            (Act::Read, KeyKind::String) if self.rng.percent(50) => return Command::Get(Get { target, options }),
            (Act::Read, _) => return self.to_view(key, options, history),
            (Act::Flush, _) => {
                let bucket = target.bucket;
                return Command::Clear(Clear { bucket, options });
            }
            (Act::Put, _) => {
                return Command::Put(Put {
                    target,
                    action: PutAction::Value(Value::plain(value), Ttl::Never),
                    context: PutContext::Blind,
                    request: None,
                    options,
                });
            }
            (Act::Import(_), _) => {
                let targets = [target, history.keys[named.record].target.clone()];
                let records = Vec::from_iter(targets.into_iter().zip(self.saved.clone().into_iter().flatten()));
                return Command::Import(Import { records, options });
            }
            (Act::Retype, _) if self.rng.percent(50) => Update::Incr {
                by: 1,
                expires_at: None,
            },
            (Act::Retype, _) => Update::HashSet(vec![("other".into(), value)]),
            (Act::Increment(expires_at), KeyKind::String) => Update::Incr { by, expires_at },
            (Act::Increment(_), _) => Update::HashIncr { field, by },
            (Act::Overwrite, KeyKind::String) => Update::Set {
                value,
                expiry: ExpiryChange::Clear,
                return_old: false,
            },
            (Act::Overwrite, _) => Update::HashSet(vec![(field, value)]),
            (Act::AddMember, _) => Update::SetAdd(vec![field]),
            (Act::Remove, KeyKind::Hash) if cell.is_some() => Update::HashDel(vec![field]),
            (Act::Remove, KeyKind::Set) if cell.is_some() => Update::SetRemove(vec![field]),
            (Act::Remove, KeyKind::String) if self.rng.percent(30) => Update::GetDel,
            (Act::Remove, _) => Update::Del,
            (Act::Expire(at), _) => Update::Expire {
                at,
                condition: ExpireIf::Always,
            },
            (Act::Persist, _) => Update::Persist,
        };
        Command::Update(UpdateKey {
            target,
            update,
            options,
        })
    }
}

/// True for the refusals that blame the command. No total overflows here.
fn is_mistake(cause: &Cause) -> bool {
    matches!(cause, Cause::WrongType | Cause::WrongMode(_))
        || matches!(cause, Cause::BadRequest(text) if !text.contains("data centre"))
}

/// What an answer shows of a cell: its total, or 1 for a member.
fn shown(outcome: &Outcome, kind: KeyKind, field: &Bytes) -> Result<Option<i128>, &'static str> {
    let text = match (outcome, kind) {
        (Outcome::Updated(UpdateReply::Integer(total), _), _) => return Ok(Some(i128::from(*total))),
        (Outcome::Found(found), _) => found.siblings.first().map(|sibling| &sibling.value.data),
        (Outcome::View(view, _), _) => match (&**view, kind) {
            (KeyView::Absent, _) => None,
            (KeyView::String { value, .. }, KeyKind::String) => Some(value),
            (KeyView::Hash { fields, next: None, .. }, KeyKind::Hash)
            | (KeyView::Set { fields, next: None, .. }, KeyKind::Set) => {
                let named = fields.iter().find(|(name, _)| name == field);
                named.and_then(|(_, value)| value.as_ref())
            }
            _ => return Err("the key has another type, or comes in parts"),
        },
        _ => return Err("the answer is not that of a read"),
    };
    match text {
        None => Ok(None),
        Some(text) if text.is_empty() => Ok(Some(1)),
        Some(text) => number_in(text).map(Some).ok_or("it is no number"),
    }
}
