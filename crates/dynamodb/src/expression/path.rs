//! Document paths, such as `a.b[2]`.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::expression::messages;
use crate::protocol::error::{Error, Result};
use crate::storage::work::VISIT_NS;
use crate::value::{Item, Value};

/// A document path. In sorted order, the paths into a value directly follow the path of that value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Path {
    pub attribute: String,
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Step {
    Key(String),
    Index(u32),
}

impl Path {
    pub(crate) fn attribute(name: impl Into<String>) -> Self {
        let attribute = name.into();
        let steps = Vec::new();
        Self { attribute, steps }
    }

    pub(crate) fn get<'a>(&self, item: &'a Item) -> Option<&'a Value> {
        let mut steps = self.steps.iter();
        steps.try_fold(item.get(&self.attribute)?, |value, step| match (value, step) {
            (Value::M(members), Step::Key(name)) => members.get(name),
            (Value::L(elements), Step::Index(index)) => elements.get(*index as usize),
            _ => None,
        })
    }

    /// The estimated work of [`Self::get`].
    pub(super) fn work_ns(&self) -> usize {
        let names = (0..self.levels()).map(|depth| self.key_at(depth).map_or(0, str::len));
        names.map(|bytes| VISIT_NS + bytes).sum()
    }

    /// The map key that the path follows at this depth, if it is one. The item itself is the map at depth 0.
    pub(super) fn key_at(&self, depth: usize) -> Option<&str> {
        let Some(step) = depth.checked_sub(1) else {
            return Some(&self.attribute);
        };
        match self.steps.get(step)? {
            Step::Key(name) => Some(name),
            Step::Index(_) => None,
        }
    }

    pub(super) fn index_at(&self, depth: usize) -> Option<usize> {
        match self.steps.get(depth.checked_sub(1)?)? {
            Step::Key(_) => None,
            Step::Index(index) => Some(*index as usize),
        }
    }

    pub(super) fn levels(&self) -> usize {
        1 + self.steps.len()
    }

    /// The error if two paths clash. They overlap if one leads into the other, and conflict if one treats a value as a
    /// map and the other as a list.
    fn clash(&self, later: &Self) -> Option<Error> {
        if self.attribute != later.attribute {
            return None;
        }
        match self
            .steps
            .iter()
            .zip(&later.steps)
            .find(|(ours, theirs)| ours != theirs)
        {
            None => Some(messages::paths_clash("overlap", self, later)),
            Some((Step::Key(_), Step::Key(_)) | (Step::Index(_), Step::Index(_))) => None,
            Some(_) => Some(messages::paths_clash("conflict", self, later)),
        }
    }
}

/// Fails for the first path that overlaps or conflicts with an earlier one.
pub(crate) fn check_disjoint<'a>(paths: impl Iterator<Item = &'a Path> + Clone) -> Result<()> {
    let mut seen = BTreeSet::<&Path>::new();
    for path in paths.clone() {
        // A path that clashes with any earlier one also clashes with a neighbour in sorted order.
        let neighbours = [
            seen.range::<&Path, _>(..path).next_back(),
            seen.range::<&Path, _>(path..).next(),
        ];
        if neighbours
            .into_iter()
            .flatten()
            .any(|other| other.clash(path).is_some())
        {
            return paths
                .clone()
                .find_map(|earlier| earlier.clash(path))
                .map_or(Ok(()), Err);
        }
        seen.insert(path);
    }
    Ok(())
}

/// Formats a path as errors show it: `[a, b, [2]]`.
impl fmt::Display for Path {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "[{}", self.attribute)?;
        for step in &self.steps {
            match step {
                Step::Key(name) => write!(out, ", {name}")?,
                Step::Index(index) => write!(out, ", [{index}]")?,
            }
        }
        out.write_str("]")
    }
}
