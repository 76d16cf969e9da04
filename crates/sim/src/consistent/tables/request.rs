//! The clients' requests and their answers, as values and as DynamoDB's JSON.
//!
//! All attributes are numbers. A table has the keys `p` and `s`, a local index on `p` and `v`, and at times a global
//! one on `g` and `v`. Each `v` is written once, so no two entries of an index tie. Every update adds 1 to `n`.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use torc_dynamodb::Response;

pub(super) const TABLES: [&str; 2] = ["one", "two"];

pub(super) type Item = BTreeMap<String, i64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Key {
    pub table: &'static str,
    pub p: i64,
    pub s: i64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    Put {
        v: i64,
        g: Option<i64>,
    },
    /// Sets an attribute, or removes it.
    Update(&'static str, Option<i64>),
    Delete,
    Check,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Condition {
    Exists,
    IsAbsent,
    /// The item's `g` has this value.
    InGroup(i64),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub key: Key,
    pub action: Action,
    pub condition: Option<Condition>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Index {
    /// The table itself.
    Primary,
    Local,
    Global,
}

#[derive(Clone, Debug)]
pub(super) struct Source {
    pub table: &'static str,
    pub index: Index,
    pub is_consistent: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Query {
    pub source: Source,
    pub partition: i64,
    pub is_forwards: bool,
    pub limit: usize,
    pub after: Option<Item>,
}

#[derive(Clone, Debug)]
pub(super) enum Request {
    Write(Write),
    /// Puts into one table.
    Batch(Vec<Write>),
    Transact {
        writes: Vec<Write>,
        token: Option<usize>,
    },
    Get {
        key: Key,
        is_consistent: bool,
    },
    TransactGet(Vec<Key>),
    Query(Query),
    Scan(Source),
    Create {
        table: &'static str,
        has_index: bool,
    },
    Drop(&'static str),
    AddIndex(&'static str),
    DropIndex(&'static str),
}

/// What the checkers compare of a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Answer {
    /// The type of the error, and for a transaction the code of each action. Empty after a success.
    pub error: Vec<String>,
    /// The items. Where their position matters, an absent item is an empty one.
    pub items: Vec<Item>,
    pub last_key: Option<Item>,
}

impl Key {
    pub(super) fn item(self) -> Item {
        Item::from([("p".into(), self.p), ("s".into(), self.s)])
    }

    pub(super) fn with(self, v: i64, g: Option<i64>) -> Item {
        let mut item = self.item();
        item.insert("v".into(), v);
        item.extend(g.map(|g| ("g".into(), g)));
        item
    }

    fn json(self) -> Value {
        json!({"TableName": self.table, "Key": to_json(&self.item())})
    }
}

impl Index {
    pub(super) const ALL: [Self; 3] = [Self::Primary, Self::Local, Self::Global];

    /// Its partition key and its sort key.
    pub(super) fn keys(self) -> [&'static str; 2] {
        match self {
            Self::Primary => ["p", "s"],
            Self::Local => ["p", "v"],
            Self::Global => ["g", "v"],
        }
    }

    fn name(self) -> Option<&'static str> {
        match self {
            Self::Primary => None,
            Self::Local => Some("local"),
            Self::Global => Some("global"),
        }
    }

    fn key_schema(self) -> Value {
        let [partition, sort] = self.keys();
        json!([{"AttributeName": partition, "KeyType": "HASH"}, {"AttributeName": sort, "KeyType": "RANGE"}])
    }

    fn definition(self) -> Value {
        json!({"IndexName": self.name(), "KeySchema": self.key_schema(), "Projection": {"ProjectionType": "ALL"}})
    }
}

impl Source {
    fn json(&self) -> Value {
        json!({"TableName": self.table, "IndexName": self.index.name(), "ConsistentRead": self.is_consistent})
    }
}

impl Write {
    /// The write as JSON, with the name that its action has in a transaction.
    fn json(self) -> (&'static str, Value) {
        let mut json = self.key.json();
        let mut values = Item::new();
        let verb = match self.action {
            Action::Put { v, g } => {
                json = json!({"TableName": self.key.table, "Item": to_json(&self.key.with(v, g))});
                "Put"
            }
            Action::Update(name, value) => {
                let change = value.map_or(format!("REMOVE {name}"), |_| format!("SET {name} = :new"));
                json["UpdateExpression"] = format!("{change} ADD n :one").into();
                values.extend(value.map(|value| (":new".into(), value)));
                values.insert(":one".into(), 1);
                "Update"
            }
            Action::Delete => "Delete",
            Action::Check => "ConditionCheck",
        };
        if let Some(condition) = self.condition {
            json["ConditionExpression"] = Value::from(match condition {
                Condition::Exists => "attribute_exists(p)",
                Condition::IsAbsent => "attribute_not_exists(p)",
                Condition::InGroup(group) => {
                    values.insert(":group".into(), group);
                    "g = :group"
                }
            });
        }
        if !values.is_empty() {
            json["ExpressionAttributeValues"] = to_json(&values);
        }
        (verb, json)
    }
}

impl Request {
    pub(super) fn is_read(&self) -> bool {
        match self {
            Self::Get { .. } | Self::TransactGet(_) | Self::Query(_) | Self::Scan(_) => true,
            Self::Transact { writes, .. } => writes.iter().all(|write| matches!(write.action, Action::Check)),
            _ => false,
        }
    }

    pub(super) fn has_token(&self) -> bool {
        matches!(self, Self::Transact { token: Some(_), .. })
    }

    /// What a Query or a Scan reads.
    pub(super) fn source(&self) -> Option<&Source> {
        match self {
            Self::Query(Query { source, .. }) | Self::Scan(source) => Some(source),
            _ => None,
        }
    }

    /// True if the client has agreed to an answer that is not the latest.
    pub(super) fn allows_stale(&self) -> bool {
        matches!(
            self,
            Self::Get {
                is_consistent: false,
                ..
            }
        ) || self.source().is_some_and(|source| !source.is_consistent)
    }

    /// The operation and its body.
    pub(super) fn json(&self) -> (String, Value) {
        let (operation, body) = match self {
            Self::Write(write) => {
                let (verb, mut json) = write.json();
                json["ReturnValues"] = "ALL_OLD".into();
                return (format!("{verb}Item"), json);
            }
            Self::Batch(writes) => {
                let put = |write: &Write| json!({"PutRequest": {"Item": write.json().1["Item"]}});
                let puts = Vec::from_iter(writes.iter().map(put));
                ("BatchWriteItem", json!({"RequestItems": {writes[0].key.table: puts}}))
            }
            Self::Transact { writes, token } => {
                let actions = writes
                    .iter()
                    .map(|write| write.json())
                    .map(|(verb, json)| json!({verb: json}));
                let token = token.map(|token| token.to_string());
                let body = json!({"TransactItems": Vec::from_iter(actions), "ClientRequestToken": token});
                ("TransactWriteItems", body)
            }
            Self::Get { key, is_consistent } => {
                let mut json = key.json();
                json["ConsistentRead"] = (*is_consistent).into();
                ("GetItem", json)
            }
            Self::TransactGet(keys) => {
                let gets = Vec::from_iter(keys.iter().map(|key| json!({"Get": key.json()})));
                ("TransactGetItems", json!({"TransactItems": gets}))
            }
            Self::Query(query) => {
                let mut json = query.source.json();
                json["KeyConditionExpression"] = format!("{} = :is", query.source.index.keys()[0]).into();
                json["ExpressionAttributeValues"] = to_json(&Item::from([(":is".into(), query.partition)]));
                json["ScanIndexForward"] = query.is_forwards.into();
                json["Limit"] = query.limit.into();
                json["ExclusiveStartKey"] = query.after.as_ref().map(to_json).into();
                ("Query", json)
            }
            Self::Scan(source) => ("Scan", source.json()),
            Self::Create { table, has_index } => {
                let body = json!({
                    "TableName": table,
                    "BillingMode": "PAY_PER_REQUEST",
                    "AttributeDefinitions": definitions(&["p", "s", "v", "g"][..3 + usize::from(*has_index)]),
                    "KeySchema": Index::Primary.key_schema(),
                    "LocalSecondaryIndexes": [Index::Local.definition()],
                    "GlobalSecondaryIndexes": has_index.then(|| [Index::Global.definition()]),
                });
                ("CreateTable", body)
            }
            Self::Drop(table) => ("DeleteTable", json!({"TableName": table})),
            Self::AddIndex(table) => {
                let body = json!({
                    "TableName": table,
                    "AttributeDefinitions": definitions(&Index::Global.keys()),
                    "GlobalSecondaryIndexUpdates": [{"Create": Index::Global.definition()}],
                });
                ("UpdateTable", body)
            }
            Self::DropIndex(table) => {
                let updates = json!([{"Delete": {"IndexName": Index::Global.name()}}]);
                (
                    "UpdateTable",
                    json!({"TableName": table, "GlobalSecondaryIndexUpdates": updates}),
                )
            }
        };
        (operation.into(), body)
    }
}

impl Answer {
    pub(super) fn of(response: &Response) -> Self {
        let body: Value = serde_json::from_slice(&response.body).expect("an answer is JSON");
        let list = |name: &str| body[name].as_array().into_iter().flatten();
        let kind = body["__type"].as_str().and_then(|name| name.rsplit('#').next());
        let codes = list("CancellationReasons").filter_map(|reason| reason["Code"].as_str());
        let single = body.get("Item").or(body.get("Attributes"));
        let items = (single.into_iter().chain(list("Items"))).chain(list("Responses").map(|one| &one["Item"]));
        Self {
            error: kind.into_iter().chain(codes).map(String::from).collect(),
            items: items.map(from_json).collect(),
            last_key: body.get("LastEvaluatedKey").map(from_json),
        }
    }

    pub(super) fn error(kind: &str) -> Self {
        let error = vec![kind.into()];
        Self {
            error,
            ..Self::default()
        }
    }

    pub(super) fn items(items: impl IntoIterator<Item = Item>) -> Self {
        let items = items.into_iter().collect();
        Self {
            items,
            ..Self::default()
        }
    }
}

fn definitions(names: &[&str]) -> Value {
    names
        .iter()
        .map(|name| json!({"AttributeName": name, "AttributeType": "N"}))
        .collect()
}

fn to_json(item: &Item) -> Value {
    item.iter()
        .map(|(name, number)| (name.clone(), json!({"N": number.to_string()})))
        .collect()
}

fn from_json(item: &Value) -> Item {
    let number = |value: &Value| value["N"].as_str()?.parse().ok();
    let attributes = item.as_object().into_iter().flatten();
    attributes
        .map(|(name, value)| (name.clone(), number(value).expect("clients write only numbers")))
        .collect()
}
