//! Plans which spans (ranges of record names) a SELECT reads, and in which order. Its WHERE clause is taken as an OR of
//! *branches*, each an AND of tests. If every branch names a partition, it reads parts of those partitions; otherwise
//! it scans everything.

use std::cmp::Ordering;

use torc_txn::Direction;

use crate::expression::{Condition, KeyTest};
use crate::limits::STATEMENT_READS_MAX;
use crate::partiql::branches::{self, Branch};
use crate::partiql::messages;
use crate::partiql::statement::Order;
use crate::protocol::error::Result;
use crate::query_scan::key_condition::check_lengths;
use crate::query_scan::source::TableOrIndex;
use crate::query_scan::span::Span;
use crate::storage::schema::KeyAttribute;
use crate::value::Value;

pub(super) struct SelectPlan {
    pub spans: Vec<Span>,
    /// The direction in which each span is read.
    pub direction: Direction,
}

/// What is read for a branch.
struct BranchRead<'a> {
    /// The values of the partition key's attributes.
    partition: Vec<&'a Value>,
    span: Span,
    /// True if the branch has a test of a key that is no range, so its span may overlap another branch's.
    is_loose: bool,
}

impl SelectPlan {
    pub(super) fn new(source: TableOrIndex<'_>, condition: Option<&Condition>, order: &[Order]) -> Result<Self> {
        let keys = source.keys();
        let mut paths = condition.into_iter().flat_map(Condition::paths);
        if let Some(path) = paths.find(|path| !path.steps.is_empty() && keys.has(&path.attribute)) {
            return Err(messages::path_into_key(&path.attribute));
        }
        if let Some(order) = order.iter().find(|order| !keys.has(&order.attribute)) {
            return Err(messages::order_by_other(&order.attribute));
        }
        let branches = branches::of(condition, keys)?;
        let mut reads = Vec::new();
        for branch in &branches {
            let Some(partition) = branch.partition(keys) else {
                return Self::scan(source, order);
            };
            check_types(branch)?;
            let span = span_of(source, branch, &partition)?;
            let is_loose = branch.is_loose;
            reads.extend((!span.is_empty()).then_some(BranchRead {
                partition,
                span,
                is_loose,
            }));
        }
        condition.map(|condition| source.check_filter(condition)).transpose()?;
        let reads = disjoint(reads)?;
        if reads.len() > STATEMENT_READS_MAX {
            return Err(messages::too_many_reads());
        }
        Self::ordered(source, reads, order)
    }

    /// The plan that reads the whole table or index. It allows no ORDER BY.
    fn scan(source: TableOrIndex<'_>, order: &[Order]) -> Result<Self> {
        if !order.is_empty() {
            return Err(messages::order_without_partition());
        }
        let spans = vec![Span::whole(source)];
        let direction = Direction::Forwards;
        Ok(Self { spans, direction })
    }

    /// As in DynamoDB, the order within a partition is descending if an ORDER BY names no sort key.
    fn ordered(source: TableOrIndex<'_>, mut reads: Vec<BranchRead<'_>>, order: &[Order]) -> Result<Self> {
        let direction_of = |keys: &[KeyAttribute]| {
            let order = order
                .iter()
                .find(|order| keys.iter().any(|key| key.name == order.attribute))?;
            Some(if order.is_descending {
                Direction::Backwards
            } else {
                Direction::Forwards
            })
        };
        let across = direction_of(&source.keys().partition);
        let within = direction_of(&source.keys().sort);
        if !order.is_empty() && across.is_none() && reads.iter().any(|read| read.partition != reads[0].partition) {
            return Err(messages::order_across_partitions());
        }
        let direction = within.unwrap_or(if order.is_empty() {
            Direction::Forwards
        } else {
            Direction::Backwards
        });
        reads.sort_by(|one, other| {
            let pairs = one.partition.iter().zip(&other.partition);
            let rising = pairs
                .filter_map(|(one, other)| one.compare(other))
                .fold(Ordering::Equal, Ordering::then);
            let partitions = if across == Some(Direction::Backwards) {
                rising.reverse()
            } else {
                rising
            };
            partitions.then(direction.order(&one.span.start, &other.span.start))
        });
        let spans = reads.into_iter().map(|read| read.span).collect();
        Ok(Self { spans, direction })
    }
}

pub(super) fn check_types(branch: &Branch<'_>) -> Result<()> {
    for comparison in &branch.comparisons {
        comparison
            .values
            .iter()
            .try_for_each(|value| check_type(comparison.key, value))?;
    }
    Ok(())
}

pub(super) fn check_type(key: &KeyAttribute, value: &Value) -> Result<()> {
    match value.scalar() {
        Some(scalar) if scalar == key.scalar => Ok(()),
        Some(_) => Err(messages::key_type(&key.name)),
        None => Err(messages::key_is_no_scalar(&key.name, value.type_name())),
    }
}

/// The span of a branch within its partition. It is narrowed by the leading sort key attributes that have one value
/// each, and by all comparisons of the next attribute.
fn span_of(source: TableOrIndex<'_>, branch: &Branch<'_>, partition: &[&Value]) -> Result<Span> {
    let sort = &source.keys().sort;
    let leading = sort.iter().take(sort.len().saturating_sub(1));
    let equal: Vec<&Value> = leading.map_while(|key| branch.value_of(key)).collect();
    check_lengths(source, partition, &equal, None)?;
    let mut span = Span::of_key(source, partition, &equal, None);
    for comparison in sort.get(equal.len()).into_iter().flat_map(|key| branch.on(key)) {
        let test = KeyTest::new(comparison.test, &comparison.values);
        check_lengths(source, partition, &equal, test.as_ref())?;
        let Span { start, end } = Span::of_key(source, partition, &equal, test.as_ref());
        span.start = span.start.max(start);
        span.end = span.end.min(end);
    }
    Ok(span)
}

/// Makes the reads disjoint. As in DynamoDB, overlapping branches are refused, unless one has a test of a key that is
/// no range; then they are merged.
fn disjoint(mut reads: Vec<BranchRead<'_>>) -> Result<Vec<BranchRead<'_>>> {
    reads.sort_by(|one, other| (&one.span.start, other.is_loose).cmp(&(&other.span.start, one.is_loose)));
    let mut disjoint: Vec<BranchRead<'_>> = Vec::new();
    for read in reads {
        match disjoint.last_mut().filter(|last| last.span.end > read.span.start) {
            Some(last) if last.is_loose || read.is_loose => {
                last.span.end = read.span.end.max(last.span.end.clone());
                last.is_loose = true;
            }
            Some(_) => return Err(messages::overlap()),
            None => disjoint.push(read),
        }
    }
    Ok(disjoint)
}
