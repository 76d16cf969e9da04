//! The stored description of a stream. It outlasts its table for as long as the stream's records do.
//!
//! ```text
//! pool | 'S' | place 0 | table's name | 0 | label            the stream, as JSON
//! pool | 'Z' | place 0 | topic (8)                           the name of that record, once the stream has ended
//! ```

use serde::{Deserialize, Serialize};
use torc_txn::Name;
use torc_txn::feed::{TOPIC_KEPT_MS, Topic};

use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::protocol::table_names::is_table_name;
use crate::storage::bucket::Pool;
use crate::storage::names::{self, Place};
use crate::storage::schema::{Keys, View};
use crate::streams::messages;
use crate::validation::arn;

/// It is stored as JSON, so that later releases can add fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Stream {
    pub id: StreamId,
    pub region: String,
    pub keys: Keys,
    pub view: View,
    /// The revision at which it began.
    pub topic: u64,
    pub created_ms: u64,
    /// The revision at which it ended.
    pub ended: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_ms: Option<u64>,
}

/// What counts of a stream's ARN.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StreamId {
    pub table: String,
    pub label: String,
}

impl StreamId {
    pub(super) fn of(text: &str) -> Result<Self> {
        let parts = arn::resource(text).and_then(|resource| resource.strip_prefix("table/")?.split_once("/stream/"));
        let parts = parts.filter(|(table, label)| is_table_name(table) && label.len() <= 64);
        let (table, label) = parts.ok_or_else(messages::bad_arn)?;
        let (table, label) = (table.into(), label.into());
        Ok(Self { table, label })
    }

    pub(super) fn name(&self) -> Name {
        let rest = [self.table.as_bytes(), &[0], self.label.as_bytes()].concat();
        // A faulty peer may send any text.
        names::at(
            names::POOL,
            names::STREAMS,
            Place::default(),
            &rest[..rest.len().min(512)],
        )
    }

    pub(super) fn need(&self, access: Access) -> Vec<Need> {
        let table = self.table.clone();
        vec![Need { access, table }]
    }
}

impl Stream {
    /// With the revision up to which its records are gone.
    pub(super) async fn find(pool: &Pool, id: &StreamId) -> Result<(Self, u64)> {
        let found = match pool.tx.get(&id.name()).await {
            Some(record) => Self::if_kept(pool, &record).await?,
            None => None,
        };
        found.ok_or_else(|| messages::no_stream(&id.table, &id.label))
    }

    pub(super) async fn if_kept(pool: &Pool, record: &[u8]) -> Result<Option<(Self, u64)>> {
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

    pub(super) fn store(&self, pool: &Pool) {
        let record = serde_json::to_vec(self).expect("it has no maps");
        pool.tx.put(self.id.name(), record.into());
    }

    pub(super) fn arn(&self) -> String {
        format!(
            "{}/stream/{}",
            arn::of_table(&self.region, &self.id.table),
            self.id.label
        )
    }
}
