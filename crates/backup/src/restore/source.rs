//! The saved bucket from which a restore reads. A consistent bucket's *feed* is the log of its writes, by which it can
//! be restored as of a chosen moment (`--until`).

use serde::{Deserialize, Serialize};
use torc_core::base::id::BucketId;

use crate::error::{Result, unknown_job};
use crate::format::manifest::{Manifest, SavedGroup};

/// A bucket of a backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Source {
    /// The path of the manifest to read. With `--until` it may be that of a later backup, which has more of the feed.
    pub manifest: String,
    /// The bucket's id in the cluster that was backed up.
    pub id: u32,
    /// The cluster still has the bucket, so its feed continues beyond the backup.
    pub is_live: bool,
    /// The bucket is split into several Raft groups, so its feed comes from all of them.
    #[serde(default)]
    pub is_split: bool,
}

/// A consistent bucket of a backup, as of the moment to which it is restored.
#[derive(Clone, Copy)]
pub(super) struct RestorePoint<'a> {
    pub manifest: &'a Manifest,
    pub source: &'a Source,
    /// The moment of `--until`; `None` for the end of the backup.
    pub until_ms: Option<u64>,
}

impl Source {
    pub(super) fn saved<'a>(&self, manifest: &'a Manifest) -> Result<&'a SavedGroup> {
        (manifest.bucket(self.id).and_then(|content| content.group())).ok_or_else(unknown_job)
    }

    pub(super) fn live(&self) -> Option<BucketId> {
        self.is_live.then_some(BucketId(self.id))
    }
}
