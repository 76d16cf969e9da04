//! Verification: reads, decrypts and decodes the files of a backup, and compares them with its manifest.

use torc_core::model::causality::codec;
use torc_txn::feed::{Loader, Mark, Record};
use torc_txn::names::is_data;

use crate::error::Result;
use crate::files::Reader;
use crate::manifest::{Content, File, Manifest, sum};
use crate::worker::Worker;

type Check = fn(&[u8], Option<&bytes::Bytes>) -> bool;

/// With `only_own`, the files of earlier backups are left out.
///
/// # Errors
/// The first flaw, with the name of its file.
pub async fn verify(worker: &Worker, manifest: &Manifest, only_own: bool) -> Result<()> {
    let is_wanted = |file: &&File| !only_own || file.is_of(manifest.id());
    let expected = sum(manifest.files().filter(is_wanted).map(|file| file.records));
    worker.progress().records_expected = Some(expected);
    for (files, is_sound) in manifest.buckets.iter().flat_map(|bucket| lists(&bucket.content)) {
        let files = Vec::from_iter(files.iter().filter(is_wanted).cloned());
        let (mut reader, mut records, mut bytes) = (Reader::new(worker, manifest.folder(), &files), 0, 0);
        while let Some((name, value)) = reader.next().await? {
            if !is_sound(&name, value.as_ref()) {
                return Err(reader.unreadable());
            }
            (records, bytes) = (records + 1, bytes + value.map_or(0, |value| value.len()));
            if records == 1_000 {
                worker
                    .count(std::mem::take(&mut records), std::mem::take(&mut bytes))
                    .await;
            }
        }
        worker.count(records, bytes).await;
    }
    Ok(())
}

fn lists(content: &Content) -> Vec<(&Vec<File>, Check)> {
    let record: Check = |_, value| value.is_none_or(|value| codec::decode(value).is_ok());
    let hash: Check = |_, value| value.is_some();
    let page: Check = |name, value| is_data(name) && value.is_some();
    let feed: Check = |name, value| {
        let record = value.and_then(|value| Record::from_stored(name, value));
        record.is_some_and(|record| Loader::new(Mark::default(), None).push_feed(&record).is_ok())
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
