//! Errors of operations on items, of batches and of transactions.

use crate::limits::{PARTITION_KEY_BYTES_MAX, SORT_KEY_BYTES_MAX};
use crate::protocol::error::{Error, ErrorKind};
use crate::protocol::messages::invalid_parameter;
use crate::storage::schema::{Index, KeyAttribute};
use crate::value::{Scalar, Value};

const NOT_VALID: &str = "One or more parameter values are not valid.";

pub(crate) fn key_mismatch() -> Error {
    Error::validation("The provided key element does not match the schema")
}

pub(crate) fn missing_key(key: &KeyAttribute) -> Error {
    invalid_parameter(format!("Missing the key {} in the item", key.name))
}

pub(crate) fn key_type(key: &KeyAttribute, actual: &Value) -> Error {
    let name = &key.name;
    let expected = key.scalar.name();
    let actual = actual.type_name();
    invalid_parameter(format!(
        "Type mismatch for key {name} expected: {expected} actual: {actual}"
    ))
}

fn cannot_be_empty(key: &KeyAttribute) -> String {
    let kind = if key.scalar == Scalar::B { "binary" } else { "string" };
    format!("The AttributeValue for a key attribute cannot contain an empty {kind} value.")
}

pub(crate) fn empty_key(key: &KeyAttribute) -> Error {
    Error::validation(format!("{NOT_VALID} {} Key: {}", cannot_be_empty(key), key.name))
}

pub(crate) fn empty_index_key(index: &Index, key: &KeyAttribute) -> Error {
    let why = cannot_be_empty(key);
    let index = &index.name;
    let key = &key.name;
    Error::validation(format!(
        "{NOT_VALID} A value specified for a secondary index key is not supported. {why} IndexName: {index}, \
         IndexKey: {key}"
    ))
}

pub(crate) fn index_key_emptied(key: &KeyAttribute) -> Error {
    Error::validation(format!(
        "{NOT_VALID} The update expression attempted to update a secondary index key to a value that is not \
         supported. {}",
        cannot_be_empty(key)
    ))
}

/// True for the three errors above.
pub(crate) fn is_of_empty_key(error: &Error) -> bool {
    error.message.starts_with(NOT_VALID)
}

/// The missing space is AWS's.
pub(crate) fn partition_key_too_long() -> Error {
    invalid_parameter(format!(
        "Size of hashkey has exceeded the maximum size limit of{PARTITION_KEY_BYTES_MAX} bytes"
    ))
}

pub(crate) fn sort_key_too_long() -> Error {
    invalid_parameter(format!(
        "Aggregated size of all range keys has exceeded the size limit of {SORT_KEY_BYTES_MAX} bytes"
    ))
}

pub(crate) fn index_key_type(index: &Index, key: &KeyAttribute, actual: &Value) -> Error {
    let index = &index.name;
    let name = &key.name;
    let expected = key.scalar.name();
    let actual = actual.type_name();
    invalid_parameter(format!(
        "Type mismatch for Index Key {name} Expected: {expected} Actual: {actual} IndexName: {index}"
    ))
}

pub(crate) fn index_key_too_long(index: &Index, key: &KeyAttribute, bytes: usize, bytes_max: usize) -> Error {
    let index = &index.name;
    let name = &key.name;
    invalid_parameter(format!(
        "Size limit exceeded for Index Key {name} Actual Size: {bytes} bytes Max Size: {bytes_max} bytes \
         IndexName: {index}"
    ))
}

pub(crate) fn index_key_updated_to_type() -> Error {
    Error::validation("The update expression attempted to update the secondary index key to unsupported type")
}

pub(crate) fn index_key_updated_too_long() -> Error {
    Error::validation("The update expression attempted to update the secondary index key beyond allowed size limits")
}

pub(crate) fn key_updated(key: &KeyAttribute) -> Error {
    invalid_parameter(format!(
        "Cannot update attribute {}. This attribute is part of the key",
        key.name
    ))
}

pub(crate) fn path_into_index_key(name: &str) -> Error {
    Error::validation(format!(
        "Key attributes must be scalars; list random access '[]' and map lookup '.' are not allowed: IndexKey: {name}"
    ))
}

pub(crate) fn item_too_large() -> Error {
    Error::validation("Item size has exceeded the maximum allowed size")
}

pub(crate) fn updated_item_too_large() -> Error {
    Error::validation("Item size to update has exceeded the maximum allowed size")
}

/// Wraps an error of PutItem, UpdateItem or DeleteItem. AWS reports most of those in the format of a violation of the
/// API model.
pub(crate) fn of_single_write(error: Error) -> Error {
    match error.kind {
        ErrorKind::Validation => crate::validation::messages::detected(&[error.message]),
        _ => error,
    }
}

pub(crate) fn only_old_values() -> Error {
    Error::validation("ReturnValues can only be ALL_OLD or NONE")
}

pub(crate) fn condition_failed() -> Error {
    Error::new(ErrorKind::ConditionalCheckFailed, "The conditional request failed")
}

pub(crate) fn duplicate_item() -> Error {
    Error::new(ErrorKind::DuplicateItem, "Duplicate primary key exists in table")
}

pub(crate) fn batch_too_long(operation: &str) -> Error {
    Error::validation(format!("Too many items requested for the {operation} call"))
}

pub(crate) fn batch_repeats_key() -> Error {
    Error::validation("Provided list of item keys contains duplicates")
}

/// AWS has this text for a `WriteRequest` that has both members, or neither.
pub(crate) fn not_one_write() -> Error {
    crate::value::messages::several_types()
}

pub(crate) fn no_action() -> Error {
    Error::validation("Invalid Request: TransactWriteRequest should contain Delete or Put or Update request")
}

pub(crate) fn several_actions() -> Error {
    Error::validation("TransactItems can only contain one of Check, Put, Update or Delete")
}

pub(crate) fn transaction_repeats_item() -> Error {
    Error::validation("Transaction request cannot include multiple operations on one item")
}

pub(crate) fn transaction_too_large(bytes: usize) -> Error {
    Error::validation(format!(
        "Transaction payload size cannot exceed 4MB. Payload Size: {bytes}"
    ))
}

pub(crate) fn transaction_reads_too_much() -> Error {
    Error::validation("Payload in response is too large.")
}

pub(crate) fn transaction_cancelled(codes: &[&str]) -> Error {
    let codes = codes.join(", ");
    let text = format!("Transaction cancelled, please refer cancellation reasons for specific reasons [{codes}]");
    Error::new(ErrorKind::TransactionCanceled, text)
}
