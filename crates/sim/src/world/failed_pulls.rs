//! Notes when a member of a Raft group has found no voter with a good copy of a record. Only then may a corrupt record
//! fail a client's command: otherwise the member must fetch it.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::protocol::consistent::{ConsistentMessage, GroupMessage};
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;

/// After a failed pull, a member asks for no record for ten seconds. One more second allows for a slow disk.
const PAUSE_US: u64 = 11_000_000;

#[derive(Debug, Default)]
pub(crate) struct FailedPulls {
    /// For each host whose last page says that its source lacks a record: that record's storage key.
    refused: BTreeMap<usize, Bytes>,
    /// When a host was last refused the same record twice in a row: by both other voters, or by the one that is up.
    failed_at_us: Option<u64>,
}

impl FailedPulls {
    pub(crate) fn on_input(&mut self, input: &Input, host: usize, now_us: u64) {
        let Input::Message { envelope, .. } = input else { return };
        let Message::Consistent(ConsistentMessage::Group(_, message)) = &envelope.message else {
            return;
        };
        let GroupMessage::Pulled(_, Some(page)) = &**message else {
            return;
        };
        let before = self.refused.remove(&host);
        if page.records.iter().all(|(name, _)| *name > page.end) {
            self.refused.insert(host, page.end.clone());
            if before.as_ref() == Some(&page.end) {
                self.failed_at_us = Some(now_us);
            }
        }
    }

    /// True if a call that began at this time, and ends now, may have met a record without a good copy in reach.
    pub(crate) fn may_affect(&self, began_us: u64) -> bool {
        self.failed_at_us.is_some_and(|at_us| began_us < at_us + PAUSE_US)
    }
}
