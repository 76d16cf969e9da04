//! FLUSHALL of all databases. The consistent buckets are emptied together, and then the available ones, one by one. A
//! failure does not stop the rest, and the reply is OK only if every bucket was emptied.

use std::borrow::Cow;
use std::sync::Arc;

use torc_core::model::bucket::{Bucket, Mode};
use torc_core::model::command::{Call, Clear, Command, CommandBatch, Options};
use torc_core::model::outcome::Outcome;
use torc_redis::{Job, RedisJob, RedisReplies as _, Reply};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::{Answer, Next};
use crate::resp::wire::refused::of_failure;

#[derive(Debug)]
pub(crate) struct FlushAll {
    /// The buckets that the submitted command empties, in the order of its outcomes.
    current: Vec<Arc<Bucket>>,
    /// The available buckets that are still to be emptied.
    later: Vec<Arc<Bucket>>,
    options: Options,
    buckets: usize,
    emptied: usize,
    /// The fewest nodes that have acknowledged the emptying of a bucket, for WAIT.
    copies_min: u8,
    /// The first bucket that has failed, and why.
    failure: Option<String>,
}

impl FlushAll {
    /// The first command, and the answer that runs the others; `None` if there is no bucket.
    pub(crate) fn start(buckets: Vec<Arc<Bucket>>, options: Options) -> Option<(Command, Answer)> {
        let count = buckets.len();
        let (current, later) = buckets.into_iter().partition(|bucket| bucket.mode == Mode::Consistent);
        let mut flush = Box::new(Self {
            current,
            later,
            options,
            buckets: count,
            emptied: 0,
            copies_min: u8::MAX,
            failure: None,
        });
        let command = if flush.current.is_empty() {
            flush.next_available()?
        } else {
            flush.all_consistent()
        };
        Some((command, Answer::FlushAll(flush)))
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
        for (bucket, outcome) in self.current.iter().zip(outcomes) {
            match copies_of(outcome) {
                Ok(copies) => {
                    self.emptied += 1;
                    self.copies_min = self.copies_min.min(copies);
                }
                Err(why) => {
                    _ = self
                        .failure
                        .get_or_insert_with(|| format!("'{}' answered {why}", bucket.name))
                }
            }
        }
        if let Some(command) = self.next_available() {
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

    fn all_consistent(&self) -> Command {
        let flush = |bucket: &Arc<Bucket>| {
            Command::Call(Call {
                bucket: bucket.id,
                job: Job::of(&[b"FLUSHDB"]),
                wait_ms: 0,
                options: Options {
                    timeout_ms: self.options.timeout_ms,
                    ..Options::default()
                },
            })
        };
        Command::Batch(CommandBatch {
            commands: self.current.iter().map(flush).collect(),
        })
    }

    fn next_available(&mut self) -> Option<Command> {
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
