//! Projections: the parts of an item that a reader asks for.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use crate::expression::path::Path;
use crate::value::{Item, Value};

/// A sorted list of paths. Applying it walks the item and searches the paths, so it costs little more than decoding
/// that item did.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "Vec<Path>")]
pub(crate) struct Projection(Vec<Path>);

impl Projection {
    /// The paths may overlap.
    pub(crate) fn new(mut paths: Vec<Path>) -> Self {
        paths.sort();
        Self(paths)
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.0.iter()
    }

    /// The projected part of an item. Selected elements of a list keep their order, without gaps. A map or list in
    /// which nothing is selected is left out.
    pub(crate) fn of(&self, item: &Item) -> Item {
        of_members(item, &self.0, 0)
    }
}

impl From<Vec<Path>> for Projection {
    fn from(paths: Vec<Path>) -> Self {
        Self::new(paths)
    }
}

fn of_members(members: &Item, paths: &[Path], depth: usize) -> Item {
    let found = members.iter().filter_map(|(name, value)| {
        let paths = run_of(paths, |path| path.key_at(depth).cmp(&Some(name)));
        let part = of_value(value, paths, depth + 1)?;
        Some((name.clone(), part))
    });
    found.collect()
}

/// The selected part of a value. All `paths` lead to this value, or into it.
fn of_value(value: &Value, paths: &[Path], depth: usize) -> Option<Value> {
    if paths.first()?.levels() == depth {
        return Some(value.clone());
    }
    let (by_key, by_index) = paths.split_at(paths.partition_point(|path| path.key_at(depth).is_some()));
    match value {
        Value::M(members) => {
            let found = of_members(members, by_key, depth);
            (!found.is_empty()).then_some(Value::M(found))
        }
        Value::L(elements) => {
            let found = elements.iter().enumerate().filter_map(|(index, element)| {
                let paths = run_of(by_index, |path| path.index_at(depth).cmp(&Some(index)));
                of_value(element, paths, depth + 1)
            });
            let found: Vec<_> = found.collect();
            (!found.is_empty()).then_some(Value::L(found))
        }
        _ => None,
    }
}

/// The run of paths for which `order` is `Equal`.
fn run_of(paths: &[Path], order: impl Fn(&Path) -> Ordering) -> &[Path] {
    let rest = &paths[paths.partition_point(|path| order(path).is_lt())..];
    &rest[..rest.partition_point(|path| order(path).is_eq())]
}
