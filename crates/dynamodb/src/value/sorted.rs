//! Maps and sets as sorted vectors. Most have few members, and a B-tree would allocate hundreds of bytes for the first
//! one.

use serde::{Deserialize, Serialize};

use crate::value::Value;

/// The most attributes among which a name is sought one by one.
const SCANNED_MAX: usize = 4;

/// Attributes, sorted by name. Primary keys and map values have this type too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<(String, Value)>")]
pub(crate) struct Item(pub(super) Vec<(String, Value)>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Set<T>(pub(super) Vec<T>);

/// Sorts members by key. Of members with equal keys, only the last is kept.
pub(super) fn sorted<T, Key: Ord>(mut members: Vec<T>, key: impl Fn(&T) -> &Key) -> Vec<T> {
    if !members.is_sorted_by(|one, other| key(one) < key(other)) {
        members.reverse();
        members.sort_by(|one, other| key(one).cmp(key(other)));
        members.dedup_by(|one, other| key(one) == key(other));
    }
    members.shrink_to_fit();
    members
}

impl Item {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        // Tests for equality are faster than those for order, since most end at the lengths.
        if self.0.len() <= SCANNED_MAX {
            return self.0.iter().find(|(own, _)| own == name).map(|(_, value)| value);
        }
        let position = self.0.binary_search_by(|(own, _)| own.as_str().cmp(name)).ok()?;
        Some(&self.0[position].1)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&String, &Value)> + Clone {
        self.0.iter().map(|(name, value)| (name, value))
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Value> {
        self.0.iter().map(|(_, value)| value)
    }
}

impl From<Vec<(String, Value)>> for Item {
    fn from(members: Vec<(String, Value)>) -> Self {
        Self(sorted(members, |(name, _)| name))
    }
}

impl<const COUNT: usize> From<[(String, Value); COUNT]> for Item {
    fn from(members: [(String, Value); COUNT]) -> Self {
        Vec::from(members).into()
    }
}

impl FromIterator<(String, Value)> for Item {
    fn from_iter<Members: IntoIterator<Item = (String, Value)>>(members: Members) -> Self {
        Vec::from_iter(members).into()
    }
}

impl IntoIterator for Item {
    type Item = (String, Value);
    type IntoIter = std::vec::IntoIter<(String, Value)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<T: Ord + Clone> Set<T> {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn iter(&self) -> std::slice::Iter<'_, T> {
        self.0.iter()
    }

    pub(crate) fn contains(&self, member: &T) -> bool {
        self.0.binary_search(member).is_ok()
    }

    pub(crate) fn with(self, more: &Self) -> Self {
        self.0.into_iter().chain(more.iter().cloned()).collect()
    }

    /// The set difference; `None` if no member is left.
    pub(crate) fn without(mut self, unwanted: &Self) -> Option<Self> {
        self.0.retain(|member| !unwanted.contains(member));
        Some(self).filter(|set| !set.0.is_empty())
    }
}

impl<T: Ord> From<Vec<T>> for Set<T> {
    fn from(members: Vec<T>) -> Self {
        Self(sorted(members, |member| member))
    }
}

impl<T: Ord> FromIterator<T> for Set<T> {
    fn from_iter<Members: IntoIterator<Item = T>>(members: Members) -> Self {
        Vec::from_iter(members).into()
    }
}
