//! A table's schema, and the names of its items and index entries, which follow from it.
//!
//! ```text
//! item:         table  | 'I'  | hash of the partition key | sort key
//! local entry:  table  | 0..4 | the same hash             | the index's sort key  | hash of the item's name
//! global entry: index  | 'I'  | hash of its partition key | the index's sort keys | hash of the item's name
//! ```

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use torc_txn::Name;

use crate::protocol::fingerprint::fingerprint;
use crate::protocol::reply::Reply;
use crate::storage::names::{self, Hash, TableNumber};
use crate::value::{Item, Scalar};

/// The bytes reserved for a record's name, which suffice if its sort key is short.
const NAME_BYTES_USUAL: usize = 64;

/// A table's schema. It is stored as JSON, so that later releases can add fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Table {
    pub name: String,
    /// The id with which the names of the table's records begin.
    pub number: TableNumber,
    /// The number that the table was created with, if it has been restored since. The names of its index entries derive
    /// from that number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_number: Option<TableNumber>,
    /// The key of the hash function, so that no fixed list of partition keys crowds one slot in every table. A later
    /// table of this name gets the same salt, so a retried write still finds its stored reply, whose name derives from
    /// the hash of the item's key.
    pub salt: u64,
    /// One attribute in the partition key, and at most one in the sort key.
    pub keys: Keys,
    pub indexes: Vec<Index>,
    /// The attribute that says when an item expires.
    pub ttl: Option<String>,
    /// Earlier TTL attributes. Items may have expiry records for them until a background task has visited all items.
    #[serde(default)]
    pub former_ttls: Vec<String>,
    /// Deletion protection. It is in the schema and not in the settings, since a table whose settings are damaged can
    /// still be deleted.
    #[serde(default)]
    pub is_protected: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<LatestStream>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Keys {
    pub partition: Vec<KeyAttribute>,
    pub sort: Vec<KeyAttribute>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyAttribute {
    pub name: String,
    pub scalar: Scalar,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Index {
    pub name: String,
    pub scope: Scope,
    pub keys: Keys,
    pub projected: Projected,
    /// Writes already maintain the index, but older items may be missing from it, so it can't be read yet.
    pub is_backfilling: bool,
}

/// Whether an index is local or global. A global index has a number of its own, like a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Scope {
    /// A local index, with its position among the table's local indexes.
    Local(u8),
    Global(TableNumber),
}

/// The attributes that an index holds besides its own keys and the table's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Projected {
    All,
    KeysOnly,
    Include(Vec<String>),
}

impl Keys {
    pub(crate) fn all(&self) -> impl Iterator<Item = &KeyAttribute> {
        self.partition.iter().chain(&self.sort)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.all().any(|key| key.name == name)
    }

    /// The record name that the item's values of these keys give in a space. `None` if the item lacks a key, or has one
    /// of another type.
    fn name_in(&self, space: [u8; 3], salt: u64, item: &Item) -> Option<Vec<u8>> {
        let value = |key: &KeyAttribute| item.get(&key.name).filter(|value| value.scalar() == Some(key.scalar));
        if !self.partition.iter().all(|key| value(key).is_some()) {
            return None;
        }
        let mut name = Vec::with_capacity(NAME_BYTES_USUAL);
        name.extend_from_slice(&space);
        name.extend_from_slice(&Hash::of(salt, self.partition.iter().filter_map(value)).0);
        for key in &self.sort {
            value(key)?.push_as_key(&mut name);
        }
        Some(name)
    }
}

impl Table {
    pub(crate) fn index(&self, name: &str) -> Option<&Index> {
        self.indexes.iter().find(|index| index.name == name)
    }

    /// The topic of its stream, while that is enabled.
    pub(crate) fn stream_topic(&self) -> Option<u64> {
        self.stream.as_ref()?.topic
    }

    pub(crate) fn global_indexes(&self) -> impl Iterator<Item = (TableNumber, &Index)> {
        self.indexes.iter().filter_map(|index| match index.scope {
            Scope::Global(number) => Some((number, index)),
            Scope::Local(_) => None,
        })
    }

    /// True for the table's own number, and for those of its global indexes.
    pub(crate) fn uses(&self, number: TableNumber) -> bool {
        self.number == number || self.global_indexes().any(|(own, _)| own == number)
    }

    /// The key attributes of the table and of each index.
    pub(crate) fn key_attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        (self.keys.all()).chain(self.indexes.iter().flat_map(|index| index.keys.all()))
    }

    pub(crate) fn key_types(&self) -> BTreeMap<&str, Scalar> {
        self.key_attributes().map(|key| (&*key.name, key.scalar)).collect()
    }

    /// The current and former TTL attributes: all for which an item may have an expiry record.
    pub(crate) fn ttl_attributes(&self) -> impl Iterator<Item = &String> {
        self.ttl.iter().chain(&self.former_ttls)
    }

    /// The prefix of the names of the table's items, or of an index's entries.
    pub(crate) fn space(&self, index: Option<&Index>) -> [u8; 3] {
        match index.map(|index| index.scope) {
            None => names::space(self.number, names::ITEMS),
            Some(Scope::Local(position)) => names::space(self.number, position),
            Some(Scope::Global(number)) => names::space(number, names::ITEMS),
        }
    }

    /// The name of the item with these keys, whose lengths the caller has checked.
    pub(crate) fn item_name(&self, item: &Item) -> Option<Name> {
        self.keys.name_in(self.space(None), self.salt, item).map(Name::from)
    }

    /// The name of an item's entry; `None` if it has none in this index.
    pub(crate) fn entry_name(&self, index: &Index, item: &Item, item_name: &Name) -> Option<Name> {
        let mut name = index.keys.name_in(self.space(Some(index)), self.salt, item)?;
        let first_name = (self.first_number).map(|number| [&number.0.to_be_bytes(), &item_name[2..]].concat());
        let item_name = first_name.as_deref().unwrap_or(item_name);
        name.extend(fingerprint(&[&self.salt.to_be_bytes(), item_name]));
        Some(name.into())
    }

    /// True if the index's entries have this attribute.
    pub(crate) fn projects(&self, index: &Index, attribute: &str) -> bool {
        let is_included = match &index.projected {
            Projected::All => true,
            Projected::KeysOnly => false,
            Projected::Include(names) => names.iter().any(|name| name == attribute),
        };
        is_included || self.keys.has(attribute) || index.keys.has(attribute)
    }
}

pub(crate) fn key_schema(keys: &Keys) -> Vec<Reply> {
    let partition = keys.partition.iter().map(|key| (key, "HASH"));
    let all = partition.chain(keys.sort.iter().map(|key| (key, "RANGE")));
    all.map(|(key, kind)| Reply::new().with("AttributeName", &key.name).with("KeyType", kind))
        .collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StreamView {
    KeysOnly,
    NewImage,
    OldImage,
    NewAndOldImages,
}

impl StreamView {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::KeysOnly => "KEYS_ONLY",
            Self::NewImage => "NEW_IMAGE",
            Self::OldImage => "OLD_IMAGE",
            Self::NewAndOldImages => "NEW_AND_OLD_IMAGES",
        }
    }
}

/// What a table's schema records of its latest stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LatestStream {
    pub label: String,
    pub view: StreamView,
    /// The stream's topic in the change feed; `None` once the stream is disabled.
    pub topic: Option<u64>,
}

impl LatestStream {
    /// The members that describe the stream in a `TableDescription`.
    pub(crate) fn describe(&self, table_arn: &str) -> Reply {
        Reply::new()
            .with_some("StreamSpecification", self.specification())
            .with("LatestStreamLabel", &self.label)
            .with("LatestStreamArn", format!("{table_arn}/stream/{}", self.label))
    }

    /// The `StreamSpecification`, while the stream is enabled.
    pub(crate) fn specification(&self) -> Option<Reply> {
        let enabled = (Reply::new().with("StreamEnabled", true)).with("StreamViewType", self.view.name());
        self.topic.map(|_| enabled)
    }
}
