//! Runs a group's recovery actions: finishes transactions whose coordinators have gone silent, deletes the copies that
//! a parent retains after a split once its children have no need of them, and restores what was lost in a *rescue*, the
//! refounding of a group that has lost its majority.

use std::rc::Rc;

use crate::coordinator::commit::tell_commit;
use crate::coordinator::reconciling::reconcile;
use crate::coordinator::routing::map::Map;
use crate::coordinator::split::repeat::claim;
use crate::coordinator::task::{CoordinatorTask, Link};
use crate::database::languages::Languages;
use crate::model::context::JobContext;
use crate::model::slots::SlotRange;
use crate::mutants::{Mutant, active};
use crate::protocol::locks::GroupNumber;
use crate::protocol::requests::{Reply, Request};
use crate::state::group::recovery_action::RecoveryAction;

/// How often a parent asks whether it may delete a retained copy, in milliseconds.
const RELEASE_MS: u64 = 500;

impl CoordinatorTask {
    /// Makes one attempt at a recovery action. If that fails, `group` soon asks for the action again. `children` are
    /// the founded groups of the splits that are under way.
    pub fn recovery(
        map: Rc<Map>,
        context: JobContext,
        languages: Languages,
        group: GroupNumber,
        children: Vec<GroupNumber>,
        action: RecoveryAction,
    ) -> Self {
        Self::new(map, context, async move |link| match action {
            RecoveryAction::QueryOutcome { txn, primary } => {
                let is_committed = match link.call(primary, &Request::Outcome(txn)).await {
                    Some(Reply::Done) => true,
                    Some(Reply::Lost) => false,
                    _ => return,
                };
                link.call(group, &Request::End { txn, is_committed }).await;
            }
            RecoveryAction::Claim(first) => drop(claim(&link, group, first).await),
            RecoveryAction::Narrow(first, end) => {
                let map = link.map();
                let new_groups = map.ranges().filter(|(_, slots)| (first..end).contains(&slots.first));
                let replies = link
                    .call_all(new_groups.map(|(child, _)| (child, Request::Serves)))
                    .await;
                if replies.iter().all(|reply| *reply == Some(Reply::Done)) {
                    link.call(group, &Request::TakeMappedSlots).await;
                }
            }
            RecoveryAction::Release(first, end) => release(&link, group, SlotRange { first, end }).await,
            RecoveryAction::Reconcile => reconcile(&link, &languages, group, &children).await,
            RecoveryAction::Abort(txn) => {
                let is_committed = false;
                link.call(group, &Request::End { txn, is_committed }).await;
            }
            RecoveryAction::ResendCommit { txn, others } if others.is_empty() => {
                drop(link.call(group, &Request::Forget(txn)).await)
            }
            RecoveryAction::ResendCommit { txn, others } => {
                // This action comes from the leader's memory, where a decision shows before it is committed. So confirm
                // it first.
                let outcome = Request::Outcome(txn);
                if active(Mutant::TellsUnconfirmed) || link.call(group, &outcome).await == Some(Reply::Done) {
                    tell_commit(&link, txn, group, &others).await;
                }
            }
        })
    }
}

async fn release(link: &Link, parent: GroupNumber, retained: SlotRange) {
    let mut questions = Vec::new();
    for (child, slots) in link.map().ranges() {
        let first = slots.first.max(retained.first);
        let end = slots.end.min(retained.end);
        questions.extend((first < end).then_some((child, Request::Replicated(SlotRange { first, end }))));
    }
    let replies = link.call_all(questions).await;
    if replies.iter().all(|reply| *reply == Some(Reply::Done)) {
        link.call(parent, &Request::Release(retained.first)).await;
    } else {
        link.sleep(RELEASE_MS).await;
    }
}
