//! Checks a key condition against the keys of the table or index that is queried.

use crate::expression::{KeyCondition, KeyTest, messages as expression_messages};
use crate::items::messages as item_messages;
use crate::limits::{PARTITION_KEY_BYTES_MAX, SORT_KEY_BYTES_MAX};
use crate::protocol::error::Result;
use crate::query_scan::messages;
use crate::query_scan::source::TableOrIndex;
use crate::query_scan::span::Span;
use crate::storage::schema::KeyAttribute;
use crate::value::Value;

/// What a key condition selects: one partition, fixed values for its leading sort key attributes, and a test of the
/// next one.
pub(super) struct Selection<'a> {
    pub partition: Vec<&'a Value>,
    /// The fixed values of the leading sort key attributes.
    equal: Vec<&'a Value>,
    pub test: Option<&'a KeyTest>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(source: TableOrIndex<'_>, KeyCondition(tests): &'a KeyCondition) -> Result<Self> {
        let keys = source.keys();
        if tests.len() > 2 && keys.all().count() <= 2 {
            return Err(expression_messages::key_condition_count());
        }
        let test_of = |key: &KeyAttribute| tests.iter().find(|(name, _)| *name == key.name).map(|(_, test)| test);
        let mut partition = Vec::with_capacity(1);
        for key in &keys.partition {
            let test = test_of(key).ok_or_else(|| messages::missed_key(&key.name))?;
            check_types(key, test)?;
            partition.push(equality(test)?);
        }
        if tests.iter().any(|(name, _)| !keys.has(name)) {
            let missed = keys.sort.iter().find(|key| test_of(key).is_none());
            return Err(missed.map_or_else(messages::unsupported_condition, |key| messages::missed_key(&key.name)));
        }
        let mut equal = Vec::new();
        let mut last = None;
        let mut skipped = None;
        for key in &keys.sort {
            match (test_of(key), skipped) {
                (None, _) => skipped = skipped.or(Some(key.name.as_str())),
                (Some(_), Some(skipped)) => return Err(messages::skipped_key(skipped, &key.name)),
                (Some(test), None) => {
                    check_types(key, test)?;
                    equal.extend(last.replace(test).map(equality).transpose()?);
                }
            }
        }
        check_lengths(source, &partition, &equal, last)?;
        Ok(Self {
            partition,
            equal,
            test: last,
        })
    }

    pub(super) fn span(&self, source: TableOrIndex<'_>) -> Span {
        self.span_in(source, &self.partition)
    }

    /// The span (range of record names) that the same conditions on sort keys select in another partition.
    pub(super) fn span_in(&self, source: TableOrIndex<'_>, partition: &[&Value]) -> Span {
        Span::of_key(source, partition, &self.equal, self.test)
    }
}

pub(crate) fn values_of(test: &KeyTest) -> impl Iterator<Item = &Value> {
    use KeyTest::{BeginsWith, Between, Eq, Ge, Gt, Le, Lt};
    let (first, second) = match test {
        Eq(value) | Lt(value) | Le(value) | Gt(value) | Ge(value) | BeginsWith(value) => (value, None),
        Between(low, high) => (low, Some(high)),
    };
    [first].into_iter().chain(second)
}

fn equality(test: &KeyTest) -> Result<&Value> {
    match test {
        KeyTest::Eq(value) => Ok(value),
        _ => Err(messages::unsupported_condition()),
    }
}

fn check_types(key: &KeyAttribute, test: &KeyTest) -> Result<()> {
    if values_of(test).all(|value| value.scalar() == Some(key.scalar)) {
        Ok(())
    } else {
        Err(messages::condition_type())
    }
}

/// Checks that the values which keys are compared with have a valid length for keys. That also bounds the length of a
/// span's bounds.
pub(crate) fn check_lengths(
    source: TableOrIndex<'_>,
    partition: &[&Value],
    equal: &[&Value],
    test: Option<&KeyTest>,
) -> Result<()> {
    let tested = || test.into_iter().flat_map(values_of);
    let shortest = tested().min_by_key(|value| value.size());
    let values = partition.iter().chain(equal).chain(&shortest);
    if let Some((key, _)) = source.keys().all().zip(values).find(|(_, value)| value.size() == 0) {
        return Err(item_messages::empty_key(key));
    }
    let size = |values: &[&Value]| values.iter().map(|value| value.size()).sum::<usize>();
    if size(partition) > PARTITION_KEY_BYTES_MAX {
        return Err(item_messages::partition_key_too_long());
    }
    if size(equal) + tested().map(Value::size).max().unwrap_or(0) > SORT_KEY_BYTES_MAX {
        return Err(item_messages::sort_key_too_long());
    }
    Ok(())
}
