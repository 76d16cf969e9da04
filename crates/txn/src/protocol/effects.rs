//! The changes that a transaction makes in one group.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::limits::{ITEM_BYTES, JobLimits, NUMBER_MAX};
use crate::model::page::Write;
use crate::model::role::Role;
use crate::model::transfer::are_shipped;

/// Signals wake the jobs that wait for them. This one only marks the last transaction of
/// [reconciling](crate::coordinator::reconciling). No job waits for it.
pub(crate) const RECONCILED: Bytes = Bytes::from_static(b"\xfb");
/// This signal only marks the transaction of a [`Call::Raise`](crate::feed::Call::Raise). No job waits for it.
pub(crate) const RAISED: Bytes = Bytes::from_static(b"\xf9");

/// The first byte of the signal that gives the groups another role. No job waits for it.
const NEW_ROLE: u8 = 0xf8;

pub(crate) fn signal_of(role: Role) -> Bytes {
    vec![NEW_ROLE, role as u8].into()
}

pub(crate) fn role_in(signal: &Bytes) -> Option<Role> {
    let [NEW_ROLE, number] = signal[..] else { return None };
    Role::from_number(number.into())
}

/// What a transaction changes in one group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Effects {
    /// The transaction's last revision.
    pub revision: u64,
    /// A group that has had fewer flushes deletes its keys first.
    pub flushes: u64,
    /// The transaction has locked all groups, so `flushes` is the highest count of any.
    pub is_of_bucket: bool,
    /// A new value for [`Root::expiry_held_until_ms`](crate::model::root::Root::expiry_held_until_ms), in the group's
    /// time.
    pub expiry_held_until_ms: Option<u64>,
    /// Turns the change feed on or renews it for this many milliseconds, unless it is 0; see
    /// [`Call::Mark`](crate::feed::Call::Mark).
    pub feed_kept_ms: u64,
    /// The transaction's wall-clock time in the feed.
    pub wall_ms: u64,
    pub signals: Vec<Bytes>,
    /// Expiries are in the group's time.
    pub writes: Vec<Write>,
}

impl Effects {
    pub(crate) fn is_valid(&self) -> bool {
        let are_signals = self.signals.iter().all(|signal| !signal.is_empty());
        self.revision.max(self.flushes) < NUMBER_MAX && are_signals && are_shipped(&self.writes)
    }

    /// What the writes count towards a job's limit.
    pub(crate) fn bytes(&self) -> usize {
        let weight = |(name, record): &Write| ITEM_BYTES + name.len() + record.as_ref().map_or(0, Bytes::len);
        self.writes.iter().map(weight).sum()
    }

    /// True if one entry of the log could not hold the writes twice, as it must while the feed is on.
    pub(crate) fn is_large(&self) -> bool {
        self.bytes() > JobLimits::LARGE.writes_bytes / 2
    }
}
