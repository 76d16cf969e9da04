//! Prefetches the records that the running job and the queued ones will probably read. Only speed depends on it.

use crate::consistent::leader::service::{LOOK_AHEAD, Running, Service, State};
use crate::consistent::records;
use crate::model::key::RecordKey;
use crate::model::storage::CachedRecords;
use crate::site::Site;

impl Service {
    /// Tells the store, once for each job, of the records that it and the next jobs will probably read.
    pub(super) fn prefetch(&mut self, storage: &dyn CachedRecords) {
        let Some(running) = self.running.as_mut().filter(|running| !running.has_told) else {
            return;
        };
        running.has_told = true;
        if !running.ahead.is_empty() {
            storage.look_ahead(&running.ahead);
        }
        if self
            .queue
            .upcoming()
            .next()
            .is_some_and(|next| next.0 > self.prefetched)
        {
            let keys;
            (keys, self.prefetched) = self.first_keys_after(self.prefetched);
            if !keys.is_empty() {
                storage.look_ahead(&keys);
            }
        }
    }

    /// Prefetches the first records of the queued jobs whose arrival numbers are above `before`. Returns those that the
    /// table lacks, and the last of the numbers.
    fn first_keys_after(&self, before: u64) -> (Vec<RecordKey>, u64) {
        let mut keys = Vec::new();
        let mut last = before;
        for (arrival, job) in self.queue.upcoming().take(LOOK_AHEAD).filter(|next| next.0 > before) {
            keys.extend(job.first_key());
            last = arrival;
        }
        (self.prefetch_heads(&keys), last)
    }

    /// Brings the heads of these keys into the processor's cache, and returns those that the table lacks.
    pub(super) fn prefetch_heads(&self, keys: &[impl AsRef<[u8]>]) -> Vec<RecordKey> {
        let lacking = self.database.prefetch(keys);
        lacking.iter().map(|name| records::key_of(self.bucket, name)).collect()
    }

    /// Prefetches records into the store's cache in parallel, so that jobs need not wait for them one after another.
    pub(super) fn look_ahead(&mut self, site: &mut Site) {
        let Some(Running {
            state: State::Getting(_, awaited),
            ahead,
            ..
        }) = &mut self.running
        else {
            return;
        };
        let mut keys = Vec::new();
        if ahead.len() <= LOOK_AHEAD {
            keys = std::mem::take(ahead);
        } else if let Some(at) = ahead.iter().position(|key| key == awaited) {
            keys.extend(ahead.drain(..ahead.len().min(at + 1 + LOOK_AHEAD)).skip(at + 1));
        }
        let first_keys;
        (first_keys, self.looked_ahead) = self.first_keys_after(self.looked_ahead);
        for key in keys.into_iter().chain(first_keys) {
            // The store must not be asked for a record with a commit under way.
            if !self.database.table().has(&records::name_of(&key)) {
                records::get(key, site);
            }
        }
    }
}
