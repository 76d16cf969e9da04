//! The reads that a job can make without suspending: of its own writes, of its last page, and of the record table.

use bytes::Bytes;

use crate::state::job::work::cost;
use crate::state::leader::State;

impl State {
    /// The record's value, or `Some(None)` if it is absent. `None` means that the driver must be asked, unless the job
    /// has met an obstacle.
    #[inline]
    pub(crate) fn find(&mut self, name: &[u8]) -> Option<Option<Bytes>> {
        let hash = self.write_set.writes.hash(name);
        match self.write_set.writes.get_hashed(name, hash) {
            Some(written) => Some(written.cloned()),
            None => self.find_unwritten(name, hash),
        }
    }

    /// [`Self::find`], for a head, which may just have come from the driver.
    #[inline]
    pub(crate) fn find_head(&mut self, name: &[u8]) -> Option<Option<Bytes>> {
        let hash = self.write_set.writes.hash(name);
        if let Some(record) = self.write_set.writes.get_hashed(name, hash) {
            return Some(record.cloned());
        }
        if let Some((_, record)) = self.write_set.heads.iter().find(|(known, _)| known[..] == *name) {
            return Some(record.clone());
        }
        let record = self.find_unwritten(name, hash)?;
        self.write_set.work.done += cost(record.as_ref());
        Some(record)
    }

    /// [`Self::find`], for a record that the job has not written.
    #[inline]
    fn find_unwritten(&mut self, name: &[u8], hash: u64) -> Option<Option<Bytes>> {
        if let Some(record) = self.write_set.last_page.get(name) {
            return Some(record);
        }
        if self.root.is_split && !self.check_read(name) {
            return None;
        }
        let record = self.table.as_ref()?.get(name, hash, &mut self.scratch)?;
        if let Some(record) = &record
            && self.counts_bytes()
        {
            self.write_set.room.lengths.insert(hash, record.len());
        }
        Some(record)
    }

    /// The driver has answered for a record that was not found.
    pub(crate) fn on_loaded(&mut self, name: &[u8], record: Option<&[u8]>) {
        if let Some(table) = &self.table {
            table.fill(name, record);
        }
        if let Some(record) = record {
            self.remember_length(name, record.len());
        }
    }
}
