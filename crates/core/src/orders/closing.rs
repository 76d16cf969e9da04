//! Waits until a read-only available bucket is *closed*: every member refuses writes, none has one under way, and all
//! hints are delivered. Then its replicas have every write that was or will be acknowledged.

use crate::base::id::{BucketId, NodeId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::bucket::WriteFence;
use crate::node::Node;
use crate::orders::{Action, DECISION_MS_MAX, Order, OrderContext, Step, Timeout};

/// For how many milliseconds a poll waits for its answers. One that has them all is repeated after `PAUSE_MS`.
const POLL_MS: u64 = 1_000;
const PAUSE_MS: u64 = 50;

/// What a member has yet to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Awaited {
    Answer,
    /// It has not heard that the bucket is read-only.
    Fence,
    Writes,
    Hints,
}

/// Why a bucket is not closed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NotClosed {
    /// The bucket was opened or dropped meanwhile.
    Changed,
    Awaits(Vec<(NodeId, Awaited)>),
}

#[derive(Debug)]
pub struct Closing {
    bucket: BucketId,
    fence: WriteFence,
    polled_at: Option<Time>,
    /// An earlier poll has found that no member writes. Only then do the hints count: a write that ends during a poll
    /// may leave one at a member that has answered.
    have_writes_ended: bool,
    timeout: Timeout,
}

impl Closing {
    #[must_use]
    pub fn new(bucket: BucketId, fence: WriteFence) -> Self {
        Self {
            bucket,
            fence,
            polled_at: None,
            have_writes_ended: false,
            timeout: Timeout::default(),
        }
    }

    fn awaited_at(&self, node: &Node) -> Vec<(NodeId, Awaited)> {
        let awaited = |member: NodeId| match node.polled_writes(self.bucket, member) {
            None if !node.is_reachable(member) && active(Mutant::ClosedWithoutAbsent) => None,
            None => Some((member, Awaited::Answer)),
            Some(state) if state.fence < self.fence.0 => Some((member, Awaited::Fence)),
            Some(state) if state.is_writing => Some((member, Awaited::Writes)),
            Some(state) => state.has_hints.then_some((member, Awaited::Hints)),
        };
        node.ring()
            .members()
            .iter()
            .filter_map(|member| awaited(member.id))
            .collect()
    }
}

impl Order for Closing {
    type Event = Result<(), NotClosed>;

    fn advance(&mut self, context: OrderContext<'_>) -> Step<Self::Event> {
        let OrderContext { now, node, .. } = context;
        let fence = node.ring().catalog().bucket(self.bucket).map(|bucket| bucket.fence);
        if fence.is_none_or(|fence| fence > self.fence && !fence.is_closed()) {
            return Step::Report(Err(NotClosed::Changed));
        }
        let is_late = self.timeout.is_over(DECISION_MS_MAX, context);
        if let Some(polled_at) = self.polled_at {
            let awaited = self.awaited_at(node);
            let is_answered = awaited.iter().all(|(_, what)| *what != Awaited::Answer);
            if awaited.is_empty() && self.have_writes_ended {
                return Step::Report(Ok(()));
            } else if now < polled_at.plus_ms(if is_answered { PAUSE_MS } else { POLL_MS }) {
                return Step::Wait;
            } else if is_late && !awaited.is_empty() {
                return Step::Report(Err(NotClosed::Awaits(awaited)));
            }
            self.have_writes_ended = awaited.iter().all(|(_, what)| *what == Awaited::Hints);
        }
        self.polled_at = Some(now);
        Step::Act(Action::PollWrites(self.bucket))
    }
}
