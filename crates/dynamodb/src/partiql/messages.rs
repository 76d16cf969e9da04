//! Errors of PartiQL statements. Those under the last heading have Torc's own words.

use crate::limits::STATEMENT_NESTING_MAX;
use crate::partiql::position::Position;
use crate::protocol::error::{Error, ErrorKind};

// The text of a statement.

pub(crate) fn malformed(detail: &str) -> Error {
    Error::validation(format!("Statement wasn't well formed, can't be processed: {detail}"))
}

pub(crate) fn parameter_count() -> Error {
    Error::validation("Number of parameters in request and statement don't match.")
}

pub(crate) fn alias() -> Error {
    Error::validation("Aliasing is not supported")
}

pub(crate) fn unexpected_source() -> Error {
    Error::validation("Unexpected from source")
}

pub(crate) fn source_too_long() -> Error {
    Error::validation("A path may contain at most 2 components in the FROM clause")
}

pub(crate) fn insert_into_index(at: Position) -> Error {
    Error::validation(format!(
        "FROM clause may only contain a single table name in data manipulation statements at {at}"
    ))
}

pub(crate) fn empty_path_component() -> Error {
    Error::validation("Path component cannot be an empty string")
}

pub(crate) fn unexpected_path_component(at: Position) -> Error {
    Error::validation(format!("Unexpected path component at {at}"))
}

pub(crate) fn duplicate_column(name: &str) -> Error {
    Error::validation(format!("Duplicate identifiers in select clause: {name}"))
}

/// `kind` is `Condition` or `Update`.
pub(crate) fn unsupported_operator(kind: &str, operator: &str) -> Error {
    Error::validation(format!(
        "Unsupported operator in {kind} Expression. Operator: {operator}"
    ))
}

pub(crate) fn unknown_function(name: &str, at: Position) -> Error {
    Error::validation(format!("Unrecognized function: {name} at {at}"))
}

pub(crate) fn set_argument_count(function: &str, at: Position) -> Error {
    Error::validation(format!("{function} must have exactly two arguments at {at}"))
}

pub(crate) fn set_is_not_target(function: &str, at: Position) -> Error {
    Error::validation(format!(
        "The first argument to {function} must equal the assignment value at {at}"
    ))
}

pub(crate) fn members_are_no_set(function: &str, at: Position) -> Error {
    Error::validation(format!(
        "The second argument to {function} must be a value with type SET at {at}"
    ))
}

// Literals.

pub(crate) fn under(error: &Error, place: &str) -> Error {
    Error::validation(format!("{} under {place}", error.message))
}

pub(crate) fn unsupported_type(name: &str, place: &str, at: Position) -> Error {
    Error::validation(format!("Unsupported data type: {name} under key {place} at {at}"))
}

pub(crate) fn empty_bag() -> Error {
    Error::validation("Empty bags are not supported")
}

pub(crate) fn type_in_bag() -> Error {
    Error::validation("Unsupported data type in Bag. DynamoDB only supports either numbers or strings in bags")
}

// Keys.

pub(crate) fn key_type(name: &str) -> Error {
    Error::validation(format!(
        "Key attribute's data type should match its data type in table's schema: Key {name}"
    ))
}

pub(crate) fn key_is_no_scalar(name: &str, type_name: &str) -> Error {
    Error::validation(format!(
        "Key value must be of type S, N, or B. Key name: {name}, Key type: {type_name}"
    ))
}

pub(crate) fn path_into_key(name: &str) -> Error {
    Error::validation(format!(
        "Key attributes must be scalars; list random access '[]' and map lookup '.' are not allowed: Key {name}"
    ))
}

pub(crate) fn item_without_key(name: &str) -> Error {
    Error::validation(format!("Key attribute should be present in the item: Key {name}"))
}

pub(crate) fn where_without_key() -> Error {
    Error::validation("Where clause does not contain a mandatory equality on all key attributes")
}

pub(crate) fn key_twice(name: &str) -> Error {
    Error::validation(format!(
        "Multiple conditions on same key {name}. Only single item Update/Insert/Delete are supported"
    ))
}

// SELECT.

pub(crate) fn no_index() -> Error {
    Error::validation("The table does not have the specified index")
}

pub(crate) fn consistent_global_read() -> Error {
    Error::validation("Strongly consistent read is not supported on Global Secondary Indexes")
}

pub(crate) fn overlap() -> Error {
    Error::validation("Overlapping conditions with range keys are not supported in where clause")
}

pub(crate) fn too_many_reads() -> Error {
    Error::validation("Too many decomposed read operations for a given query.")
}

pub(crate) fn order_without_where() -> Error {
    Error::validation("Must have WHERE clause in the statement when using ORDER BY clause.")
}

pub(crate) fn order_without_partition() -> Error {
    Error::validation(
        "Must have at least one non-optional hash key condition in WHERE clause when using ORDER BY clause.",
    )
}

pub(crate) fn order_across_partitions() -> Error {
    Error::validation(
        "Must have hash key in ORDER BY clause when more than one hash key condition specified in WHERE clause.",
    )
}

pub(crate) fn order_by_other(name: &str) -> Error {
    Error::validation(format!(
        "Attribute {name} in ORDER BY clause must be part of the primary key"
    ))
}

pub(crate) fn order_by_path(at: Position) -> Error {
    Error::validation(format!(
        "Argument to ORDER BY must be of type VariableReference. Type: PATH at {at}"
    ))
}

pub(crate) fn invalid_token() -> Error {
    Error::validation("Invalid NextToken")
}

pub(crate) fn token_of_other_request() -> Error {
    Error::validation("NextToken does not match request")
}

// Writes, batches and transactions.

pub(crate) fn write_to_index() -> Error {
    Error::validation("This operation is not supported on an index")
}

pub(crate) fn returning_of_delete(is_all: bool, is_new: bool) -> Error {
    let which = if is_all { "ALL" } else { "MODIFIED" };
    let when = if is_new { "NEW" } else { "OLD" };
    Error::validation(format!(
        "Invalid returning clause: RETURNING {which} {when} *. Only RETURNING ALL OLD * is allowed in DELETE \
         statements."
    ))
}

pub(crate) fn no_item(operation: &str) -> Error {
    Error::validation(format!(
        "Select statements within {operation} must specify the primary key in the where clause."
    ))
}

pub(crate) fn mixed_batch() -> Error {
    Error::validation("Read and write requests together in the same batch is not supported.")
}

pub(crate) fn mixed_transaction() -> Error {
    Error::validation("ExecuteTransaction API does not support both read and write operations in the same request.")
}

pub(crate) fn in_transaction(position: usize, error: Error) -> Error {
    match error.kind {
        ErrorKind::Validation => Error::validation(format!(
            "Validation failed in TransactStatements[{position}]: {}",
            error.message
        )),
        _ => error,
    }
}

pub(crate) fn index_in_transaction() -> Error {
    Error::validation("Reads on indices are not supported within transactions.")
}

pub(crate) fn returning_in_transaction() -> Error {
    Error::validation("RETURNING clause is not supported in ExecuteTransaction.")
}

pub(crate) fn exists_outside_transaction() -> Error {
    Error::validation("EXISTS can only be used in ExecuteTransaction write requests.")
}

pub(crate) fn exists_without_item() -> Error {
    Error::validation("EXISTS() must contain a single item read with additional condition")
}

// Errors in Torc's own words.

pub(crate) fn nested_too_deeply() -> Error {
    malformed(&format!("It is nested more than {STATEMENT_NESTING_MAX} levels deep"))
}

pub(crate) fn not_an_item(at: Position) -> Error {
    Error::validation(format!(
        "The value of an INSERT must be an item such as {{'id': 1}}, at {at}"
    ))
}

pub(crate) fn name_is_no_string(at: Position) -> Error {
    Error::validation(format!("A name in a tuple must be a string in single quotes, at {at}"))
}

pub(crate) fn duplicate_name(name: &str, at: Position) -> Error {
    Error::validation(format!("A tuple has the name {name} twice, at {at}"))
}

pub(crate) fn in_without_list(at: Position) -> Error {
    Error::validation(format!("IN needs a list of at least one value, at {at}"))
}

pub(crate) fn unknown_type(name: &str) -> Error {
    Error::validation(format!(
        "IS takes MISSING, NULL, BOOLEAN, STRING, NUMERIC, BLOB, LIST or TUPLE, and not {name}"
    ))
}

pub(crate) fn returning_of_insert() -> Error {
    Error::validation("An INSERT has no RETURNING clause")
}

pub(crate) fn table_name() -> Error {
    Error::validation("A table's name has 3 to 255 letters, digits, '-', '_' and '.'")
}

pub(crate) fn unsupported_clause(clause: &str, at: Position) -> Error {
    Error::validation(format!("A statement can't have the clause {clause}, at {at}"))
}

pub(crate) fn not_a_condition() -> Error {
    Error::validation("WHERE needs a condition, such as a comparison")
}
