//! Reads keys and indexes from a request, with AWS's checks in its order.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::limits::{
    GLOBAL_INDEXES_MAX, KEY_ATTRIBUTES_MAX, KEY_NAME_CHARS_MAX, LOCAL_INDEXES_MAX, PROJECTED_ATTRIBUTES_MAX,
};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::table_names::is_table_name;
use crate::storage::schema::{Index, KeyAttribute, Keys, Projected, Scope, Table};
use crate::tables::messages;
use crate::tables::throughput::RequestedThroughput;
use crate::value::Scalar;

/// `AttributeDefinitions`, in the order of the request.
pub(super) struct Definitions(pub Vec<KeyAttribute>);

/// An index as a request defines it, before it gets its position or number.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct NewIndex {
    pub name: String,
    pub keys: Keys,
    pub projected: Projected,
    pub throughput: RequestedThroughput,
}

impl Definitions {
    pub(super) fn of(request: &Json<'_>) -> Self {
        let attribute = |definition: &Json<'_>| KeyAttribute {
            name: definition.text("AttributeName").unwrap_or_default().into(),
            scalar: match definition.text("AttributeType") {
                Some("N") => Scalar::N,
                Some("B") => Scalar::B,
                _ => Scalar::S,
            },
        };
        let all = request.list("AttributeDefinitions").unwrap_or_default();
        Self(all.iter().map(attribute).collect())
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.0.iter().map(|attribute| &*attribute.name).collect()
    }

    pub(super) fn check_distinct(&self) -> Result<()> {
        repeated(self.names()).map_or(Ok(()), |name| Err(messages::defined_twice(name)))
    }

    /// Reads the `KeySchema` of a table or an index. Its partition key and its sort key may each have `half_max`
    /// attributes.
    pub(super) fn keys(&self, owner: &Json<'_>, half_max: usize) -> Result<Keys> {
        let elements = owner.list("KeySchema").unwrap_or_default();
        let is_hash = |element: &&Json<'_>| element.text("KeyType") == Some("HASH");
        let hashes = elements.iter().filter(is_hash).count();
        match (hashes, elements.len() - hashes) {
            (count, _) if count > KEY_ATTRIBUTES_MAX => return Err(messages::too_many_key_attributes("HASH")),
            (_, count) if count > KEY_ATTRIBUTES_MAX => return Err(messages::too_many_key_attributes("RANGE")),
            _ => {}
        }
        let names = elements.iter().map(|element| element.text("AttributeName"));
        let names: Vec<&str> = names.map(Option::unwrap_or_default).collect();
        let defined = |name: &&str| self.0.iter().find(|attribute| attribute.name == *name).cloned();
        let attributes: Option<Vec<_>> = names.iter().map(defined).collect();
        let mut partition = attributes.ok_or_else(|| messages::undefined_keys(&names, &self.names()))?;
        match (repeated(names.iter().copied()), names.len()) {
            (None, _) => {}
            (Some(_), 2) => return Err(messages::same_key_twice()),
            (Some(_), _) => return Err(messages::key_repeated()),
        }
        match elements.iter().take_while(is_hash).count() {
            0 => Err(messages::first_key_not_hash()),
            leading if leading > half_max => Err(messages::second_key_not_range()),
            leading if leading < hashes => Err(messages::hash_after_range()),
            leading => {
                let sort = partition.split_off(leading);
                Ok(Keys { partition, sort })
            }
        }
    }

    /// Checks that there are as many definitions as keys. For a table, and for an index that is added later, AWS checks
    /// this before the names.
    pub(super) fn check_enough_for(&self, owner: &Json<'_>) -> Result<()> {
        if owner.list("KeySchema").unwrap_or_default().len() > self.0.len() {
            return Err(messages::fewer_definitions_than_keys());
        }
        Ok(())
    }
}

impl NewIndex {
    pub(super) fn global(index: &Json<'_>, definitions: &Definitions) -> Result<Self> {
        let mut index = Self::with_keys(index, definitions.keys(index, KEY_ATTRIBUTES_MAX)?)?;
        // A global index sorts its projected attributes, as at AWS. A local index keeps their order, since Terraform
        // replaces the table if that differs.
        if let Projected::Include(names) = &mut index.projected {
            names.sort_unstable();
        }
        Ok(index)
    }

    pub(super) fn local(index: &Json<'_>, definitions: &Definitions, of_table: &Keys) -> Result<Self> {
        let name = index_name(index);
        let keys = definitions.keys(index, 1)?;
        if keys.sort.is_empty() {
            return Err(messages::local_index_without_range(name));
        }
        if keys.partition != of_table.partition {
            let own = &keys.partition[0].name;
            let of_table = &of_table.partition[0].name;
            return Err(messages::local_index_with_other_hash(name, own, of_table));
        }
        Self::with_keys(index, keys)
    }

    fn with_keys(index: &Json<'_>, keys: Keys) -> Result<Self> {
        let projection = index.get("Projection").unwrap_or(&Json::Null);
        let projected = match (projection.text("ProjectionType"), projection.list("NonKeyAttributes")) {
            (None, _) => return Err(messages::no_projection_type()),
            (Some("INCLUDE"), None) => return Err(messages::nothing_included()),
            (Some("INCLUDE"), Some(names)) => {
                let names = names.iter().filter_map(Json::as_text);
                if let Some(name) = repeated(names.clone()) {
                    return Err(messages::included_twice(name));
                }
                Projected::Include(names.map(String::from).collect())
            }
            (Some(other), Some(_)) => return Err(messages::needless_attributes(other)),
            (Some("ALL"), None) => Projected::All,
            (Some(_), None) => Projected::KeysOnly,
        };
        Ok(Self {
            name: index_name(index).into(),
            keys,
            projected,
            throughput: RequestedThroughput::of(index),
        })
    }

    pub(super) fn in_scope(&self, scope: Scope) -> Index {
        Index {
            name: self.name.clone(),
            scope,
            keys: self.keys.clone(),
            projected: self.projected.clone(),
            is_backfilling: false,
        }
    }
}

pub(super) fn index_name<'a>(index: &'a Json<'_>) -> &'a str {
    index.text("IndexName").unwrap_or_default()
}

/// The first name that comes a second time.
pub(super) fn repeated<'a>(names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let mut seen = BTreeSet::new();
    names.into_iter().find(|name| !seen.insert(*name))
}

pub(super) fn is_attribute_name(name: &str) -> bool {
    (1..=KEY_NAME_CHARS_MAX).contains(&name.chars().count())
}

/// Checks the invariants of a stored schema, on which operations on items rely. Only a faulty peer's job gets the error
/// `malformed`.
pub(super) fn check_schema(table: &Table) -> Result<()> {
    let fits = |keys: &Keys, half_max: usize| {
        (1..=half_max).contains(&keys.partition.len())
            && keys.sort.len() <= half_max
            && keys.all().all(|key| is_attribute_name(&key.name))
            && repeated(keys.all().map(|key| &*key.name)).is_none()
    };
    let is_valid = |index: &Index| {
        let has_its_keys = match index.scope {
            Scope::Local(position) => {
                let is_local = index.keys.partition == table.keys.partition && !index.keys.sort.is_empty();
                usize::from(position) < LOCAL_INDEXES_MAX && is_local && fits(&index.keys, 1)
            }
            Scope::Global(_) => fits(&index.keys, KEY_ATTRIBUTES_MAX),
        };
        has_its_keys && is_table_name(&index.name) && included(index).iter().all(|name| is_attribute_name(name))
    };
    let is_valid = is_table_name(&table.name)
        && fits(&table.keys, 1)
        && table.global_indexes().count() <= GLOBAL_INDEXES_MAX
        && table.indexes.iter().all(is_valid)
        && repeated(table.indexes.iter().map(|index| &*index.name)).is_none();
    if !is_valid {
        return Err(messages::malformed());
    }
    let types = table.key_types();
    if table.key_attributes().any(|key| types[&*key.name] != key.scalar) {
        return Err(messages::redefined());
    }
    match table.indexes.iter().map(|index| included(index).len()).sum() {
        0..=PROJECTED_ATTRIBUTES_MAX => Ok(()),
        count => Err(messages::too_many_projected(count)),
    }
}

fn included(index: &Index) -> &[String] {
    match &index.projected {
        Projected::Include(names) => names,
        Projected::All | Projected::KeysOnly => &[],
    }
}
