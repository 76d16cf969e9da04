//! The stored description of a stream. It outlasts its table for as long as the stream's records do.
//!
//! ```text
//! SYSTEM | 'S' | prefix 0 | table's name | 0 | label            the stream, as JSON
//! SYSTEM | 'Z' | prefix 0 | topic (8)                           the name of that record, once the stream has ended
//! ```

use serde::{Deserialize, Serialize};
use serde_json::Value;
use torc_txn::Name;
use torc_txn::feed::Topic;

use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::protocol::table_names::is_table_name;
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, HashPrefix};
use crate::storage::schema::{Keys, StreamView};
use crate::streams::messages;
use crate::validation::arn;

/// A stream's description. It is stored as JSON, so that later releases can add fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Stream {
    pub id: StreamId,
    pub region: String,
    pub keys: Keys,
    pub view: StreamView,
    /// The stream's topic in the change feed, which is the revision at which the stream began.
    pub topic: u64,
    pub created_ms: u64,
    /// The revision at which the stream was disabled.
    pub ended: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_ms: Option<u64>,
    /// The stream's tags and resource policy, in the form that `tables` gives them.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub settings: Value,
}

/// A stream that can still be read.
pub(super) struct KeptStream {
    pub stream: Stream,
    /// Its records up to this revision have been trimmed.
    pub floor: u64,
}

/// The parts of a stream's ARN that identify it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StreamId {
    pub table: String,
    pub label: String,
}

impl StreamId {
    pub(crate) fn of(text: &str) -> Result<Self> {
        let parts = arn::resource(text).and_then(|resource| resource.strip_prefix("table/")?.split_once("/stream/"));
        let parts = parts.filter(|(table, label)| is_table_name(table) && label.len() <= 64);
        let (table, label) = parts.ok_or_else(messages::bad_arn)?;
        let table = table.into();
        let label = label.into();
        Ok(Self { table, label })
    }

    pub(super) fn name(&self) -> Name {
        let rest = [self.table.as_bytes(), &[0], self.label.as_bytes()].concat();
        // The name is cut to a valid length, since a faulty peer may send any text.
        names::at(
            names::SYSTEM,
            names::STREAMS,
            HashPrefix::default(),
            &rest[..rest.len().min(512)],
        )
    }

    pub(super) fn need(&self, access: Access) -> Vec<Need> {
        let table = self.table.clone();
        vec![Need { access, table }]
    }

    /// The region in the stream's own ARN.
    pub(crate) async fn region(&self, bucket: &Bucket) -> Result<String> {
        Ok(Stream::find(bucket, self).await?.stream.region)
    }

    /// The stream's tags and resource policy; null if none were ever set.
    pub(crate) async fn settings(&self, bucket: &Bucket) -> Result<Value> {
        Ok(Stream::find(bucket, self).await?.stream.settings)
    }

    pub(crate) async fn store_settings(&self, bucket: &Bucket, settings: Value) -> Result<()> {
        let KeptStream { stream, .. } = Stream::find(bucket, self).await?;
        Stream { settings, ..stream }.store(bucket);
        Ok(())
    }
}

impl Stream {
    /// Reads a stream's description. Fails if there is none, or if the stream has ended and is no longer kept.
    pub(super) async fn find(bucket: &Bucket, id: &StreamId) -> Result<KeptStream> {
        let found = match bucket.tx.get(&id.name()).await {
            Some(record) => Self::if_kept(bucket, &record).await?,
            None => None,
        };
        found.ok_or_else(|| messages::no_stream(&id.table, &id.label))
    }

    pub(super) async fn if_kept(bucket: &Bucket, record: &[u8]) -> Result<Option<KeptStream>> {
        let stream: Self = serde_json::from_slice(record).map_err(|_| damaged())?;
        let topic = bucket.tx.topic(Topic(stream.topic)).await?;
        // A group opens the topic only with its first record, so in a split bucket the stream may have records in other
        // groups alone.
        let is_young = |ended_ms: u64| bucket.tx.may_keep_record_of(ended_ms);
        let may_be_elsewhere =
            bucket.tx.is_split() && (stream.ended.is_none() || stream.ended_ms.is_some_and(is_young));
        let floor = topic
            .map(|topic| topic.floor)
            .or(may_be_elsewhere.then_some(stream.topic));
        Ok(floor.map(|floor| KeptStream { stream, floor }))
    }

    pub(super) fn store(&self, bucket: &Bucket) {
        let record = serde_json::to_vec(self).expect("the keys of its maps are text");
        bucket.tx.put(self.id.name(), record.into());
    }

    pub(super) fn arn(&self) -> String {
        format!(
            "{}/stream/{}",
            arn::of_table(&self.region, &self.id.table),
            self.id.label
        )
    }
}
