//! Errors of Query and Scan.

use crate::protocol::error::Error;
use crate::protocol::messages::invalid_parameter;
use crate::validation::messages::detected;

pub(crate) fn no_index(index: &str) -> Error {
    Error::validation(format!("The table does not have the specified index: {index}"))
}

pub(crate) fn backfilling(index: &str) -> Error {
    Error::validation(format!("Cannot read from backfilling global secondary index: {index}"))
}

pub(crate) fn consistent_global_read() -> Error {
    Error::validation("Consistent reads are not supported on global secondary indexes")
}

pub(crate) fn not_projected(index: &str, names: &str) -> Error {
    invalid_parameter(format!("Global secondary index {index} does not project [{names}]"))
}

pub(crate) fn filter_not_projected(index: &str, names: &str) -> Error {
    invalid_parameter(format!(
        "Secondary index {index} does not project one or more filter attributes: [{names}]"
    ))
}

pub(crate) fn path_into_key(name: &str) -> Error {
    Error::validation(format!(
        "Key attributes must be scalars; list random access '[]' and map lookup '.' are not allowed: Key: {name}"
    ))
}

pub(crate) fn key_in_filter(name: &str, is_legacy: bool) -> Error {
    let filter = if is_legacy { "QueryFilter" } else { "Filter Expression" };
    Error::validation(format!(
        "{filter} can only contain non-primary key attributes: Primary key attribute: {name}"
    ))
}

fn invalid_select(what: impl std::fmt::Display) -> Error {
    detected(&[what.to_string()])
}

pub(crate) fn select_needs_projection() -> Error {
    invalid_select("Must specify the AttributesToGet or ProjectionExpression when choosing to get SPECIFIC_ATTRIBUTES")
}

pub(crate) fn select_with_projection(select: &str, is_legacy: bool) -> Error {
    let projection = if is_legacy {
        "AttributesToGet"
    } else {
        "ProjectionExpression"
    };
    let select = if select == "COUNT" { "only the Count" } else { select };
    invalid_select(format!("Cannot specify the {projection} when choosing to get {select}"))
}

pub(crate) fn select_needs_index() -> Error {
    invalid_select("ALL_PROJECTED_ATTRIBUTES can be used only when Querying using an IndexName")
}

pub(crate) fn select_all_of_part(index: &str) -> Error {
    invalid_parameter(format!(
        "Select type ALL_ATTRIBUTES is not supported for global secondary index {index} because its projection type \
         is not ALL"
    ))
}

pub(crate) fn missed_key(name: &str) -> Error {
    Error::validation(format!("Query condition missed key schema element: {name}"))
}

pub(crate) fn skipped_key(skipped: &str, name: &str) -> Error {
    Error::validation(format!(
        "RANGE key attributes {skipped} must have equality conditions specified in the query because a condition is \
         present on key attribute {name}"
    ))
}

pub(crate) fn unsupported_condition() -> Error {
    Error::validation("Query key condition not supported")
}

pub(crate) fn condition_type() -> Error {
    invalid_parameter("Condition parameter type does not match schema type")
}

pub(crate) fn invalid_start() -> Error {
    Error::validation("The provided starting key is invalid")
}

pub(crate) fn invalid_start_because(cause: &Error) -> Error {
    Error::validation(format!("The provided starting key is invalid: {}", cause.message))
}

pub(crate) fn start_is_only_item() -> Error {
    Error::validation("The provided exclusive start key is invalid")
}

pub(crate) fn start_outside_query() -> Error {
    Error::validation("The provided starting key is outside query boundaries based on provided conditions")
}

pub(crate) fn start_outside_range() -> Error {
    Error::validation("The provided starting key does not match the range key predicate")
}

pub(crate) fn start_in_other_partition() -> Error {
    Error::validation("The query can return at most one row and cannot be restarted")
}

pub(crate) fn start_outside_segment(segment: u32, total: u32) -> Error {
    Error::validation(format!(
        "The provided starting key is invalid: Invalid ExclusiveStartKey. Please use ExclusiveStartKey with correct \
         Segment. TotalSegments: {total} Segment: {segment}"
    ))
}

pub(crate) fn no_total_segments() -> Error {
    Error::validation(
        "The TotalSegments parameter is required but was not present in the request when Segment parameter is \
         present",
    )
}

pub(crate) fn no_segment() -> Error {
    Error::validation(
        "The Segment parameter is required but was not present in the request when parameter TotalSegments is \
         present",
    )
}

pub(crate) fn segment_too_high() -> Error {
    Error::validation("The Segment parameter is zero-based and must be less than parameter TotalSegments")
}
