//! The encoding of a stream's records. An image is empty if the view type leaves it out, or if the item did not exist.
//!
//! ```text
//! event (1) | length | keys | length | old item | length | new item
//! ```

use torc_txn::Name;
use torc_txn::codec::{Reader, put_bytes};
use torc_txn::feed::{Record, Topic};

use crate::protocol::fingerprint::fingerprint;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::Slot;
use crate::storage::schema::{StreamView, Table};
use crate::streams::shards::Shard;
use crate::streams::stream::Stream;
use crate::value::{Item, StoredItem};

const INSERT: u8 = b'I';
const MODIFY: u8 = b'M';
const REMOVE: u8 = b'R';
const EXPIRE: u8 = b'X';

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Request,
    Expiry,
}

/// Appends a record of an item's change to the table's stream, if it has one. `attributes` supplies the keys, and may
/// be the old or the new item.
pub(crate) async fn append(
    bucket: &Bucket,
    table: &Table,
    name: &Name,
    attributes: &Item,
    old: Option<&StoredItem>,
    new: Option<&StoredItem>,
    cause: Cause,
) {
    let Some((topic, latest)) = table.stream_topic().zip(table.stream.as_ref()) else {
        return;
    };
    let mut payload = vec![match (old, new, cause) {
        (None, ..) => INSERT,
        (_, Some(_), _) => MODIFY,
        (_, None, Cause::Request) => REMOVE,
        (_, None, Cause::Expiry) => EXPIRE,
    }];
    let keys = StoredItem::part_of(attributes, |name| table.keys.has(name));
    let old = if matches!(latest.view, StreamView::OldImage | StreamView::NewAndOldImages) {
        old
    } else {
        None
    };
    let new = if matches!(latest.view, StreamView::NewImage | StreamView::NewAndOldImages) {
        new
    } else {
        None
    };
    for item in [Some(&keys), old, new] {
        put_bytes(&mut payload, item.map_or(&[], |item| &item.0));
    }
    bucket.tx.append(Topic(topic), Slot::of(name).0, &payload).await;
}

/// The API's `Record`; `None` if it is damaged.
pub(super) fn describe(record: &Record, stream: &Stream, shard: Shard) -> Option<Reply> {
    let mut reader = Reader::new(&record.payload);
    let event = reader.byte()?;
    let name = match event {
        INSERT => "INSERT",
        MODIFY => "MODIFY",
        REMOVE | EXPIRE => "REMOVE",
        _ => return None,
    };
    let items = [reader.bytes()?, reader.bytes()?, reader.bytes()?];
    let items = items.map(|item| (!item.is_empty()).then_some(StoredItem(item)));
    let bytes: usize = items.iter().flatten().map(StoredItem::size).sum();
    let [keys, old, new] = items;
    let number = shard.sequence_number(record.position.revision);
    let id = u128::from_be_bytes(fingerprint(&[stream.arn().as_bytes(), number.as_bytes()]));
    let change = Reply::new()
        .with("ApproximateCreationDateTime", record.wall_ms / 1_000)
        .with("Keys", keys?)
        .with_some("NewImage", new)
        .with_some("OldImage", old)
        .with("SequenceNumber", number)
        .with("SizeBytes", bytes)
        .with("StreamViewType", stream.view.name());
    let service = || (Reply::new().with("PrincipalId", "dynamodb.amazonaws.com")).with("Type", "Service");
    let reply = Reply::new()
        .with("eventID", format!("{id:032x}"))
        .with("eventName", name)
        .with("eventVersion", "1.1")
        .with("eventSource", "aws:dynamodb")
        .with("awsRegion", &stream.region)
        .with("dynamodb", change)
        .with_some("userIdentity", (event == EXPIRE).then(service));
    Some(reply)
}
