//! Enables and disables a table's stream, and deletes the descriptions of streams whose records are all gone.

use torc_txn::Walk;
use torc_txn::feed::Topic;

use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Bounds, HashPrefix};
use crate::storage::schema::{LatestStream, StreamView, Table};
use crate::streams::messages;
use crate::streams::stream::{KeptStream, Stream, StreamId};

/// Whenever a stream ends, this many ended streams are checked for whether their descriptions can be deleted.
const FORGOTTEN_AT_ONCE: u32 = 8;

impl StreamView {
    const ALL: [Self; 4] = [Self::KeysOnly, Self::NewImage, Self::OldImage, Self::NewAndOldImages];

    /// The view type of the stream that a request enables; `None` if it enables none.
    pub(crate) fn of(request: &Json<'_>) -> Result<Option<Self>> {
        let asked = request.get("StreamSpecification");
        let Some(asked) = asked.filter(|asked| asked.bool("StreamEnabled") == Some(true)) else {
            return Ok(None);
        };
        let mut all = Self::ALL.into_iter();
        let view = all.find(|view| asked.text("StreamViewType") == Some(view.name()));
        view.map(Some).ok_or_else(messages::no_view)
    }
}

/// Gives a table a new stream. The caller stores the schema.
pub(crate) async fn enable(bucket: &Bucket, table: &mut Table, view: StreamView, region: &str) -> Result<()> {
    if table.stream_topic().is_some() {
        return Err(messages::already_enabled(&table.name));
    }
    let id_at = |ms: u64| StreamId {
        table: table.name.clone(),
        label: label(ms),
    };
    let mut created_ms = bucket.tx.context().wall_ms;
    while bucket.tx.get(&id_at(created_ms).name()).await.is_some() {
        created_ms += 1;
    }
    let stream = Stream {
        id: id_at(created_ms),
        region: region.into(),
        keys: table.keys.clone(),
        view,
        topic: bucket.tx.new_topic().await?.0,
        created_ms,
        ended: None,
        ended_ms: None,
        settings: serde_json::Value::Null,
    };
    stream.store(bucket);
    let label = stream.id.label;
    let topic = Some(stream.topic);
    table.stream = Some(LatestStream { label, view, topic });
    Ok(())
}

/// Ends the table's stream, if it has one. The caller stores or deletes the schema.
pub(crate) async fn disable(bucket: &Bucket, table: &mut Table) -> Result<()> {
    let Some((topic, latest)) = table
        .stream
        .as_mut()
        .and_then(|latest| Some((latest.topic.take()?, latest)))
    else {
        return Ok(());
    };
    let table = table.name.clone();
    let label = latest.label.clone();
    let id = StreamId { table, label };
    bucket.tx.close_topic(Topic(topic)).await?;
    // A damaged description must not keep a table from being deleted.
    if let Ok(KeptStream { stream, .. }) = Stream::find(bucket, &id).await {
        let ended = Some(bucket.tx.last_revision());
        let ended_ms = Some(bucket.tx.context().wall_ms);
        Stream {
            ended,
            ended_ms,
            ..stream
        }
        .store(bucket);
    }
    let ended = names::at(
        names::SYSTEM,
        names::ENDED_STREAMS,
        HashPrefix::default(),
        &topic.to_be_bytes(),
    );
    bucket.tx.put(ended, id.name());
    forget_old(bucket).await
}

async fn forget_old(bucket: &Bucket) -> Result<()> {
    let Bounds { start, end } = names::bounds(&names::space(names::SYSTEM, names::ENDED_STREAMS));
    let mut ended = Walk::new(start, end, FORGOTTEN_AT_ONCE);
    for _ in 0..FORGOTTEN_AT_ONCE {
        let Some((name, stream)) = ended.next(&bucket.tx).await else {
            break;
        };
        let topic = names::rest(&name).try_into().map_or(0, u64::from_be_bytes);
        if !torc_txn::names::is_name(&stream) || !stream.starts_with(&names::space(names::SYSTEM, names::STREAMS)) {
            continue;
        }
        let is_kept = match bucket.tx.get(&stream).await {
            Some(record) => Stream::if_kept(bucket, &record).await.is_ok_and(|kept| kept.is_some()),
            None => false,
        };
        if !is_kept && bucket.tx.topic(Topic(topic)).await?.is_none() {
            bucket.tx.delete(stream);
            bucket.tx.delete(name);
        }
    }
    Ok(())
}

/// Formats a time as a stream label, such as `2026-11-23T16:00:00.000`.
fn label(ms: u64) -> String {
    let at = time::UtcDateTime::from_unix_timestamp((ms / 1_000) as i64).unwrap_or(time::UtcDateTime::UNIX_EPOCH);
    let year = at.year();
    let month = u8::from(at.month());
    let day = at.day();
    let (hour, minute, second) = at.as_hms();
    format!(
        "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}",
        ms % 1_000
    )
}
