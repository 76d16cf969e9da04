//! Prefetches the records that the running job and the queued ones will probably read. Only speed depends on it.

use crate::consistent::leader::queued_call::QueuedCall;
use crate::consistent::leader::service::{LOOK_AHEAD, Running, Service, State};
use crate::consistent::records;
use crate::model::key::RecordKey;
use crate::model::outline::Depth;
use crate::model::storage::CachedRecords;
use crate::site::Site;

/// Records that the table lacks, by how much their jobs need of long ones.
struct Lacking {
    whole: Vec<RecordKey>,
    outlines: Vec<RecordKey>,
}

fn tell(storage: &dyn CachedRecords, depth: Depth, keys: &[RecordKey]) {
    match depth {
        _ if keys.is_empty() => {}
        Depth::Whole => storage.look_ahead(keys),
        Depth::Outline => storage.look_ahead_to_outlines(keys),
    }
}

impl Service {
    /// Tells the store, once for each job, of the records that it and the next jobs will probably read.
    pub(super) fn prefetch(&mut self, storage: &dyn CachedRecords) {
        let Some(running) = self.running.as_mut().filter(|running| !running.has_told) else {
            return;
        };
        running.has_told = true;
        if let Some(running) = self.running.as_ref().filter(|running| !running.ahead.is_empty()) {
            tell(storage, self.depth_of(running.queued.as_ref()), &running.ahead);
        }
        if self
            .queue
            .upcoming()
            .next()
            .is_some_and(|next| next.0 > self.prefetched)
        {
            let lacking;
            (lacking, self.prefetched) = self.first_keys_after(self.prefetched);
            tell(storage, Depth::Whole, &lacking.whole);
            tell(storage, Depth::Outline, &lacking.outlines);
        }
    }

    fn depth_of(&self, queued: Option<&QueuedCall>) -> Depth {
        match queued {
            Some(queued) if self.database.reads_only_fronts(&queued.job) => Depth::Outline,
            Some(_) | None => Depth::Whole,
        }
    }

    /// Prefetches the first records of the queued jobs whose arrival numbers are above `before`. Returns those that the
    /// table lacks, and the last of the numbers.
    fn first_keys_after(&self, before: u64) -> (Lacking, u64) {
        let mut whole = Vec::new();
        let mut outlines = Vec::new();
        let mut last = before;
        for (arrival, job) in self.queue.upcoming().take(LOOK_AHEAD).filter(|next| next.0 > before) {
            if self.database.reads_only_fronts(job) {
                outlines.extend(job.first_key());
            } else {
                whole.extend(job.first_key());
            }
            last = arrival;
        }
        let whole = self.prefetch_heads(&whole);
        let outlines = self.prefetch_heads(&outlines);
        (Lacking { whole, outlines }, last)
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
        if let Some(running) = self.running.as_ref().filter(|_running| !keys.is_empty()) {
            self.load(self.depth_of(running.queued.as_ref()), keys, site);
        }
        let lacking;
        (lacking, self.looked_ahead) = self.first_keys_after(self.looked_ahead);
        self.load(Depth::Whole, lacking.whole, site);
        self.load(Depth::Outline, lacking.outlines, site);
    }

    fn load(&self, depth: Depth, keys: Vec<RecordKey>, site: &mut Site) {
        for key in keys {
            // The store must not be asked for a record with a commit under way.
            if !self.database.table().has(&records::name_of(&key)) {
                records::get_to(depth, key, site);
            }
        }
    }
}
