//! What a table has beside its schema: tags, and settings that are only stored and shown. They have a record of their
//! own, so that operations on items never read them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::protocol::caller::Caller;
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::protocol::json::Json;
use crate::storage::bucket::Bucket;
use crate::storage::names;
use crate::storage::schema::Table;
use crate::tables::messages;
use crate::tables::policy::Policy;
use crate::tables::recovery::Recovery;
use crate::tables::tags::Tags;
use crate::tables::throughput::{Billing, Throughput};
use crate::validation::arn;

/// Enough for the longest tags and policy, however JSON escapes them.
pub(super) const RECORD_BYTES_MAX: usize = 256 << 10;

/// A table's settings. They are stored as JSON, so that later releases can add fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Settings {
    /// The region of the request that created the table.
    pub region: String,
    pub id: String,
    pub created_ms: u64,
    pub billing: Billing,
    /// When the table last switched to on-demand billing.
    pub on_demand_since_ms: Option<u64>,
    pub throughput: Throughput,
    /// The throughput of each global index, by its name.
    pub index_throughputs: BTreeMap<String, Throughput>,
    pub class: Option<String>,
    pub class_changed_ms: Option<u64>,
    pub tags: Tags,
    /// The ARN of the KMS key, if encryption was asked for.
    pub encryption_key: Option<String>,
    pub recovery: Option<Recovery>,
    pub policy: Option<Policy>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<Restored>,
}

/// Where a table comes from that DynamoDB's API has restored.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Restored {
    pub table_arn: String,
    pub backup_arn: Option<String>,
    /// The moment whose items the table got.
    pub at_ms: u64,
}

impl Settings {
    /// The settings without tags and policy, which may be long.
    pub(super) fn without_attachments(self) -> Self {
        Self {
            tags: Tags::default(),
            policy: None,
            ..self
        }
    }

    pub(super) async fn read(bucket: &Bucket, table: &Table) -> Result<Self> {
        let record = bucket.tx.get(&names::settings(table.number)).await;
        serde_json::from_slice(&record.ok_or_else(damaged)?).map_err(|_| damaged())
    }

    pub(super) fn write(&self, bucket: &Bucket, table: &Table) -> Result<()> {
        let record = serde_json::to_vec(self).expect("the keys of its maps are text");
        if record.len() > RECORD_BYTES_MAX {
            return Err(messages::malformed());
        }
        bucket.tx.put(names::settings(table.number), record.into());
        Ok(())
    }
}

/// The region in which a table was created; `None` if there is no such table.
pub(crate) async fn region_of(bucket: &Bucket, name: &str) -> Result<Option<String>> {
    let Some(table) = bucket.find(name).await? else {
        return Ok(None);
    };
    Ok(Some(Settings::read(bucket, &table).await?.region))
}

/// The options that CreateTable and UpdateTable share. `None` leaves a setting as it is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Options {
    pub class: Option<String>,
    /// Deletion protection, which is stored in the schema and not in the settings.
    pub is_protected: Option<bool>,
    encryption: Option<Encryption>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Encryption {
    Off,
    /// The id, alias or ARN of a key.
    On(String),
}

impl Options {
    /// Reads the options, and refuses features that Torc does not have.
    pub(super) fn of(request: &Json<'_>, caller: &Caller<'_>) -> Result<Self> {
        refuse_missing_features(request)?;
        let encryption = request.get("SSESpecification");
        Ok(Self {
            class: request.text("TableClass").map(String::from),
            is_protected: request.bool("DeletionProtectionEnabled"),
            encryption: encryption.map(|asked| Encryption::of(asked, caller)).transpose()?,
        })
    }

    /// Reads the request of a restore.
    pub(super) fn of_overrides(request: &Json<'_>, caller: &Caller<'_>) -> Result<Self> {
        refuse_missing_features(request)?;
        let encryption = request.get("SSESpecificationOverride");
        Ok(Self {
            encryption: encryption.map(|asked| Encryption::of(asked, caller)).transpose()?,
            ..Self::default()
        })
    }

    pub(super) fn ends_encryption(&self) -> bool {
        self.encryption == Some(Encryption::Off)
    }

    pub(super) fn apply(&self, settings: &mut Settings) {
        settings.class = self.class.clone().or(settings.class.take());
        match &self.encryption {
            None => {}
            Some(Encryption::Off) => settings.encryption_key = None,
            Some(Encryption::On(key)) => settings.encryption_key = Some(key_arn(&settings.region, key)),
        }
    }
}

impl Encryption {
    fn of(asked: &Json<'_>, caller: &Caller<'_>) -> Result<Self> {
        let kind = asked.text("SSEType");
        let key = asked.text("KMSMasterKeyId");
        match asked.bool("Enabled").unwrap_or(kind.is_some() || key.is_some()) {
            false if kind.is_some() => Err(messages::type_without_encryption()),
            false if key.is_some() => Err(messages::key_without_encryption()),
            false => Ok(Self::Off),
            true if key.is_some() && kind.is_none() => Err(messages::key_without_type()),
            true if kind == Some("AES256") => Err(messages::aes_not_supported()),
            true if caller.is_lenient => Ok(Self::On(key.unwrap_or("alias/aws/dynamodb").into())),
            true => Err(messages::encryption_refused()),
        }
    }
}

fn key_arn(region: &str, key: &str) -> String {
    if key.starts_with("arn:") {
        return key.into();
    }
    let kind = if key.starts_with("alias/") { "" } else { "key/" };
    format!("arn:aws:kms:{region}:{}:{kind}{key}", arn::ACCOUNT)
}

fn refuse_missing_features(request: &Json<'_>) -> Result<()> {
    let is_asked_for = |member: &&str| match request.get(member) {
        None | Some(Json::Bool(false)) => false,
        Some(Json::List(elements)) => !elements.is_empty(),
        Some(other) => other.as_text() != Some("DISABLED"),
    };
    let of_replicas = [
        "ReplicaUpdates",
        "MultiRegionConsistency",
        "GlobalTableWitnessUpdates",
        "GlobalTableSourceArn",
        "GlobalTableSettingsReplicationMode",
        "DisassociationProtectionEnabled",
    ];
    if let Some(member) = of_replicas.into_iter().find(is_asked_for) {
        return Err(messages::replicas_refused(member));
    }
    let of_vectors = ["VectorIndexes", "VectorIndexUpdates", "VectorIndexOverride"];
    if let Some(member) = of_vectors.into_iter().find(is_asked_for) {
        return Err(messages::vectors_refused(member));
    }
    Ok(())
}
