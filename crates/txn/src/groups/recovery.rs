//! What a group's leader finishes: the transactions in its ledger whose coordinators have gone silent, and the splits
//! that a rescue has lost.

use std::rc::Rc;

use crate::groups::locks::TxnId;
use crate::groups::map::{GroupNumber, Map};
use crate::groups::requests::{Reply, Request};
use crate::groups::routine::{Link, Routine};
use crate::groups::splitting::claim;
use crate::mutants::{Mutant, active};
use crate::step::Moment;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Errand {
    /// The group is prepared, and its home knows the outcome.
    Ask { txn: TxnId, home: GroupNumber },
    /// The group has decided, and the others may not have heard.
    Tell { txn: TxnId, others: Vec<GroupNumber> },
    /// The group should have the slots from this one on, and has none.
    Claim(u16),
    /// The group still has the slots between these two, which should be others'.
    Narrow(u16, u16),
}

impl Routine {
    /// Makes one attempt. If that fails, `group` has the errand again soon.
    pub fn errand(map: Rc<Map>, moment: Moment, group: GroupNumber, errand: Errand) -> Self {
        Self::new(map, moment, async move |link| match errand {
            Errand::Ask { txn, home } => {
                let is_committed = match link.call(home, &Request::Outcome(txn)).await {
                    Some(Reply::Done) => true,
                    Some(Reply::Lost) => false,
                    _ => return,
                };
                link.call(group, &Request::End { txn, is_committed }).await;
            }
            Errand::Claim(first) => drop(claim(&link, group, first).await),
            Errand::Narrow(first, end) => {
                let map = link.map();
                let heirs = map.ranges().filter(|(_, slots)| (first..end).contains(&slots.first));
                let replies = link.call_all(heirs.map(|(heir, _)| (heir, Request::Serves))).await;
                if replies.iter().all(|reply| *reply == Some(Reply::Done)) {
                    link.call(group, &Request::TakeMappedSlots).await;
                }
            }
            Errand::Tell { txn, others } => {
                // The errand comes from the leader's memory, where a decision stands before it is committed.
                let outcome = Request::Outcome(txn);
                if active(Mutant::TellsUnconfirmed) || link.call(group, &outcome).await == Some(Reply::Done) {
                    tell_commit(&link, txn, group, &others).await;
                }
            }
        })
    }
}

/// The home forgets the decision only when all others have committed their parts: they would take it for aborted.
pub(super) async fn tell_commit(link: &Link, txn: TxnId, home: GroupNumber, others: &[GroupNumber]) -> bool {
    let is_committed = true;
    let replies = link.call_all(others.iter().map(|group| (*group, Request::End { txn, is_committed })));
    if active(Mutant::DecisionDroppedEarly) {
        link.tell(home, &Request::Forget(txn));
    }
    let is_applied = replies.await.iter().all(|reply| *reply == Some(Reply::Done));
    if is_applied && !others.is_empty() {
        link.tell(home, &Request::Forget(txn));
    }
    is_applied
}
