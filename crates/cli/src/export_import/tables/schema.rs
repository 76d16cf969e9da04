//! A table's schema file, and the requests that make such a table. The file is DescribeTable's answer, joined by those
//! about tags, TTL and the other settings, by `Quota`, and by `Export`, the count and check of the items.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::{Value, json};
use torc_core::access::TABLE_PREFIX;

use super::items::whole_text;
use crate::export_import::proof::Sum;
use crate::failure::{Failure, Intent};
use crate::input::json::Bounds;
use crate::session::dynamodb::{call, exception, list, text};
use crate::session::{Session, buckets};

/// The warm throughput that a table on demand has anyway, for reads and for writes.
const WARM_ON_DEMAND: [u64; 2] = [12_000, 4_000];
/// The members of `Quota`, which are named as a bucket's settings.
const QUOTAS: [&str; 2] = ["bytes_max", "requests_max"];
pub(crate) const GLOBAL_INDEXES: &str = "GlobalSecondaryIndexes";
pub(crate) const LOCAL_INDEXES: &str = "LocalSecondaryIndexes";

/// Several times the description of a table that has all its indexes in every region.
const BOUNDS: Bounds = Bounds {
    bytes: 4 << 20,
    values: 1 << 16,
    objects: 1 << 14,
    string_bytes: 1 << 20,
};

/// The JSON of a schema file. Its member `Table`, the description of the table, is always an object.
pub(crate) struct Schema(Value);

/// The schema file of a file of items: `orders.table.json` for `orders.jsonl` and `orders.jsonl.gz`.
pub(crate) fn beside(items: &Path) -> PathBuf {
    let mut stem = items.to_owned();
    for extension in ["gz", "jsonl"] {
        if stem.extension().is_some_and(|own| own == extension) {
            stem.set_extension("");
        }
    }
    stem.as_mut_os_string().push(".table.json");
    stem
}

impl Schema {
    /// The table's schema as the cluster has it; `None` if there is no such table.
    pub(crate) fn of_table(name: &str, session: &mut Session) -> Result<Option<Self>, Failure> {
        let named = json!({ "TableName": name });
        let mut all = match call(session, Intent::Read, "DescribeTable", &named) {
            Err(failure) if exception(&failure.error) == "ResourceNotFoundException" => return Ok(None),
            answer => json!({ "Table": answer?["Table"] }),
        };
        let resource = json!({ "ResourceArn": all["Table"]["TableArn"] });
        for (operation, request, member) in [
            ("DescribeTimeToLive", &named, "TimeToLiveDescription"),
            ("DescribeContinuousBackups", &named, "ContinuousBackupsDescription"),
            ("ListTagsOfResource", &resource, "Tags"),
            ("GetResourcePolicy", &resource, "Policy"),
        ] {
            match call(session, Intent::Read, operation, request) {
                Err(failure) if exception(&failure.error) == "PolicyNotFoundException" => {}
                answer => all[member] = answer?[member].clone(),
            }
        }
        let view = session.with_retries(|session| buckets::read(&format!("{TABLE_PREFIX}{name}"), session))?;
        for (member, limit) in QUOTAS
            .into_iter()
            .zip([view.bytes_max, view.requests_max.map(u64::from)])
        {
            if let Some(limit) = limit {
                all["Quota"][member] = limit.into();
            }
        }
        Ok(Some(Self(all)))
    }

    /// A schema file, or what `aws dynamodb describe-table` prints, with or without the wrapper.
    pub(crate) fn read(path: &Path) -> Result<Self, Failure> {
        let bad = |why: &str| {
            let text = format!(
                "{}: {why}; `aws dynamodb describe-table --output json` and `torc export` write such files",
                path.display()
            );
            Failure::local("bad_request", text)
        };
        let parsed = serde_json::from_str::<Value>(&whole_text(path, &BOUNDS)?);
        let mut all = parsed.map_err(|error| bad(&format!("it is not one JSON document ({error})")))?;
        let table = [&all["Table"], &all["TableDescription"], &all]
            .into_iter()
            .find(|table| table["KeySchema"].is_array())
            .cloned();
        all["Table"] = table.ok_or_else(|| bad("it describes no table, for it has no `KeySchema`"))?;
        Option::<Sum>::deserialize(&all["Export"]).map_err(|error| bad(&format!("`Export` is damaged ({error})")))?;
        let is_limit = |(member, limit): (&String, &Value)| QUOTAS.contains(&member.as_str()) && limit.is_u64();
        if !all["Quota"].is_null() && !all["Quota"].as_object().is_some_and(|quota| quota.iter().all(is_limit)) {
            return Err(bad(
                "`Quota` can have the numbers `bytes_max` and `requests_max`, and nothing else",
            ));
        }
        Ok(Self(all))
    }

    pub(crate) fn into_file(mut self, items: Sum) -> String {
        self.0["Export"] = json!(items);
        format!("{:#}\n", self.0)
    }

    /// The count and hash of the exported items; `None` unless `torc export` wrote this file.
    pub(crate) fn sum(&self) -> Option<Sum> {
        Sum::deserialize(&self.0["Export"]).ok()
    }

    /// The table's quotas, as the settings of a bucket.
    pub(crate) fn quota(&self) -> Option<&Value> {
        Some(&self.0["Quota"]).filter(|quota| quota.as_object().is_some_and(|limits| !limits.is_empty()))
    }

    pub(crate) fn member(&self, name: &str) -> &Value {
        &self.0["Table"][name]
    }

    /// The name and type of the partition key, and then of the sort key.
    pub(crate) fn keys(&self) -> Vec<(&str, &str)> {
        let definitions = list(self.member("AttributeDefinitions"));
        let names = list(self.member("KeySchema")).iter().map(|key| &key["AttributeName"]);
        let typed = names.map(|name| {
            let definition = definitions.iter().find(|known| known["AttributeName"] == *name);
            (text(name), definition.map_or("", |known| text(&known["AttributeType"])))
        });
        typed.collect()
    }

    pub(crate) fn ttl(&self) -> Option<&str> {
        let ttl = &self.0["TimeToLiveDescription"];
        let is_on = ["ENABLED", "ENABLING"].contains(&text(&ttl["TimeToLiveStatus"]));
        if is_on { ttl["AttributeName"].as_str() } else { None }
    }

    /// True if the schema describes the table's TTL. A plain DescribeTable answer does not.
    pub(crate) fn knows_ttl(&self) -> bool {
        self.0["TimeToLiveDescription"].is_object()
    }

    /// The indexes of one kind, as a request has them.
    pub(crate) fn indexes(&self, kind: &str) -> Vec<Value> {
        let lasting = list(self.member(kind))
            .iter()
            .filter(|index| index["IndexStatus"] != "DELETING");
        let new = lasting.map(|index| {
            let mut new = json!({
                "IndexName": index["IndexName"],
                "KeySchema": index["KeySchema"],
                "Projection": index["Projection"],
            });
            if kind == GLOBAL_INDEXES {
                self.copy_throughputs(index, &mut new);
            }
            new
        });
        new.collect()
    }

    pub(crate) fn has_index(&self, name: &Value) -> bool {
        let mut all = [GLOBAL_INDEXES, LOCAL_INDEXES]
            .into_iter()
            .flat_map(|kind| list(self.member(kind)));
        all.any(|index| index["IndexName"] == *name)
    }

    /// The request of CreateTable.
    pub(crate) fn creation(&self, name: &str) -> Value {
        let table = &self.0["Table"];
        let is_own = |tag: &&Value| !text(&tag["Key"]).starts_with("aws:");
        let tags = Vec::from_iter(list(&self.0["Tags"]).iter().filter(is_own).cloned());
        let global = self.indexes(GLOBAL_INDEXES);
        let local = self.indexes(LOCAL_INDEXES);
        let mut request = json!({
            "TableName": name,
            "KeySchema": table["KeySchema"],
            "AttributeDefinitions": self.definitions(&Vec::from_iter(global.iter().chain(&local).chain([table]))),
            "BillingMode": if self.is_provisioned() { "PROVISIONED" } else { "PAY_PER_REQUEST" },
        });
        self.copy_throughputs(table, &mut request);
        for (member, elements) in [(GLOBAL_INDEXES, global), (LOCAL_INDEXES, local), ("Tags", tags)] {
            if !elements.is_empty() {
                request[member] = elements.into();
            }
        }
        for (member, value) in [
            ("TableClass", &table["TableClass"]),
            ("TableClass", &table["TableClassSummary"]["TableClass"]),
            ("DeletionProtectionEnabled", &table["DeletionProtectionEnabled"]),
            ("StreamSpecification", &table["StreamSpecification"]),
        ] {
            if !value.is_null() {
                request[member] = value.clone();
            }
        }
        request
    }

    /// The definitions of the attributes that these tables or indexes have as keys. A request may define no others.
    fn definitions(&self, owners: &[&Value]) -> Vec<Value> {
        let is_used = |definition: &&Value| {
            let mut keys = owners.iter().flat_map(|owner| list(&owner["KeySchema"]));
            keys.any(|key| key["AttributeName"] == definition["AttributeName"])
        };
        let all = list(self.member("AttributeDefinitions"));
        all.iter().filter(is_used).cloned().collect()
    }

    /// The settings that have no effect in Torc, and that a node stores only with `dynamodb.lenient`: what each is
    /// called, its operation and its request.
    pub(crate) fn lenient_settings(&self, name: &str) -> Vec<(&'static str, &'static str, Value)> {
        let mut all = Vec::new();
        if let Some(key) = self.member("SSEDescription")["KMSMasterKeyArn"].as_str() {
            let asked = json!({ "Enabled": true, "SSEType": "KMS", "KMSMasterKeyId": key });
            all.push((
                "encryption",
                "UpdateTable",
                json!({ "TableName": name, "SSESpecification": asked }),
            ));
        }
        let recovery = &self.0["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
        if recovery["PointInTimeRecoveryStatus"] == "ENABLED" {
            let days = &recovery["RecoveryPeriodInDays"];
            let asked = json!({ "PointInTimeRecoveryEnabled": true, "RecoveryPeriodInDays": days });
            let request = json!({ "TableName": name, "PointInTimeRecoverySpecification": asked });
            all.push(("point-in-time recovery", "UpdateContinuousBackups", request));
        }
        if let Some(policy) = self.0["Policy"].as_str() {
            let arn = format!("arn:aws:dynamodb:us-east-1:000000000000:table/{name}");
            all.push((
                "resource policy",
                "PutResourcePolicy",
                json!({ "ResourceArn": arn, "Policy": policy }),
            ));
        }
        all
    }

    /// What the table had at AWS, and can't have here.
    pub(crate) fn missing_features(&self) -> impl Iterator<Item = &'static str> {
        let features = [
            ("replicas", !list(self.member("Replicas")).is_empty()),
            ("vector indexes", !list(self.member("VectorIndexes")).is_empty()),
        ];
        features
            .into_iter()
            .filter(|feature| feature.1)
            .map(|feature| feature.0)
    }

    /// A table on demand is described with 0 units.
    fn is_provisioned(&self) -> bool {
        self.member("BillingModeSummary")["BillingMode"] != "PAY_PER_REQUEST"
            && self.member("ProvisionedThroughput")["ReadCapacityUnits"].as_u64() > Some(0)
    }

    /// Copies the throughput settings of a described table or index into its request. A description also has values
    /// that a request may not, and those are left out: dates, -1 for no maximum, a warm throughput that lags.
    fn copy_throughputs(&self, described: &Value, request: &mut Value) {
        for (side, mut floor) in ["Read", "Write"].into_iter().zip(WARM_ON_DEMAND) {
            let mut copy = |group: &str, member: String, above: u64| {
                let units = described[group][&member].as_u64().filter(|units| *units > above)?;
                request[group][&member] = units.into();
                Some(units)
            };
            if self.is_provisioned() {
                floor = copy("ProvisionedThroughput", format!("{side}CapacityUnits"), 0).unwrap_or(0);
            } else {
                copy("OnDemandThroughput", format!("Max{side}RequestUnits"), 0);
            }
            copy("WarmThroughput", format!("{side}UnitsPerSecond"), floor);
        }
    }
}
