//! The task that looks for etcd buckets which `torc load` has filled only in part. Only a bucket's own records say so.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::oneshot;
use torc_core::base::id::{BucketId, GroupId};
use torc_core::model::bucket::Api;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_etcd::{Error, Reply, Result, Summary};

use crate::shell::engine::waiters::Waiter;
use crate::shell::state::Shell;

const ASK_EVERY: Duration = Duration::from_secs(1);
/// A node that stops waits for its calls, so they are short.
const TIMEOUT_MS: u32 = 1_000;

pub(super) async fn watch(shell: Rc<Shell>) {
    // Only an empty bucket takes a load, so one that serves keys is not asked again. A rescue may take it back in time,
    // but also changes the ring.
    let mut in_use = BTreeSet::new();
    let mut rings = shell.shared.rings();
    while !shell.shared.is_draining() {
        if rings.borrow_and_update().has_changed() {
            in_use.clear();
        }
        let buckets = founded_buckets(&shell);
        shell.health.borrow_mut().half_loaded.retain(|id| buckets.contains(id));
        let asked = Vec::from_iter(buckets.difference(&in_use).copied());
        let answers = join_all(asked.iter().map(|id| summary(&shell, *id))).await;
        for (id, answer) in asked.into_iter().zip(answers) {
            let half_loaded = &mut shell.health.borrow_mut().half_loaded;
            match answer {
                Ok(summary) => {
                    half_loaded.remove(&id);
                    in_use.extend((summary.bytes > 0).then_some(id));
                }
                Err(error) if error == Error::LOADING => {
                    half_loaded.insert(id);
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

async fn summary(shell: &Shell, bucket: BucketId) -> Result<Summary> {
    let options = Options {
        stale: true,
        timeout_ms: Some(TIMEOUT_MS),
        ..Options::default()
    };
    let call = Call {
        bucket,
        job: Summary::job(),
        wait_ms: 0,
        options,
    };
    let (sender, outcome) = oneshot::channel();
    shell.engine.borrow_mut().begin_turn();
    shell
        .engine
        .borrow_mut()
        .request(Command::Call(call), Waiter::Task(sender));
    match outcome.await {
        Ok(Outcome::Replies(replies, _)) => Reply::of(&replies)?.decode(),
        _ => Err(Error::NO_LEADER),
    }
}
