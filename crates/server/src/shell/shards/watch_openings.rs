//! A watch begins with a call that opens the bucket's feed (its log of changes) and returns the current revision.
//! Watchers that begin at the same time share one such call. So many watchers cost the bucket little, even while it
//! can't answer and they all retry.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use tokio::sync::Mutex;
use torc_core::base::id::BucketId;
use torc_frontends::http::Problem;
use torc_txn::feed::Opening;

/// One shard's calls that open a feed, by bucket.
#[derive(Default)]
pub struct Openings(RefCell<BTreeMap<BucketId, Rc<Queue>>>);

#[derive(Default)]
struct Queue {
    /// How many calls have begun.
    calls: Cell<u64>,
    /// Whoever makes a call holds the lock.
    last: Mutex<Option<Ended>>,
}

struct Ended {
    number: u64,
    result: Result<Opening, Problem>,
}

impl Openings {
    /// The result of a call that begins after this moment, which may be another watcher's. An earlier call may not know
    /// of this watcher's last write.
    pub async fn share(
        &self,
        bucket: BucketId,
        call: impl Future<Output = Result<Opening, Problem>>,
    ) -> Result<Opening, Problem> {
        let queue = self.queue(bucket);
        let earlier_calls = queue.calls.get();
        let mut last = queue.last.lock().await;
        if let Some(ended) = last.as_ref().filter(|ended| ended.number > earlier_calls) {
            return ended.result.clone();
        }
        let number = queue.calls.get() + 1;
        queue.calls.set(number);
        let result = call.await;
        last.insert(Ended { number, result }).result.clone()
    }

    fn queue(&self, bucket: BucketId) -> Rc<Queue> {
        let mut queues = self.0.borrow_mut();
        queues.retain(|_, queue| Rc::strong_count(queue) > 1);
        Rc::clone(queues.entry(bucket).or_default())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn watchers_that_come_during_a_call_share_the_next_one() {
        let openings = Openings::default();
        let calls = Cell::new(0);
        let call = async || {
            calls.update(|calls| calls + 1);
            tokio::task::yield_now().await;
            Ok(Opening::at(calls.get()))
        };
        let all = join_all((0..5).map(|_| openings.share(BucketId(3), call()))).await;
        let revisions = all.into_iter().map(|opening| opening.ok().map(|it| it.revision));
        assert_eq!(Vec::from_iter(revisions), [1, 2, 2, 2, 2].map(Some));
    }
}
