//! Fetches a snapshot of a consistent bucket or of tables into a temporary file, and reads keys and items from there.

use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::Method;
use serde::Deserialize;
use serde_json::Value;
use torc_dynamodb::SelectedTables;
use torc_redis::Redis;
use torc_redis::operations::{self, Operation};
use torc_txn::feed::{Moment, SnapshotPart};
use torc_txn::kv::Listing;
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{FrozenGroup, Range};

use super::sorted_file::{SortedFile, Sorter};
use crate::client::percent;
use crate::failure::{Failure, Intent};
use crate::input::rereadable::no_space;
use crate::session::Session;
use crate::terminal::note;

/// The warning for an export that got no snapshot.
pub(crate) const NO_SNAPSHOT: &str = "the node runs a release before 0.6.0, so consistent buckets and tables are read \
    page by page, and may lack what changes meanwhile; for the state of one moment, export at an upgraded node";

/// After this time the user is told why no record is written yet.
const SILENCE_MAX: Duration = Duration::from_secs(5);

pub(crate) struct Snapshot {
    records: SortedFile,
    pub moment: Moment,
}

/// What `/v1/snapshot/{bucket}` answers.
#[derive(Deserialize)]
struct Answer {
    part: String,
    next: Option<String>,
}

impl Snapshot {
    /// `None` if the node is of a release without snapshots. `after_part` may end the work.
    pub(crate) fn fetch(
        bucket: &str,
        session: &mut Session,
        mut after_part: impl FnMut() -> Result<(), Failure>,
    ) -> Result<Option<Self>, Failure> {
        let target = format!("/v1/snapshot/{}", percent::encode(bucket.as_bytes()));
        let mut records = Sorter::new().map_err(no_space)?;
        let mut changes = Sorter::new().map_err(no_space)?;
        let mut moment = None;
        let mut silent_since = (!session.json).then(Instant::now);
        let mut next = Some(String::new());
        while let Some(state) = next.map(Bytes::from) {
            let ask =
                |session: &mut Session| session.call(Intent::Read, Method::POST, &target, &[], state.clone(), &[200]);
            let answer = match session.with_retries(ask) {
                Err(why) if why.error["error"] == "not_found" && state.is_empty() => return Ok(None),
                answer => answer?,
            };
            let answer: Answer = serde_json::from_slice(&answer.body).map_err(|_| unreadable())?;
            let part = STANDARD.decode(answer.part).ok();
            let part = part
                .and_then(|part| SnapshotPart::decode(&part))
                .ok_or_else(unreadable)?;
            for (writes, sorter) in [(part.records, &mut records), (part.changes, &mut changes)] {
                writes
                    .into_iter()
                    .try_for_each(|write| sorter.push(write))
                    .map_err(no_space)?;
            }
            moment = part.moment.or(moment);
            next = answer.next;
            if silent_since.take_if(|since| since.elapsed() > SILENCE_MAX).is_some() {
                let folder = std::env::temp_dir();
                note(&format!(
                    "copying a snapshot of '{bucket}' to {} first",
                    folder.display()
                ));
            }
            after_part()?;
        }
        Ok(Some(Self {
            records: SortedFile::merge(vec![records, changes]).map_err(no_space)?,
            moment: moment.ok_or_else(unreadable)?,
        }))
    }

    /// Gives `take` the pages of a bucket's export: keys, each with an encoded [`Piece`](torc_redis::Piece).
    pub(crate) fn pieces(
        &mut self,
        mut take: impl FnMut(Vec<(Bytes, Bytes)>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        for group in FrozenGroup::all(&self.moment, &Redis::default().into()) {
            let mut cursor: Option<Bytes> = None;
            loop {
                let job = Operation::Export(PAGE_RECORDS_MAX, cursor.as_deref()).job();
                let replies = group.read(&job, |range| self.records.scan(range)).map_err(no_space)?;
                let page = replies.and_then(|replies| operations::result(&replies)?.ok());
                let Listing { items, next } = page.ok_or_else(unreadable)?;
                take(items)?;
                cursor = next;
                if cursor.is_none() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Gives `take` the pages of a table's items. False if the snapshot lacks the table.
    pub(crate) fn items(
        &mut self,
        table: &str,
        mut take: impl FnMut(Vec<Value>) -> Result<(), Failure>,
    ) -> Result<bool, Failure> {
        let name = SelectedTables::number_name(table);
        let end = [&name[..], &[0]].concat().into();
        let mut found = self.records.scan(&Range::forwards(name, end, 1)).map_err(no_space)?;
        let Some((_, number)) = found.records.pop() else {
            return Ok(false);
        };
        let names = SelectedTables::items(&number).ok_or_else(unreadable)?;
        let mut range = Range::forwards(names.start, names.end, PAGE_RECORDS_MAX);
        while range.start < range.end {
            let page = self.records.scan(&range).map_err(no_space)?;
            let items = page.records.into_iter().map(|(_, item)| SelectedTables::json_of(item));
            let items: Option<_> = items.map(|json| serde_json::from_slice(&json?).ok()).collect();
            take(items.ok_or_else(unreadable)?)?;
            range.advance(page.next);
        }
        Ok(true)
    }
}

fn unreadable() -> Failure {
    let text = "a record of the snapshot is damaged, or of a later release; use the torc of the node's release";
    Failure::local("bad_answer", text)
}
