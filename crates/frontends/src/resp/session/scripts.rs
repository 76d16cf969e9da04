//! The scripts that this node's clients have loaded in merging buckets. They are only in its memory: a client that
//! meets `-NOSCRIPT` at another node, or after a restart, loads its script again.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use torc_core::base::id::BucketId;

/// Beyond so many bytes, the oldest scripts are forgotten.
const BYTES_MAX: usize = 16 << 20;
/// The memory of a script beside its text.
const ENTRY_BYTES: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct LoadedScripts {
    texts: BTreeMap<(BucketId, Bytes), Bytes>,
    oldest_first: VecDeque<(BucketId, Bytes)>,
    bytes: usize,
}

impl LoadedScripts {
    pub(crate) fn find(&self, bucket: BucketId, name: Bytes) -> Option<Bytes> {
        self.texts.get(&(bucket, name)).cloned()
    }

    pub(crate) fn keep(&mut self, bucket: BucketId, name: &Bytes, text: &[u8]) {
        let key = (bucket, name.clone());
        if self.texts.contains_key(&key) {
            return;
        }
        self.bytes += ENTRY_BYTES + text.len();
        self.texts.insert(key.clone(), Bytes::copy_from_slice(text));
        self.oldest_first.push_back(key);
        while self.bytes > BYTES_MAX
            && let Some(text) = self
                .oldest_first
                .pop_front()
                .and_then(|oldest| self.texts.remove(&oldest))
        {
            self.bytes -= ENTRY_BYTES + text.len();
        }
    }

    pub(crate) fn flush(&mut self, bucket: BucketId) {
        self.texts.retain(|key, _| key.0 != bucket);
        self.oldest_first.retain(|key| key.0 != bucket);
        self.bytes = self.texts.values().map(|text| ENTRY_BYTES + text.len()).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_scripts_make_room() {
        let mut scripts = LoadedScripts::default();
        let name = |number: u8| Bytes::from(vec![number]);
        (0..20).for_each(|number| scripts.keep(BucketId(1), &name(number), &vec![0; 1 << 20]));
        let kept = (0..20).filter(|number| scripts.find(BucketId(1), name(*number)).is_some());
        assert!(kept.eq(5..20));
        assert_eq!(scripts.find(BucketId(2), name(19)), None);
        scripts.flush(BucketId(1));
        assert_eq!((scripts.bytes, scripts.oldest_first.len()), (0, 0));
    }
}
