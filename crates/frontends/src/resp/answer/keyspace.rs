//! The section `Keyspace` of INFO: a line for each database that has keys.
//!
//! Clients ask for INFO when they connect and during a failover. So a bucket that does not answer soon keeps its last
//! count, unless the client has named the section. A consistent bucket knows its count. An available one is walked for
//! a while. If that does not reach its end, the count follows from the share of the ring that was walked: keys lie in
//! the order of their hashes.

use std::borrow::Cow;
use std::fmt::Write;

use torc_core::base::id::BucketId;
use torc_core::base::limits::{PAGE_ITEMS_MAX, TIMEOUT_MS_REDIS};
use torc_core::base::time::Wall;
use torc_core::model::bucket::{Bucket, Mode};
use torc_core::model::command::{Call, Command, CommandBatch, Keys, KeysStart, KeysWant, Options};
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::{KeysPage, Outcome};
use torc_redis::RedisReplies as _;
use torc_redis::{JobBuilder, Reply};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::{Answer, Next};
use crate::resp::host::Host;
use crate::resp::host::key_counts::{CachedCount, KeyCount};
use crate::resp::wire::refused::of_failure;

/// How long an INFO that does not name the section waits for counts, in milliseconds.
const TIMEOUT_MS: u32 = 500;
/// The most pages of keys that such an INFO reads. A page covers at most 16 ranges of the ring, so this is enough for
/// the default number of partitions, even if each is a range of its own.
const PAGES_MAX: u32 = 20;
/// How long such an INFO reuses an available bucket's count, in milliseconds: if the count took one page, and if it
/// took more.
const KEPT_MS: [u64; 2] = [1_000, 5_000];

/// An INFO that waits for counts.
#[derive(Debug)]
pub(crate) struct Keyspace {
    /// The text of INFO before the databases' lines.
    text: String,
    databases: Vec<Database>,
    /// True if the client has asked for this section by name.
    is_named: bool,
    since: Wall,
    pages: u32,
}

#[derive(Debug)]
struct Database {
    number: u64,
    bucket: BucketId,
    count: KeyCount,
    /// The next request for this database's count; `None` if no more is needed.
    next: Option<Question>,
    seen: Seen,
}

/// What the walk over an available bucket has seen so far.
#[derive(Debug, Default)]
struct Seen {
    keys: u64,
    expiring: u64,
    /// The sum of the expiring keys' times to live.
    ttls_ms: u64,
}

/// Whom or what to ask next for a bucket's count.
#[derive(Debug)]
enum Question {
    Leaders,
    Page(KeysStart),
}

impl Keyspace {
    /// `is_named`: the client wants this section, so it gets fresh counts, and waits longer for them.
    pub(crate) fn new<'a>(
        text: String,
        buckets: impl Iterator<Item = (u64, &'a Bucket)>,
        is_named: bool,
        host: &dyn Host,
    ) -> Self {
        let now = host.now();
        let database = |(number, bucket): (u64, &Bucket)| {
            let known = host.key_counts().and_then(|counts| counts.find(bucket.id));
            let count = known.map(|known| known.count).unwrap_or_default();
            let is_fresh = known.is_some_and(|known| known.is_fresh(now));
            let next = match bucket.mode {
                Mode::Consistent => host.is_founded(bucket.id).then_some(Question::Leaders),
                Mode::Available => (is_named || !is_fresh).then_some(Question::Page(KeysStart::Beginning)),
            };
            Database {
                number,
                bucket: bucket.id,
                count,
                next,
                seen: Seen::default(),
            }
        };
        Self {
            text,
            databases: buckets.map(database).collect(),
            is_named,
            since: now,
            pages: 0,
        }
    }

    /// The next batch of requests for counts; `None` if all are done or the time is up.
    pub(crate) fn command(&self, now: Wall) -> Option<Command> {
        let timeout_ms = if self.is_named { TIMEOUT_MS_REDIS } else { TIMEOUT_MS };
        let left_ms = u64::from(timeout_ms).saturating_sub(now.0.abs_diff(self.since.0));
        let options = Options {
            timeout_ms: Some(left_ms as u32),
            ..Options::default()
        };
        let commands: Vec<Command> = self.databases.iter().filter_map(|one| one.command(options)).collect();
        (left_ms > 0 && !commands.is_empty()).then_some(Command::Batch(CommandBatch { commands }))
    }

    /// Handles the outcome of [`Self::command`].
    pub(crate) fn on(
        mut self: Box<Self>,
        outcome: Outcome,
        cx: &mut AnswerContext<'_>,
    ) -> Result<Next, Cow<'static, str>> {
        let mut outcomes = match outcome {
            Outcome::Batch(outcomes) => outcomes.into_iter(),
            failed => vec![failed].into_iter(),
        };
        let now = cx.host.now();
        self.pages += 1;
        for database in self.databases.iter_mut().filter(|database| database.next.is_some()) {
            database.next = None;
            let kept_ms = match outcomes.next() {
                Some(Outcome::Replies(replies, _)) => database.on_replies(&replies.decode().unwrap_or_default()),
                Some(Outcome::Keys(page)) => Some(database.on_page(*page, self.pages, now)),
                Some(Outcome::Failed(failure)) if self.is_named => return Err(of_failure(&failure)),
                Some(_) | None => None,
            };
            if let Some((counts, kept_ms)) = cx.host.key_counts().zip(kept_ms) {
                let cached = CachedCount {
                    count: database.count,
                    counted_at: cx.host.now(),
                    kept_ms,
                };
                counts.keep(database.bucket, cached, cx.host.catalog());
            }
        }
        if let Some(command) = self.command(now)
            && (self.is_named || self.pages < PAGES_MAX)
        {
            return Ok(Next::Ask(command, Answer::Keyspace(self)));
        }
        cx.reply.verbatim(&self.into_text());
        Ok(Next::Done)
    }

    /// The whole INFO, with the counts that there are.
    pub(crate) fn into_text(mut self) -> String {
        for Database { number, count, .. } in self.databases.iter().filter(|database| database.count.keys > 0) {
            let KeyCount {
                keys,
                expiring,
                mean_ttl_ms,
            } = count;
            let _ = write!(
                self.text,
                "db{number}:keys={keys},expires={expiring},avg_ttl={mean_ttl_ms}\r\n"
            );
        }
        self.text
    }
}

impl Database {
    fn command(&self, options: Options) -> Option<Command> {
        let bucket = self.bucket;
        Some(match self.next.as_ref()? {
            Question::Leaders => {
                let mut job = JobBuilder::pipeline();
                job.push(["torc.keyspace"]);
                let job = job.finish();
                let wait_ms = 0;
                Command::Call(Call {
                    bucket,
                    job,
                    wait_ms,
                    options,
                })
            }
            Question::Page(start) => Command::Keys(Keys {
                bucket,
                start: start.clone(),
                want: KeysWant::Keys(PAGE_ITEMS_MAX),
                options,
            }),
        })
    }

    /// Takes the count from a leader's replies. Like `on_page`, it returns for how many milliseconds the count may be
    /// reused.
    fn on_replies(&mut self, replies: &[Reply]) -> Option<u64> {
        let [.., Reply::Array(numbers)] = replies else {
            return None;
        };
        let number = |at: usize| match numbers.get(at) {
            Some(Reply::Integer(number)) => u64::try_from(*number).ok(),
            Some(_) | None => None,
        };
        self.count = KeyCount {
            keys: number(0)?,
            expiring: number(1).unwrap_or(0),
            mean_ttl_ms: number(2).unwrap_or(0),
        };
        Some(0)
    }

    fn on_page(&mut self, page: KeysPage, pages: u32, now: Wall) -> u64 {
        let Seen {
            keys,
            expiring,
            ttls_ms,
        } = &mut self.seen;
        *keys += page.items.len() as u64;
        for at in page.items.iter().filter_map(|item| item.expires_at) {
            *expiring += 1;
            *ttls_ms = ttls_ms.saturating_add(at.0.saturating_sub(now.0));
        }
        let end = page
            .next
            .as_ref()
            .and_then(|next| RecordKey::hash_from(self.bucket, next));
        // Extrapolate from the share of all 2^64 hashes that the walk has covered.
        let walked = end.map_or(1 << u64::BITS, |hash| u128::from(hash).max(1));
        let scaled = |seen: u64| u64::try_from((u128::from(seen) << u64::BITS) / walked).unwrap_or(seen);
        self.count = KeyCount {
            keys: scaled(*keys),
            expiring: scaled(*expiring),
            mean_ttl_ms: *ttls_ms / (*expiring).max(1),
        };
        let is_cheap = pages == 1 && page.next.is_none();
        let wants_more = *keys < PAGE_ITEMS_MAX.into();
        let next = if wants_more { page.next } else { None };
        self.next = next.map(KeysStart::At).map(Question::Page);
        KEPT_MS[usize::from(!is_cheap)]
    }
}
