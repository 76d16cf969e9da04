//! What checkers see of a disk, whatever its node could read.

use bytes::Bytes;
use torc_core::base::id::GroupId;

use crate::world::disk::Disk;
use crate::world::image::{Entry, Image, Records};

impl Disk {
    /// What survives a loss of power.
    #[must_use]
    pub(crate) fn durable(&self) -> &Image {
        &self.durable
    }

    /// The records of disk buckets, durable or not. A damaged one shows what it held.
    #[must_use]
    pub(crate) fn applied(&self) -> &Records {
        &self.applied
    }

    /// An entry of a group's log that survives a loss of power.
    #[must_use]
    pub(crate) fn durable_entry(&self, group: GroupId, index: u64) -> Option<&Bytes> {
        let log = self.durable.logs.get(&group)?;
        log.entries.get(index.checked_sub(log.start + 1)? as usize)
    }

    /// An entry of a group's log, as it will be once all queued commits are done.
    #[must_use]
    pub(crate) fn asked_entry(&self, group: GroupId, index: u64) -> Option<&Bytes> {
        for entry in self.log.iter().chain(self.asked.iter().map(|asked| &asked.entry)).rev() {
            if let Entry::Log(change) = entry
                && change.group == group
                && !(change.start + 1..=change.after).contains(&index)
            {
                return change.entries.get(index.checked_sub(change.after + 1)? as usize);
            }
        }
        self.durable_entry(group, index)
    }
}
