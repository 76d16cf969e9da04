//! Unfinished work that a group's leader has found, and that takes calls to other groups.

use crate::protocol::locks::{GroupNumber, TxnId};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecoveryAction {
    /// The group is prepared, and its home knows the outcome.
    Ask { txn: TxnId, home: GroupNumber },
    /// The group has decided, and the others may not have heard.
    Tell { txn: TxnId, others: Vec<GroupNumber> },
    /// The group should have the slots from this one on, and has none.
    Claim(u16),
    /// The group still has the slots between these two, which should be others'.
    Narrow(u16, u16),
    /// The group keeps a copy of the slots between these two, which their groups may no longer need.
    Release(u16, u16),
    /// The group is prepared, and a rescue of the cluster group has lost its home.
    Abort(TxnId),
    /// The group may lack changes that all others have, and serves no client.
    Reconcile,
}
