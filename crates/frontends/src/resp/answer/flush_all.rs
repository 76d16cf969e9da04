//! FLUSHALL. It first looks for a key in the databases that it must spare, and is refused if it finds one: OK would
//! then be wrong. Then the consistent buckets are emptied together, and the available ones one by one. A failure does
//! not stop the rest, and the reply is OK only if every bucket was emptied.

use std::borrow::Cow;
use std::sync::Arc;

use torc_core::access::{Need, allows};
use torc_core::model::bucket::{Bucket, Mode};
use torc_core::model::command::{Call, Clear, Command, CommandBatch, Keys, KeysStart, KeysWant, Options};
use torc_core::model::outcome::Outcome;
use torc_redis::{Job, RedisJob, RedisReplies as _, Reply};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::{Answer, Next};
use crate::resp::wire::refused::of_failure;

const WAYS_OUT: &str =
    "send FLUSHDB to empty this database, or set `redis_flushall = \"all\"` at every node to let FLUSHALL empty all";

#[derive(Debug)]
pub(crate) struct FlushAll {
    /// The spared databases that the submitted command searches, in the order of its outcomes.
    searches: Vec<Search>,
    /// The buckets that the submitted command empties, in the order of its outcomes.
    current: Vec<Arc<Bucket>>,
    /// The buckets that are still to be emptied.
    later: Vec<Arc<Bucket>>,
    options: Options,
    buckets: usize,
    emptied: usize,
    /// The fewest nodes that have acknowledged the emptying of a bucket, for WAIT.
    copies_min: u8,
    /// The first bucket that has failed, and why.
    failure: Option<String>,
}

/// The search for a key in one database.
#[derive(Debug)]
struct Search {
    database: u64,
    bucket: Arc<Bucket>,
    /// Where the next page of an available bucket begins.
    start: KeysStart,
}

impl FlushAll {
    /// The first command, and the answer that runs the others; `None` if there is nothing to do. The `spared` databases
    /// come with their numbers.
    pub(crate) fn start(
        emptied: Vec<Arc<Bucket>>,
        spared: Vec<(u64, Arc<Bucket>)>,
        options: Options,
    ) -> Option<(Command, Answer)> {
        let search = |(database, bucket)| Search {
            database,
            bucket,
            start: KeysStart::Beginning,
        };
        let mut flush = Box::new(Self {
            searches: spared.into_iter().map(search).collect(),
            current: Vec::new(),
            buckets: emptied.len(),
            later: emptied,
            options,
            emptied: 0,
            copies_min: u8::MAX,
            failure: None,
        });
        Some((flush.next_command()?, Answer::FlushAll(flush)))
    }

    /// Handles the outcome of the submitted command.
    pub(super) fn on(
        mut self: Box<Self>,
        outcome: Outcome,
        cx: &mut AnswerContext<'_>,
    ) -> Result<Next, Cow<'static, str>> {
        let outcomes = match outcome {
            Outcome::Batch(outcomes) => outcomes,
            one => vec![one],
        };
        if self.searches.is_empty() {
            self.on_emptied(outcomes)?;
        } else {
            self.on_searched(outcomes, cx)?;
        }
        if let Some(command) = self.next_command() {
            return Ok(Next::Ask(command, Answer::FlushAll(self)));
        }
        if self.emptied < self.buckets {
            return Err(format!(
                "UNKNOWN FLUSHALL has emptied {} of {} buckets, so send it again; {}",
                self.emptied,
                self.buckets,
                self.failure.as_deref().unwrap_or("the others gave no answer")
            )
            .into());
        }
        cx.session.last_written_at = self.copies_min;
        cx.reply.ok();
        Ok(Next::Done)
    }

    fn on_searched(&mut self, outcomes: Vec<Outcome>, cx: &AnswerContext<'_>) -> Result<(), String> {
        for (search, outcome) in std::mem::take(&mut self.searches).into_iter().zip(outcomes) {
            let found = match outcome {
                Outcome::Keys(page) if page.items.is_empty() => {
                    let start = page.next.map(KeysStart::At);
                    self.searches.extend(start.map(|start| Search { start, ..search }));
                    continue;
                }
                Outcome::Replies(replies, _) if matches!(replies.decode().as_deref(), Some([Reply::Nil])) => continue,
                Outcome::Failed(failure) => format!("may have keys ({})", of_failure(&failure)),
                _ => "has keys".to_owned(),
            };
            let why = match allows(&cx.host.identity().rights, Need::Read(&search.bucket.name)) {
                Ok(_) => format!("database {} {found}", search.database),
                Err(_) => "other databases may have keys".to_owned(),
            };
            return Err(format!("ERR FLUSHALL has emptied nothing, since {why}; {WAYS_OUT}"));
        }
        Ok(())
    }

    /// Fails with the bucket's own error if there is only one, since that says whether the flush may have been applied.
    fn on_emptied(&mut self, outcomes: Vec<Outcome>) -> Result<(), Cow<'static, str>> {
        for (bucket, outcome) in self.current.iter().zip(outcomes) {
            match copies_of(outcome) {
                Ok(copies) => {
                    self.emptied += 1;
                    self.copies_min = self.copies_min.min(copies);
                }
                Err(why) if self.buckets == 1 => return Err(why),
                Err(why) => {
                    _ = self
                        .failure
                        .get_or_insert_with(|| format!("'{}' answered {why}", bucket.name))
                }
            }
        }
        Ok(())
    }

    fn next_command(&mut self) -> Option<Command> {
        // The connection's quorums were chosen for the available buckets that it empties.
        let options = Options {
            timeout_ms: self.options.timeout_ms,
            ..Options::default()
        };
        let call = |bucket: &Bucket, command: &[u8]| {
            Command::Call(Call {
                bucket: bucket.id,
                job: Job::of(&[command]),
                wait_ms: 0,
                options,
            })
        };
        let search = |search: &Search| match search.bucket.mode {
            // DBSIZE would count keys that have expired and are not deleted yet.
            Mode::Consistent => call(&search.bucket, b"RANDOMKEY"),
            Mode::Available => Command::Keys(Keys {
                bucket: search.bucket.id,
                start: search.start.clone(),
                want: KeysWant::Keys(1),
                options,
            }),
        };
        if !self.searches.is_empty() {
            let commands = self.searches.iter().map(search).collect();
            return Some(Command::Batch(CommandBatch { commands }));
        }
        self.current = (self.later.extract_if(.., |bucket| bucket.mode == Mode::Consistent)).collect();
        if !self.current.is_empty() {
            let commands = self.current.iter().map(|bucket| call(bucket, b"FLUSHDB")).collect();
            return Some(Command::Batch(CommandBatch { commands }));
        }
        let bucket = self.later.pop()?;
        let command = Command::Clear(Clear {
            bucket: bucket.id,
            options: self.options,
        });
        self.current = vec![bucket];
        Some(command)
    }
}

/// How many nodes have acknowledged that a bucket is empty, or its error line.
fn copies_of(outcome: Outcome) -> Result<u8, Cow<'static, str>> {
    match outcome {
        Outcome::Written(written) => Ok(written.answered.answered),
        Outcome::Replies(replies, answered) => match replies.decode().as_deref() {
            Some([reply]) if *reply == Reply::OK => Ok(answered.answered),
            Some([Reply::Error(line)]) => Err(String::from_utf8_lossy(line).into_owned().into()),
            _ => Err("something other than OK".into()),
        },
        Outcome::Failed(failure) => Err(of_failure(&failure)),
        _ => Err("something other than OK".into()),
    }
}
