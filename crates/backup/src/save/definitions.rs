//! Follows the definitions of DynamoDB's tables through the records that a backup saves, for its manifest.

use torc_dynamodb::SavedTables;
use torc_txn::feed::{BackupPoint, Loader, Record, Write, writes_in};

use crate::error::Result;
use crate::format::manifest::SavedGroup;
use crate::save::destination::Destination;
use crate::task::record_files::RecordReader;
use crate::task::worker::refused;

/// The definitions in what is saved so far. Release 0.5.0 writes none into its manifests, so they are then read from
/// the files.
pub(super) async fn of(to: &Destination<'_>, saved: &SavedGroup) -> Result<SavedTables> {
    if let Some(known) = &saved.definitions {
        return Ok(known.clone());
    }
    let mut tables = SavedTables::default();
    let mut pages = RecordReader::new(to.worker, to.folder, &saved.pages);
    while let Some((name, value)) = pages.next().await? {
        tables.on_write(&name, value.as_deref());
    }
    let mut feed = RecordReader::new(to.worker, to.folder, &saved.feed);
    while let Some((name, value)) = feed.next().await? {
        let record = value.and_then(|value| Record::from_stored(&name, &value));
        for (name, value) in writes_of(&record.ok_or_else(|| feed.unreadable())?)? {
            tables.on_write(&name, value.as_deref());
        }
    }
    Ok(tables)
}

/// The writes in one record of the feed.
pub(super) fn writes_of(record: &Record) -> Result<Vec<Write>> {
    let mut loader = Loader::new(BackupPoint::default(), None);
    loader.push_feed(record).map_err(refused)?;
    let writes = loader.take().and_then(|(_, writes)| writes_in(&writes));
    Ok(writes.unwrap_or_default())
}
