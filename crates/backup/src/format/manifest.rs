//! The manifest: a JSON file with all that a restore needs to know of a backup. It also names the files of the earlier
//! backups that this one builds on, so a restore needs no other manifest.
//!
//! A consistent bucket is saved as *pages* (its records) and its *feed* (the log of its writes). A *backup point* is a
//! position in that log: a revision of the bucket, with its times. The *tables' bucket* holds all of DynamoDB's tables.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use torc_core::access::{Access, User};
use torc_core::base::features;
use torc_dynamodb::{BackupName, SavedTables};
use torc_txn::feed::BackupPoint;

use crate::error::{Error, Result};

/// The newest version of manifests. A version says which records the backup may hold: 2 tree nodes in the row form, 3
/// records with observed removes, and 4 roots with outages, which 0.5.0 can't read.
const VERSION: u32 = 4;
/// An available bucket is saved in this many equal ranges of its keys' hashes, regardless of the cluster's partitions.
pub(crate) const RANGES: usize = 32;
/// Why a bucket that was saved is not whole.
pub(crate) const LOST_KEYS: &str = "some of its keys are lost, since no replica has a good copy";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    pub version: u32,
    /// The path of this manifest at the target.
    pub path: String,
    /// The cluster's name.
    pub cluster: String,
    pub began_ms: u64,
    pub ended_ms: u64,
    /// When the full backup began that this backup builds on, or is.
    pub full_began_ms: u64,
    /// The id of the key with which the backup is encrypted.
    pub key: Option<String>,
    pub buckets: Vec<SavedBucket>,
    /// The buckets that could not be saved whole, each with the reason. One that is in `buckets` too lacks only its
    /// lost keys.
    pub missing: BTreeMap<String, String>,
    /// The buckets that were read in one data centre alone, since no quorum of all their replicas answered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partial: Vec<String>,
    /// The bucket of each Redis database, by its number.
    pub databases: BTreeMap<u8, String>,
    /// Redis's `notify-keyspace-events`, as bits.
    pub events: u16,
    /// The cluster's users, encoded by `Access::saved_users`. Only an encrypted backup has them.
    pub users: Option<Binary>,
    /// Set if DynamoDB's CreateBackup asked for the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<BackupName>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SavedBucket {
    pub name: String,
    pub id: u32,
    /// The bucket's settings and replication, encoded by `Bucket::to_saved`.
    pub settings: Binary,
    pub content: Content,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Content {
    Available(Vec<SavedRange>),
    Consistent(SavedGroup),
}

/// One hash range of an available bucket. Each list of files is in the order of the records' storage keys.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SavedRange {
    /// The records as of the full backup.
    pub(crate) records: Vec<SavedFile>,
    /// A hash of each record in `records`, by which later backups find what has changed.
    pub(crate) hashes: Vec<SavedFile>,
    /// The records that differ from `records`, and deletions for those that are gone.
    pub(crate) changes: Vec<SavedFile>,
}

/// A saved consistent bucket, which may be the tables' bucket: pages of its records, and its change feed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SavedGroup {
    pub(crate) pages: Vec<SavedFile>,
    pub(crate) feed: Vec<SavedFile>,
    /// The bucket can be restored as of any moment from this backup point to `last`.
    pub(crate) first: SavedMark,
    pub(crate) last: SavedMark,
    /// In the tables' bucket: the names of the DynamoDB tables at the last backup point.
    pub tables: Vec<String>,
    /// In the tables' bucket: what DynamoDB's API shows of those tables. Release 0.5.0 saves none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) definitions: Option<SavedTables>,
}

/// A backup point as it is stored: every write that was acknowledged before it has a revision up to `revision`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SavedMark {
    pub revision: u64,
    /// The Raft group's running time, which never jumps, but stands still while the group is down.
    pub time_ms: u64,
    /// The date by the leader's wall clock, in milliseconds since 1970.
    pub wall_ms: u64,
    /// The bucket's root record, which holds its counters.
    pub root: Binary,
    /// The date by the clock of the node that saved the backup point. It is set only if `wall_ms` was far ahead of that
    /// clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_ms: Option<u64>,
    /// In a bucket that is split into Raft groups by hash slots: the first slot and the time of each group, ordered by
    /// slot. Release 0.3.0 saved none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub group_times: Vec<(u16, u64)>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SavedFile {
    /// The file's name within the manifest's folder.
    pub name: String,
    pub bytes: u64,
    pub sha256: String,
    pub records: u64,
    pub unpacked_bytes: u64,
}

/// Bytes that are written to JSON in base64.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Binary(pub Bytes);

impl Manifest {
    /// The version that a cluster with these features writes: the latest that all its members can restore.
    pub(crate) fn version_for(features: u64) -> u32 {
        if features & features::RELEASE_0_6 == 0 {
            3
        } else {
            VERSION
        }
    }

    /// Refuses a restore into a cluster with these features if a member might not read the records.
    pub(crate) fn check_fits(&self, features: u64) -> Result<()> {
        if self.version <= Self::version_for(features) {
            return Ok(());
        }
        Err(Error::Refused(format!(
            "the backup {} is of a cluster that ran 0.6.0 or later; upgrade all nodes first, and finalize the \
             upgrade if it is held",
            self.id()
        )))
    }

    pub(crate) fn decode(path: &str, json: &[u8]) -> Result<Self> {
        #[derive(Deserialize)]
        struct Versioned {
            version: u32,
        }
        if serde_json::from_slice(json).is_ok_and(|Versioned { version }| version > VERSION) {
            return Err(Error::damaged(path, "was written by a later release of Torc"));
        }
        let manifest: Self = serde_json::from_slice(json).map_err(|_| Error::damaged(path, "is no manifest"))?;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        let is_inside = |file: &SavedFile| {
            file.name
                .strip_suffix(".data")
                .is_some_and(|name| name.bytes().all(is_plain))
        };
        let is_whole =
            |bucket: &SavedBucket| !matches!(&bucket.content, Content::Available(all) if all.len() != RANGES);
        if manifest.path != path {
            Err(Error::damaged(path, "is the manifest of another backup"))
        } else if !manifest.files().all(is_inside) || !manifest.buckets.iter().all(is_whole) {
            Err(Error::damaged(path, "names files that no backup has"))
        } else {
            Ok(manifest)
        }
    }

    #[must_use]
    pub fn id(&self) -> &str {
        let name = self.path.rsplit('/').next().unwrap_or_default();
        name.trim_end_matches(".manifest")
    }

    /// Says what a backup with `missing` buckets lacks.
    #[must_use]
    pub fn gaps(&self) -> String {
        let gaps = self.missing.iter().map(|(name, why)| {
            if self.buckets.iter().any(|bucket| bucket.name == *name) {
                format!("the lost keys of bucket '{name}'")
            } else {
                format!("bucket '{name}' ({why})")
            }
        });
        format!("partial: it restores all but {}", Vec::from_iter(gaps).join(", "))
    }

    pub(crate) fn folder(&self) -> &str {
        self.path.rsplit_once('/').map_or("", |(folder, _)| folder)
    }

    /// The ID of the full backup that it builds on, or its own.
    #[must_use]
    pub fn full_id(&self) -> &str {
        self.folder().rsplit('/').next().unwrap_or_default()
    }

    /// The bytes at the target that this backup has added.
    #[must_use]
    pub fn own_bytes(&self) -> u64 {
        sum(self.files().filter(|file| file.is_of(self.id())).map(|file| file.bytes))
    }

    /// The number of records in all files that this backup needs, including those of earlier backups.
    #[must_use]
    pub fn records(&self) -> u64 {
        sum(self.files().map(|file| file.records))
    }

    pub(crate) fn saved_users(&self) -> Result<BTreeMap<Arc<str>, User>> {
        let lacks = "the backup has no users: only an encrypted one of a secured cluster has; leave --users out";
        let users = self.users.as_ref().ok_or_else(|| Error::Refused(lacks.into()))?;
        Access::users_from_saved(&users.0)
            .ok_or_else(|| Error::damaged(&self.path, "has users that this release can't read"))
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &SavedFile> {
        self.buckets.iter().flat_map(|bucket| bucket.content.files())
    }

    pub(crate) fn bucket(&self, id: u32) -> Option<&Content> {
        Some(&self.buckets.iter().find(|bucket| bucket.id == id)?.content)
    }
}

impl Content {
    pub(crate) fn files(&self) -> Vec<&SavedFile> {
        match self {
            Self::Available(ranges) => Vec::from_iter(ranges.iter().flat_map(|range| {
                let SavedRange {
                    records,
                    hashes,
                    changes,
                } = range;
                records.iter().chain(hashes).chain(changes)
            })),
            Self::Consistent(group) => group.pages.iter().chain(&group.feed).collect(),
        }
    }

    /// The number of records that a restore loads. The hashes of an available bucket don't count.
    pub(crate) fn records(&self) -> u64 {
        let files: Vec<&SavedFile> = match self {
            Self::Available(ranges) => (ranges
                .iter()
                .flat_map(|range| range.records.iter().chain(&range.changes)))
            .collect(),
            Self::Consistent(_) => self.files(),
        };
        sum(files.iter().map(|file| file.records))
    }

    /// A lower bound of the disk space for one replica. Each change of an available bucket is assumed to delete a
    /// record, and the feed of a consistent bucket only to overwrite records.
    pub(crate) fn bytes_min(&self) -> u64 {
        let total = |files: &[SavedFile], part: fn(&SavedFile) -> u64| sum(files.iter().map(part));
        let left = |range: &SavedRange| {
            let records = total(&range.records, |file| file.records);
            let unchanged = records.saturating_sub(total(&range.changes, |file| file.records));
            (total(&range.records, |file| file.bytes) / records.max(1)).saturating_mul(unchanged)
        };
        match self {
            Self::Available(ranges) => sum(ranges.iter().map(left)),
            Self::Consistent(group) => total(&group.pages, |file| file.bytes),
        }
    }

    pub(crate) fn range(&self, range: usize) -> Option<&SavedRange> {
        let Self::Available(ranges) = self else { return None };
        ranges.get(range)
    }

    #[must_use]
    pub fn group(&self) -> Option<&SavedGroup> {
        let Self::Consistent(group) = self else { return None };
        Some(group)
    }
}

impl SavedMark {
    /// True if the bucket had slots, and had yet to divide them.
    pub(crate) fn is_of_one_group(&self) -> bool {
        self.group_times.len() == 1 || BackupPoint::from(self).has_slot_names()
    }

    /// The backup point's date: by the saving node's clock if the leader's was far ahead, and otherwise by the
    /// leader's.
    pub(crate) fn date_ms(&self) -> u64 {
        self.clock_ms.unwrap_or(self.wall_ms)
    }

    /// The time of the group that had this slot.
    pub(crate) fn time_at(&self, slot: u16) -> Option<u64> {
        let after = self.group_times.partition_point(|(first, _)| *first <= slot);
        self.group_times.get(after.checked_sub(1)?).map(|(_, time_ms)| *time_ms)
    }
}

impl SavedFile {
    /// Checks the size that the file has at the target.
    pub(crate) fn check_size(&self, path: &str, bytes: u64) -> Result<()> {
        if bytes == self.bytes {
            return Ok(());
        }
        let flaw = format!("has {bytes} bytes, and should have {}", self.bytes);
        Err(Error::damaged(path, flaw))
    }

    /// True if the backup with this ID wrote the file.
    pub(crate) fn is_of(&self, id: &str) -> bool {
        self.name.strip_prefix(id).is_some_and(|rest| rest.starts_with('-'))
    }
}

/// A sum that saturates, since the numbers in a manifest are untrusted.
pub(crate) fn sum(numbers: impl IntoIterator<Item = u64>) -> u64 {
    numbers.into_iter().fold(0, u64::saturating_add)
}

impl From<BackupPoint> for SavedMark {
    fn from(point: BackupPoint) -> Self {
        Self {
            revision: point.revision,
            time_ms: point.time_ms,
            wall_ms: point.wall_ms,
            root: Binary(point.root),
            clock_ms: None,
            group_times: Vec::new(),
        }
    }
}

impl From<&SavedMark> for BackupPoint {
    fn from(point: &SavedMark) -> Self {
        Self {
            revision: point.revision,
            time_ms: point.time_ms,
            wall_ms: point.date_ms(),
            root: point.root.0.clone(),
        }
    }
}

impl Serialize for Binary {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Binary {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        let bytes = STANDARD.decode(String::deserialize(deserializer)?);
        Ok(Self(bytes.map_err(serde::de::Error::custom)?.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use torc_core::base::id::BucketId;
    use torc_core::cluster::ring::Wanted;
    use torc_core::model::bucket::Bucket;

    impl Manifest {
        /// A backup of one consistent bucket.
        pub(crate) fn of_pages(path: &str, pages: Vec<SavedFile>) -> Self {
            let bucket = SavedBucket {
                name: "strong".into(),
                id: 3,
                settings: Binary(Bucket::consistent(BucketId(3), "strong").to_saved(&Wanted::Copies(3))),
                content: Content::Consistent(SavedGroup {
                    pages,
                    ..SavedGroup::default()
                }),
            };
            let json = serde_json::json!({
                "version": VERSION, "path": path, "cluster": "", "began_ms": 0, "ended_ms": 0, "full_began_ms": 0,
                "buckets": [bucket], "missing": {}, "databases": {}, "events": 0,
            });
            serde_json::from_value(json).unwrap()
        }
    }

    #[test]
    fn a_backup_of_an_upgraded_cluster_is_refused_while_an_older_node_is_a_member() {
        let written_by = |features| {
            let json = serde_json::json!({
                "version": Manifest::version_for(features), "path": "c/f/id.manifest", "cluster": "", "began_ms": 0,
                "ended_ms": 0, "full_began_ms": 0, "buckets": [], "missing": {}, "databases": {}, "events": 0,
            });
            Manifest::decode("c/f/id.manifest", json.to_string().as_bytes()).unwrap()
        };
        assert!(written_by(features::OF_0_5).check_fits(0).is_ok());
        assert!(written_by(features::ALL).check_fits(features::ALL).is_ok());
        assert_eq!(written_by(features::OF_0_5).version, 3, "0.5.0 reads no later one");
        let refusal = written_by(features::ALL).check_fits(features::OF_0_5).unwrap_err();
        assert!(refusal.to_string().contains("finalize"), "{refusal}");
    }

    #[test]
    fn a_mark_has_these_forms_for_ever() {
        let plain = r#"{"revision":1,"time_ms":2,"wall_ms":9,"root":""}"#;
        let held = r#"{"revision":1,"time_ms":2,"wall_ms":9,"root":"","clock_ms":5,"group_times":[[0,2],[100,1]]}"#;
        for (json, date_ms, times) in [(plain, 9, [None; 2]), (held, 5, [Some(2), Some(1)])] {
            let point: SavedMark = serde_json::from_str(json).unwrap();
            assert_eq!(point.date_ms(), date_ms);
            assert_eq!([99, 100].map(|slot| point.time_at(slot)), times);
            assert_eq!(serde_json::to_string(&point).unwrap(), json);
        }
    }
}
