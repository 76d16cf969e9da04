//! Verification: reads, decrypts and decodes the files of a backup, and checks all that a restore would check of them.

use bytes::Bytes;
use torc_core::base::limits::FRAME_BYTES_MAX;
use torc_core::model::bucket::Bucket;
use torc_txn::feed::Record;
use torc_txn::names::is_data;

use crate::error::{Error, Result};
use crate::format::manifest::{Content, Manifest, SavedFile, sum};
use crate::format::names::parent;
use crate::format::records::decode;
use crate::format::sealing::random;
use crate::task::record_files::RecordReader;
use crate::task::worker::Worker;

/// Verifying a new backup also reads about this much of the earlier files that it builds on: all of them, if they are
/// small.
const SAMPLE_BYTES: u64 = 64 << 20;
/// The largest record that can be restored: it is sent to its replicas in one frame, together with its name.
const RECORD_BYTES_MAX: usize = FRAME_BYTES_MAX - (64 << 10);

/// Says whether a name (a storage key) and its value (`None` for a deletion) are valid in a file of this bucket.
type Check = fn(&Bucket, &[u8], Option<&Bytes>) -> bool;

/// Verifies a backup. With `only_own`, the files of the earlier backups that it builds on must all be there, but
/// only a sample of them is read.
///
/// # Errors
/// The first flaw, with the name of its file.
pub async fn verify(worker: &Worker, manifest: &Manifest, only_own: bool) -> Result<()> {
    verify_sampling(worker, manifest, only_own, SAMPLE_BYTES).await
}

/// Like [`verify`], with a sample of this size.
pub(crate) async fn verify_sampling(
    worker: &Worker,
    manifest: &Manifest,
    only_own: bool,
    sample_bytes: u64,
) -> Result<()> {
    let is_wanted = |file: &&SavedFile| !only_own || file.is_of(manifest.id());
    let expected = sum(manifest.files().filter(is_wanted).map(|file| file.records));
    worker.progress().records_expected = Some(expected);
    if manifest.users.is_some() {
        manifest.saved_users()?;
    }
    for saved in &manifest.buckets {
        let unknown = || Error::damaged(&manifest.path, "has settings that this release can't read");
        let (bucket, _) = Bucket::from_saved(&saved.settings.0).ok_or_else(unknown)?;
        for (files, is_valid) in lists(&saved.content) {
            let files = Vec::from_iter(files.iter().filter(is_wanted).cloned());
            check(
                RecordReader::new(worker, manifest.folder(), &files),
                &bucket,
                is_valid,
                worker,
            )
            .await?;
        }
    }
    let earlier = sample(manifest.files().filter(|file| !is_wanted(file)).collect(), sample_bytes);
    let mut reader = RecordReader::new(worker, manifest.folder(), &earlier);
    while reader.next().await?.is_some() {}
    if only_own {
        let listing = worker.archive.list_cluster(parent(manifest.folder())).await?;
        worker.archive.check_files(manifest, &listing).await?;
    }
    Ok(())
}

async fn check(mut reader: RecordReader<'_>, bucket: &Bucket, is_valid: Check, worker: &Worker) -> Result<()> {
    let mut records = 0;
    let mut bytes = 0;
    while let Some((name, value)) = reader.next().await? {
        if !is_valid(bucket, &name, value.as_ref()) {
            return Err(reader.unreadable());
        }
        let value = value.unwrap_or_default();
        if value.len() > RECORD_BYTES_MAX
            && let Some((target, _)) = decode(bucket, &name, &value)
        {
            let key = target.key.escape_ascii().to_string();
            let bucket = &bucket.name;
            return Err(Error::Refused(format!(
                "the siblings of '{key:.200}' in bucket '{bucket}' are too large to be restored; replace them by one \
                 value, and make a new backup"
            )));
        }
        records += 1;
        bytes += value.len();
        if records == 1_000 {
            worker
                .count(std::mem::take(&mut records), std::mem::take(&mut bytes))
                .await;
        }
    }
    worker.count(records, bytes).await;
    Ok(())
}

/// Consecutive files of about `sample_bytes` in all, beginning at a random one.
fn sample(mut files: Vec<&SavedFile>, sample_bytes: u64) -> Vec<SavedFile> {
    let start = usize::from_le_bytes(random()) % files.len().max(1);
    files.rotate_left(start);
    let mut bytes = 0;
    let has_room = |file: &&SavedFile| {
        let before = bytes;
        bytes = sum([before, file.bytes]);
        before < sample_bytes
    };
    files.into_iter().take_while(has_room).cloned().collect()
}

/// Each list of a saved bucket's files, with the check for the records in it.
fn lists(content: &Content) -> Vec<(&Vec<SavedFile>, Check)> {
    let record: Check = |bucket, name, value| value.is_none_or(|value| decode(bucket, name, value).is_some());
    let hash: Check = |_, _, value| value.is_some();
    let page: Check = |_, name, value| is_data(name) && value.is_some();
    let feed: Check = |_, name, value| {
        let record = value.and_then(|value| Record::from_stored(name, value));
        record.is_some_and(|record| record.written().is_some())
    };
    match content {
        Content::Consistent(group) => vec![(&group.pages, page), (&group.feed, feed)],
        Content::Available(ranges) => Vec::from_iter((ranges.iter()).flat_map(|range| {
            [
                (&range.records, record),
                (&range.hashes, hash),
                (&range.changes, record),
            ]
        })),
    }
}
