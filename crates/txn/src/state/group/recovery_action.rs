//! Unfinished work that a group's leader has found, and that takes calls to other groups. A *rescue* refounds a group
//! that has lost its majority, and may lose log entries. The *map* is the cluster's record of which group has which
//! slots.

use crate::protocol::locks::{GroupNumber, TxnId};

/// Recovery work that a group's leader needs;
/// [`CoordinatorTask::recovery`](crate::groups::CoordinatorTask::recovery) runs it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecoveryAction {
    /// The group has prepared a transaction, and must query the outcome from its primary participant.
    QueryOutcome { txn: TxnId, primary: GroupNumber },
    /// The group has decided to commit, and must resend that to the `others`, which may not have heard.
    ResendCommit { txn: TxnId, others: Vec<GroupNumber> },
    /// The map gives the group the slots from this one on, but it has none: a rescue has lost the split that made it.
    Claim(u16),
    /// The group still has the slots between these two, which the map gives to others: a rescue has lost its split.
    Narrow(u16, u16),
    /// The group retains a copy of the slots between these two, which their new groups may no longer need.
    Release(u16, u16),
    /// The group has prepared a transaction, and a rescue of the cluster group has lost its primary participant.
    Abort(TxnId),
    /// The group may lack changes that all others have, and serves no client.
    Reconcile,
}
