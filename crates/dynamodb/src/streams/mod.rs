//! DynamoDB Streams. A stream is a topic of the pool's change feed, to which each write of an item appends a record.
//! Each group has a shard of it. Its description outlasts its table for as long as its records do.
//!
//! ```text
//! pool | 'S' | place 0 | table's name | 0 | label            the stream, as JSON
//! pool | 'Z' | place 0 | topic (8)                           the name of that record, once the stream has ended
//! ```

mod describe;
mod iterator;
mod messages;
mod read;
mod record;
mod shards;

pub(crate) use record::{Cause, append};

use serde::{Deserialize, Serialize};
use torc_txn::feed::{TOPIC_KEPT_MS, Topic};
use torc_txn::{Name, Walk};

use crate::dispatch::job::{self, tasks};
use crate::dispatch::operations::{Compile, Compiled};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Pool;
use crate::storage::names::{self, Place};
use crate::storage::schema::{Keys, Table};
use crate::streams::messages;
use crate::validation::arn;

pub(crate) const OPERATIONS: &[(&str, Compile)] = &[
    ("ListStreams", describe::list),
    ("DescribeStream", describe::compile),
    ("GetShardIterator", read::iterator),
    ("GetRecords", read::records),
];

/// So many ended streams are looked at whenever another one ends.
const FORGOTTEN_AT_ONCE: u32 = 8;

tasks! {
    Request {
        List(describe::ListStreams),
        Describe(describe::DescribeStream),
        Iterator(read::GetShardIterator),
        Records(read::GetRecords),
    }
}

impl Request {
    fn compiled(self) -> Result<Compiled> {
        Ok(Compiled::Request(job::Request::Streams(self)))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum View {
    KeysOnly,
    NewImage,
    OldImage,
    NewAndOldImages,
}

/// What a table's schema has of its last stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Latest {
    pub label: String,
    pub view: View,
    /// `None` once it is disabled.
    pub topic: Option<u64>,
}

/// It is stored as JSON, so that later releases can add fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Stream {
    id: StreamId,
    region: String,
    keys: Keys,
    view: View,
    /// The revision at which it began.
    topic: u64,
    created_ms: u64,
    /// The revision at which it ended.
    ended: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ended_ms: Option<u64>,
}

/// What counts of a stream's ARN.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StreamId {
    table: String,
    label: String,
}

impl View {
    const ALL: [Self; 4] = [Self::KeysOnly, Self::NewImage, Self::OldImage, Self::NewAndOldImages];

    /// The view of the stream that a request enables.
    pub(crate) fn of(request: &Json<'_>) -> Result<Option<Self>> {
        let asked = request.get("StreamSpecification");
        let Some(asked) = asked.filter(|asked| asked.bool("StreamEnabled") == Some(true)) else {
            return Ok(None);
        };
        let mut all = Self::ALL.into_iter();
        let view = all.find(|view| asked.text("StreamViewType") == Some(view.name()));
        view.map(Some).ok_or_else(messages::no_view)
    }

    fn name(self) -> &'static str {
        match self {
            Self::KeysOnly => "KEYS_ONLY",
            Self::NewImage => "NEW_IMAGE",
            Self::OldImage => "OLD_IMAGE",
            Self::NewAndOldImages => "NEW_AND_OLD_IMAGES",
        }
    }
}

impl Latest {
    /// Its members in a `TableDescription`.
    pub(crate) fn describe(&self, table_arn: &str) -> Reply {
        let enabled = (Reply::new().with("StreamEnabled", true)).with("StreamViewType", self.view.name());
        Reply::new()
            .with_some("StreamSpecification", self.topic.map(|_| enabled))
            .with("LatestStreamLabel", &self.label)
            .with("LatestStreamArn", format!("{table_arn}/stream/{}", self.label))
    }
}

impl StreamId {
    fn of(text: &str) -> Result<Self> {
        let parts = arn::resource(text).and_then(|resource| resource.strip_prefix("table/")?.split_once("/stream/"));
        let parts = parts.filter(|(table, label)| arn::is_name(table) && label.len() <= 64);
        let (table, label) = parts.ok_or_else(messages::bad_arn)?;
        let (table, label) = (table.into(), label.into());
        Ok(Self { table, label })
    }

    fn name(&self) -> Name {
        let rest = [self.table.as_bytes(), &[0], self.label.as_bytes()].concat();
        // A faulty peer may send any text.
        names::at(
            names::POOL,
            names::STREAMS,
            Place::default(),
            &rest[..rest.len().min(512)],
        )
    }

    fn need(&self, access: Access) -> Vec<Need> {
        let table = self.table.clone();
        vec![Need { access, table }]
    }
}

impl Stream {
    /// With the revision up to which its records are gone.
    async fn find(pool: &Pool, id: &StreamId) -> Result<(Self, u64)> {
        let found = match pool.tx.get(&id.name()).await {
            Some(record) => Self::if_kept(pool, &record).await?,
            None => None,
        };
        found.ok_or_else(|| messages::no_stream(&id.table, &id.label))
    }

    async fn if_kept(pool: &Pool, record: &[u8]) -> Result<Option<(Self, u64)>> {
        let stream: Self = serde_json::from_slice(record).map_err(|_| damaged())?;
        let topic = pool.tx.topic(Topic(stream.topic)).await?;
        // A group opens the topic with its first record.
        let is_young = |ended_ms: u64| pool.tx.moment().wall_ms < ended_ms.saturating_add(TOPIC_KEPT_MS);
        let may_be_elsewhere = pool.tx.is_split() && (stream.ended.is_none() || stream.ended_ms.is_some_and(is_young));
        let floor = topic
            .map(|topic| topic.floor)
            .or(may_be_elsewhere.then_some(stream.topic));
        Ok(floor.map(|floor| (stream, floor)))
    }

    fn store(&self, pool: &Pool) {
        let record = serde_json::to_vec(self).expect("it has no maps");
        pool.tx.put(self.id.name(), record.into());
    }

    fn arn(&self) -> String {
        format!(
            "{}/stream/{}",
            arn::of_table(&self.region, &self.id.table),
            self.id.label
        )
    }
}

/// Gives a table a new stream. The caller stores the schema.
pub(crate) async fn enable(pool: &Pool, table: &mut Table, view: View, region: &str) -> Result<()> {
    if table.stream_topic().is_some() {
        return Err(messages::already_enabled(&table.name));
    } else if pool.tx.moment().lacks_feed {
        return Err(messages::not_upgraded());
    }
    let id_at = |ms: u64| StreamId {
        table: table.name.clone(),
        label: label(ms),
    };
    let mut created_ms = pool.tx.moment().wall_ms;
    while pool.tx.get(&id_at(created_ms).name()).await.is_some() {
        created_ms += 1;
    }
    let stream = Stream {
        id: id_at(created_ms),
        region: region.into(),
        keys: table.keys.clone(),
        view,
        topic: pool.tx.new_topic().await?.0,
        created_ms,
        ended: None,
        ended_ms: None,
    };
    stream.store(pool);
    let (label, topic) = (stream.id.label, Some(stream.topic));
    table.stream = Some(Latest { label, view, topic });
    Ok(())
}

/// Ends the table's stream, if it has one. The caller stores or deletes the schema.
pub(crate) async fn disable(pool: &Pool, table: &mut Table) -> Result<()> {
    let Some((topic, latest)) = table
        .stream
        .as_mut()
        .and_then(|latest| Some((latest.topic.take()?, latest)))
    else {
        return Ok(());
    };
    let (table, label) = (table.name.clone(), latest.label.clone());
    let id = StreamId { table, label };
    pool.tx.close_topic(Topic(topic)).await?;
    // A damaged description must not keep a table from being deleted.
    if let Ok((stream, _)) = Stream::find(pool, &id).await {
        let (ended, ended_ms) = (Some(pool.tx.last_revision()), Some(pool.tx.moment().wall_ms));
        Stream {
            ended,
            ended_ms,
            ..stream
        }
        .store(pool);
    }
    let ended = names::at(
        names::POOL,
        names::ENDED_STREAMS,
        Place::default(),
        &topic.to_be_bytes(),
    );
    pool.tx.put(ended, id.name());
    forget_old(pool).await
}

async fn forget_old(pool: &Pool) -> Result<()> {
    let (start, end) = names::bounds(&names::space(names::POOL, names::ENDED_STREAMS));
    let mut ended = Walk::new(start, end, FORGOTTEN_AT_ONCE);
    for _ in 0..FORGOTTEN_AT_ONCE {
        let Some((name, stream)) = ended.next(&pool.tx).await else {
            break;
        };
        let topic = names::rest(&name).try_into().map_or(0, u64::from_be_bytes);
        if !torc_txn::names::is_name(&stream) || !stream.starts_with(&names::space(names::POOL, names::STREAMS)) {
            continue;
        }
        let is_kept = match pool.tx.get(&stream).await {
            Some(record) => Stream::if_kept(pool, &record).await.is_ok_and(|kept| kept.is_some()),
            None => false,
        };
        if !is_kept && pool.tx.topic(Topic(topic)).await?.is_none() {
            pool.tx.delete(stream);
            pool.tx.delete(name);
        }
    }
    Ok(())
}

/// `2026-11-23T16:00:00.000`.
fn label(ms: u64) -> String {
    let at = time::UtcDateTime::from_unix_timestamp((ms / 1_000) as i64).unwrap_or(time::UtcDateTime::UNIX_EPOCH);
    let (year, month, day) = (at.year(), u8::from(at.month()), at.day());
    let (hour, minute, second) = at.as_hms();
    format!(
        "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}",
        ms % 1_000
    )
}
