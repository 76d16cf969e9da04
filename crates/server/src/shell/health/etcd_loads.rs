//! The task that looks for etcd buckets whose load stands still. Only a bucket's own records say so.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use torc_core::base::id::{BucketId, GroupId};
use torc_core::model::bucket::Api;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_etcd::{Error, Reply, Result, Summary};
use torc_txn::Job;

use crate::shell::state::Shell;

const ASK_EVERY: Duration = Duration::from_secs(1);
/// A node that stops waits for its calls, so they are short.
const TIMEOUT_MS: u32 = 1_000;
/// A load that adds nothing for this long has broken off.
const STANDSTILL_MAX: Duration = Duration::from_secs(5);
/// The same where the replica that answers does not tell a load's progress.
const UNKNOWN_PROGRESS_MAX: Duration = Duration::from_secs(120);

/// How much a load has stored, and since when.
struct Progress {
    bytes: Option<u64>,
    since: Instant,
}

impl Progress {
    /// Takes the bucket's size, if it is known. Returns true if the load stands still.
    fn observe(&mut self, bytes: Option<u64>, now: Instant) -> bool {
        if bytes > self.bytes {
            *self = Self { bytes, since: now };
        }
        let limit = if self.bytes.is_some() {
            STANDSTILL_MAX
        } else {
            UNKNOWN_PROGRESS_MAX
        };
        now.duration_since(self.since) >= limit
    }
}

pub(super) async fn watch(shell: Rc<Shell>) {
    // Only an empty bucket takes a load, so one that serves keys is not asked again. A rescue may take it back in time,
    // but also changes the ring.
    let mut in_use = BTreeSet::new();
    let mut loads = BTreeMap::<BucketId, Progress>::new();
    let mut rings = shell.shared.rings();
    while !shell.shared.is_draining() {
        if rings.borrow_and_update().has_changed() {
            in_use.clear();
        }
        let buckets = founded_buckets(&shell);
        shell.health.borrow_mut().half_loaded.retain(|id| buckets.contains(id));
        loads.retain(|id, _| buckets.contains(id));
        let asked = Vec::from_iter(buckets.difference(&in_use).copied());
        let answers = join_all(asked.iter().map(|id| summary(&shell, *id, Summary::job()))).await;
        for (id, answer) in asked.into_iter().zip(answers) {
            match answer {
                Ok(summary) => {
                    loads.remove(&id);
                    shell.health.borrow_mut().half_loaded.remove(&id);
                    in_use.extend((summary.bytes > 0).then_some(id));
                }
                Err(error) if error == Error::LOADING => {
                    let loaded = summary(&shell, id, Summary::job_during_load()).await;
                    let bytes = loaded.ok().map(|loaded| loaded.bytes);
                    let now = Instant::now();
                    let progress = loads.entry(id).or_insert(Progress { bytes, since: now });
                    let half_loaded = &mut shell.health.borrow_mut().half_loaded;
                    if progress.observe(bytes, now) {
                        half_loaded.insert(id);
                    } else {
                        half_loaded.remove(&id);
                    }
                }
                Err(_) => {}
            }
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}

/// The etcd buckets that have a Raft group. A call to any other would found one.
fn founded_buckets(shell: &Shell) -> BTreeSet<BucketId> {
    let ring = shell.shared.ring();
    let buckets = ring
        .catalog()
        .iter()
        .filter(|bucket| bucket.api == Api::Etcd && !bucket.is_hidden);
    let is_founded = |id: &BucketId| ring.cluster().descriptor(GroupId::of(*id)).is_some();
    buckets.map(|bucket| bucket.id).filter(is_founded).collect()
}

async fn summary(shell: &Shell, bucket: BucketId, job: Job) -> Result<Summary> {
    let options = Options {
        stale: true,
        timeout_ms: Some(TIMEOUT_MS),
        ..Options::default()
    };
    let call = Call {
        bucket,
        job,
        wait_ms: 0,
        options,
    };
    match shell.request(Command::Call(call)).await {
        Some(Outcome::Replies(replies, _)) => Reply::of(&replies)?.decode(),
        _ => Err(Error::NO_LEADER),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_stands_still_only_while_it_adds_nothing() {
        let since = Instant::now();
        let mut progress = Progress { bytes: Some(1), since };
        assert!(!progress.observe(Some(2), since + STANDSTILL_MAX));
        assert!(progress.observe(Some(2), since + STANDSTILL_MAX * 2));
        assert!(!progress.observe(Some(3), since + STANDSTILL_MAX * 3));
    }
}
