//! Restore checker. It loads the last backup of a run into a hidden bucket with another number of Raft groups, while
//! nodes crash and batches of records are sent twice. That bucket must have the clients' lists and other keys as of the
//! backup's *mark* (the revision at which it ends), and must give later writes higher revisions.

use torc_core::base::id::BucketId;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::protocol::effect::Input;
use torc_txn::feed::{self, BackupPoint, Loader, Refusal};
use torc_txn::{Job, Replies};

use crate::checkers::Violation;
use crate::consistent::run::ConsistentRun;
use crate::consistent::split::clients::{ListClients, TIMEOUT_MS};
use crate::consistent::split::flushes::Flushes;
use crate::consistent::split::history::{ListEntry, Versions, entries_in};
use crate::consistent::split::keys;
use crate::consistent::split::readers::BackupCopy;
use crate::coverage::Situation;
use crate::languages::lists::{self, Script, Step, answers_in};
use crate::world::lifecycle::Death;

/// A step of the restore may fail so often. Each crash keeps its node down for a second at most.
const ATTEMPTS_MAX: u32 = 40;

impl ConsistentRun<ListClients> {
    pub(super) fn check_restore(&mut self, hosts: &[usize], versions: &Versions) -> Result<(), Violation> {
        let Some((copy, mark)) = self.clients.readers.last_copy.take() else {
            return Ok(());
        };
        let bucket = self.hide_bucket(hosts)?;
        self.load(&copy, &mark, bucket, hosts)?;
        let until_mark =
            |entries: &Vec<ListEntry>| entries[..entries.partition_point(|it| it.revision <= mark.revision)].into();
        let due: Versions = versions.iter().map(until_mark).collect();
        // A difference is final, so it is reported as `restore`. After a violation of `rest` or `expiry` the simulation
        // would wait and check again.
        (self.compare(bucket, hosts, &due, mark.revision))
            .or_else(|found| Violation::new("restore", format!("at revision {}: {}", mark.revision, found.what)))
    }

    fn hide_bucket(&mut self, hosts: &[usize]) -> Result<BucketId, Violation> {
        let bucket = Bucket {
            groups: self.rng.pick(&[1, 2, 3, 5]),
            is_hidden: true,
            ..Bucket::consistent(BucketId(0), "strong")
        };
        for _ in 0..ATTEMPTS_MAX {
            let cluster = self.world.ring.cluster();
            if let Some((hidden, _)) = cluster.buckets().find(|(bucket, _)| bucket.is_hidden) {
                return Ok(hidden.id);
            }
            let holders = cluster.members().filter(|(_, member)| member.capacity > 0);
            let command = cluster.to_create(bucket.clone(), Wanted::Copies(holders.count().min(3) as u8));
            self.world.step(self.rng.pick(hosts), Input::Propose(Box::new(command)));
            self.run_for(500_000)?;
        }
        Violation::new("restore", "its bucket is not created".into())
    }

    fn load(
        &mut self,
        copy: &BackupCopy,
        mark: &BackupPoint,
        bucket: BucketId,
        hosts: &[usize],
    ) -> Result<(), Violation> {
        let mut loader = Loader::new(mark.clone(), None);
        let mut batches = Vec::new();
        loader.is_split = true;
        for page in copy.pages.chunks(copy.pages.len() / 3 + 1) {
            page.iter().for_each(|(name, value)| loader.push(name, Some(value)));
            batches.extend(loader.take());
        }
        for records in copy.feed.chunks(copy.feed.len() / 4 + 1) {
            (records.iter()).for_each(|record| loader.push_feed(record).expect("the feed can be read"));
            batches.extend(loader.take());
        }
        let mut calls = Vec::from_iter((batches.into_iter()).map(|(stage, writes)| feed::Call::Load { stage, writes }));
        calls.push(loader.finish(0));
        for sent in 0..calls.len() {
            for at in [sent, self.rng.index(sent + 1)] {
                let replies = self.call_until_answered(bucket, &calls[at].job(), hosts)?;
                if let Err(refusal) = Refusal::check(&replies) {
                    return Violation::new("restore", format!("step {at} after {sent} gets {refusal:?}"));
                }
            }
        }
        Ok(())
    }

    fn compare(&mut self, bucket: BucketId, hosts: &[usize], due: &Versions, mark: u64) -> Result<(), Violation> {
        for (list, due) in (0..).zip(due) {
            let entries = entries_in(&self.run_step(bucket, Step::Read(list), hosts)?);
            if entries != *due {
                return Violation::new("restore", format!("list {list} has {entries:?} for {due:?}"));
            }
        }
        let loose = keys::check(&self.run_step(bucket, Step::Keys, hosts)?, due, 0)?;
        let flushes = Flushes::new(&self.clients.calls, &self.clients.jobs, due);
        flushes.check_left(&loose, mark)?;
        let situation = if flushes.has_any() {
            Situation::RestoreAfterFlush
        } else {
            Situation::Restore
        };
        self.world.coverage.met.insert(situation);
        for list in 0..due.len() as u8 {
            let entries = entries_in(&self.run_step(bucket, Step::Append(list), hosts)?);
            if entries.last().is_none_or(|last| last.revision <= mark) {
                return Violation::new("restore", format!("list {list} goes on with {entries:?}"));
            }
        }
        Ok(())
    }

    fn run_step(&mut self, bucket: BucketId, step: Step, hosts: &[usize]) -> Result<Vec<i64>, Violation> {
        let script = Script {
            number: lists::NO_CALL,
            steps: vec![step],
        };
        match answers_in(&self.call_until_answered(bucket, &script.job(), hosts)?) {
            Ok(mut answers) => Ok(answers.remove(0)),
            Err(error) => Violation::new("restore", format!("{step:?} gets {error}")),
        }
    }

    fn call_until_answered(&mut self, bucket: BucketId, job: &Job, hosts: &[usize]) -> Result<Replies, Violation> {
        let mut last = None;
        for _ in 0..ATTEMPTS_MAX {
            let call = Call {
                bucket,
                job: job.clone(),
                wait_ms: 0,
                options: Options {
                    timeout_ms: Some(TIMEOUT_MS),
                    ..Options::default()
                },
            };
            let request = self.world.request(self.rng.pick(hosts), Command::Call(call));
            self.clients.asked = request.map(|request| (request, None));
            if !self.world.setup.is_calm() && self.rng.percent(8) {
                let soon_us = self.rng.log_between(100, 100_000);
                let down_us = self.rng.log_between(1_000, 1_000_000);
                self.run_for(soon_us)?;
                self.world.kill(self.rng.pick(hosts), Death::Machine, down_us);
            }
            last = self.await_outcome()?;
            if let Some(Outcome::Replies(replies, _)) = last {
                return Ok(replies);
            }
            self.run_for(300_000)?;
        }
        Violation::new("restore", format!("its bucket does not serve: {last:?}"))
    }
}
