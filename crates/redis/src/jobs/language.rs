//! Runs Redis's pipelines and transactions at a bucket's leader. Each arrives as a *job*, and `torc-txn` hands a job to
//! its `Language`: the plug-in for its protocol.

use std::rc::Rc;

use torc_txn::kv::ListedPage;
use torc_txn::{Job, Language, LanguageId, Languages, SweepProgress, SweepTask, Trim};

use crate::collection::{field_expiry, trims};
use crate::commands::collections::additions::Additions;
use crate::commands::keys::scans;
use crate::commands::table;
use crate::dispatch;
use crate::execution::command_reader::CommandReader;
use crate::execution::tx::Tx;
use crate::interpreter::Interpreter;
use crate::jobs::encoding::{self, JobBuilder, RedisJob};
use crate::memcached::delayed_flush;
use crate::notifications::notify;
use crate::protocol::caller::Caller;
use crate::protocol::reply::{Encoder, Reply};
use crate::protocol::word::Word;

/// The [`Language`] that runs Redis jobs at a bucket's leader.
#[derive(Default)]
pub struct Redis {
    /// The interpreter of scripts. Without one, scripts are refused.
    pub interpreter: Option<Rc<dyn Interpreter>>,
}

impl Redis {
    fn tx(&self, records: Rc<torc_txn::Tx>) -> Tx {
        Tx::new(records, &table::INDEX, self.interpreter.clone())
    }
}

impl From<Redis> for Languages {
    fn from(redis: Redis) -> Self {
        Self::default().with(redis)
    }
}

impl Language for Redis {
    const ID: LanguageId = LanguageId(0);

    fn check(&self, job: Job) -> Option<Job> {
        encoding::checked(job)
    }

    fn later_keys<'a>(&self, job: &'a Job) -> Vec<&'a [u8]> {
        encoding::later_keys(job)
    }

    fn reads_only_fronts(&self, job: &Job) -> bool {
        encoding::reads_only_fronts(job)
    }

    fn declare<'a>(&self, job: &'a Job, visit: &mut dyn FnMut(&[&'a [u8]]) -> bool) -> Option<Job> {
        encoding::declare(job, visit)
    }

    fn uses_keys(&self, job: &Job) -> bool {
        let is_use = |name: &[u8]| !table::reads_no_value(name) && !job.is_no_touch();
        job.names().any(|name| name.is("touch") || is_use(name))
    }

    fn divide<'a>(&self, job: &'a Job, part_of: &mut dyn FnMut(&[&'a [u8]]) -> Option<usize>) -> Vec<Job> {
        encoding::divide(job, part_of)
    }

    /// Recognises a job that only lists a page of keys, and so need not block writers. For the transaction that does
    /// so, see [`Operation::job_at_revision`](crate::jobs::operations::Operation::job_at_revision).
    fn listed_page(&self, job: &Job) -> Option<ListedPage> {
        if job.may_write() || !job.watched().is_empty() {
            return None;
        } else if !job.is_transaction() {
            return page_of_pipeline(job);
        }
        let mut commands = job.commands();
        let is_named = |words: &[bytes::Bytes], name: &str| words.first().is_some_and(|first| first == name);
        let list = commands.next().filter(|words| is_named(words, "TORC.KVKEYS"))?;
        let page = if list.len() > 2 {
            ListedPage::Later
        } else {
            ListedPage::First
        };
        commands.all(|words| is_named(&words, "TORC.WATCH")).then_some(page)
    }

    async fn run(self: Rc<Self>, tx: Rc<torc_txn::Tx>, job: &Job) -> torc_txn::Result<()> {
        let tx = self.tx(tx);
        notify_of_deletions(&tx);
        if job.is_transaction() {
            transaction(&tx, job).await
        } else {
            pipeline(&tx, job).await
        }
    }

    fn sweep_tasks(self: Rc<Self>) -> Vec<SweepTask> {
        let redis = self.clone();
        let notifications = SweepTask::new("notification of deleted keys", async move |tx| {
            notify_of_deletions(&redis.tx(tx.clone()));
            Ok(SweepProgress::Done)
        });
        let redis = self.clone();
        let flush = SweepTask::new("delayed flush", async move |tx| {
            if let Some(command) = delayed_flush::sweep(&redis.tx(tx.clone())).await? {
                let mut job = JobBuilder::pipeline();
                job.push(command);
                tx.run_apart(job.finish());
            }
            Ok(SweepProgress::Done)
        });
        let field_expiry = SweepTask::new("expiry of hash fields", async move |tx| {
            let tx = self.tx(tx.clone());
            let progress = field_expiry::sweep(&tx).await?;
            notify_of_deletions(&tx);
            Ok(progress)
        });
        vec![notifications, flush, field_expiry]
    }

    async fn sweep_trim(self: Rc<Self>, tx: Rc<torc_txn::Tx>, trim: Trim, work_max: usize) -> bool {
        trims::sweep(&self.tx(tx), trim, work_max).await
    }

    fn refuse(&self, error: torc_txn::Error, replies: &mut Vec<u8>) {
        Encoder::push_error(replies, error.into());
    }
}

/// Publishes the notifications for keys that have expired or were evicted outside a command.
fn notify_of_deletions(tx: &Tx) {
    if tx.has_events() {
        notify(tx, "", &[]);
        tx.settle();
    }
}

async fn pipeline(tx: &Tx, job: &Job) -> torc_txn::Result<()> {
    let mut commands = encoding::commands_of(job);
    let mut words = Vec::new();
    let mut encoder = Encoder::default();
    // The commands of a failed batch of additions (consecutive LPUSH, SADD and the like on one key). They run again one
    // by one.
    let mut singles = Vec::new().into_iter();
    let mut is_first = true;
    loop {
        let may_gather = singles.len() == 0;
        if let Some(single) = singles.next() {
            words = single;
        } else if !commands.read(&mut words) {
            return Ok(());
        }
        if let length @ 1.. = encoding::nested_length(&words) {
            tx.is_single_command.set(false);
            Box::pin(run_as_one(tx, &mut encoder, &mut commands, length)).await?;
        } else if may_gather
            && !tx.has_events()
            && let Some(additions) = Additions::gather(tx, &mut words, &mut commands)
        {
            let Some(replies) = additions.run(tx).await else {
                singles = additions.commands.into_iter();
                continue;
            };
            (replies.iter()).try_for_each(|reply| answer(tx, &mut encoder, reply, 0))?;
        } else {
            tx.is_single_command.set(is_first && may_gather && commands.is_empty());
            tx.begin(&mut words);
            answer(tx, &mut encoder, &dispatch::call(tx, &words).await, 0)?;
        }
        if (singles.len() == 0 && commands.is_empty()) || tx.should_yield() {
            return Ok(());
        }
        tx.settle();
        is_first = false;
    }
}

async fn transaction(tx: &Tx, job: &Job) -> torc_txn::Result<()> {
    let mut encoder = Encoder::default();
    for (key, revision) in job.watched() {
        if !tx.is_unchanged(&key, revision).await? {
            notify_of_deletions(tx);
            return answer(tx, &mut encoder, &Reply::NilArray, 0);
        }
    }
    run_as_one(tx, &mut encoder, &mut encoding::commands_of(job), job.count()).await
}

/// Runs the next `length` commands as a transaction, which has one reply.
async fn run_as_one(
    tx: &Tx,
    encoder: &mut Encoder,
    commands: &mut CommandReader<'_>,
    length: usize,
) -> torc_txn::Result<()> {
    let mut words = Vec::new();
    // A full disk, or a full or read-only bucket, refuses the whole transaction. Otherwise one that moves data would
    // delete it at the source and fail to add it at the target.
    if let Err(full) = tx.check_room() {
        let mut ahead = commands.clone();
        let mut is_refused = false;
        for _ in 0..length {
            ahead.read(&mut words);
            tx.work(1 + words.len() / 16).await;
            is_refused |= dispatch::admit(tx, &words).is_err_and(|error| error == full);
        }
        if is_refused {
            *commands = ahead;
            return answer(tx, encoder, &full.into(), 0);
        }
    }
    tx.reply(|out, _| {
        encoder.begin_array(out, length);
        true
    })?;
    for _ in 0..length {
        commands.read(&mut words);
        tx.begin(&mut words);
        answer(tx, encoder, &dispatch::call(tx, &words).await, 1)?;
    }
    Ok(())
}

fn answer(tx: &Tx, encoder: &mut Encoder, reply: &Reply, depth: usize) -> torc_txn::Result<()> {
    tx.reply(|out, bytes_max| encoder.push(out, reply, depth, bytes_max).is_ok())
}

/// [`Language::listed_page`] for a pipeline: only a single SCAN or `TORC.KEYSPACE` lists a page.
fn page_of_pipeline(job: &Job) -> Option<ListedPage> {
    let mut commands = job.commands();
    let words = commands.next()?;
    if commands.next().is_some() {
        return None;
    }
    let (name, arguments) = words.split_first()?;
    match (Caller::name_in(name), arguments) {
        (name, [cursor, ..]) if name.is("scan") => scans::slot_of_cursor(cursor).map(ListedPage::Scan),
        (name, []) if name.is("torc.keyspace") => Some(ListedPage::Statistics),
        _ => None,
    }
}
