//! Errors of attribute values.

use crate::error::{Error, ErrorKind};
use crate::messages::invalid_parameter;

pub(crate) fn not_a_number(text: &str) -> Error {
    let colon = if text.is_empty() { "" } else { ": " };
    Error::validation(format!(
        "The parameter cannot be converted to a numeric value{colon}{text}"
    ))
}

pub(crate) fn too_many_digits() -> Error {
    Error::validation("Attempting to store more than 38 significant digits in a Number")
}

pub(crate) fn number_overflow() -> Error {
    Error::validation("Number overflow. Attempting to store a number with magnitude larger than supported range")
}

pub(crate) fn number_underflow() -> Error {
    Error::validation("Number underflow. Attempting to store a number with magnitude smaller than supported range")
}

pub(crate) fn no_type() -> Error {
    Error::validation("Supplied AttributeValue is empty, must contain exactly one of the supported datatypes")
}

pub(crate) fn several_types() -> Error {
    Error::validation(
        "Supplied AttributeValue has more than one datatypes set, must contain exactly one of the supported datatypes",
    )
}

pub(crate) fn false_null() -> Error {
    invalid_parameter("Null attribute value types must have the value of true")
}

/// Of `string` or `number`. The grammar and the two spaces are AWS's.
pub(crate) fn empty_set(of: &str) -> Error {
    invalid_parameter(format!("An {of} set  may not be empty"))
}

pub(crate) fn empty_binary_set() -> Error {
    invalid_parameter("Binary sets should not be empty")
}

pub(crate) fn duplicate_strings(members: &str) -> Error {
    invalid_parameter(format!("Input collection [{members}] contains duplicates."))
}

pub(crate) fn duplicate_numbers() -> Error {
    Error::validation("Input collection contains duplicates")
}

pub(crate) fn duplicate_binaries(members: &str) -> Error {
    invalid_parameter(format!("Input collection [{members}]of type BS contains duplicates."))
}

pub(crate) fn nested_too_deeply() -> Error {
    Error::validation(
        "Nesting Levels have exceeded supported limits: Attributes in the item have nested levels beyond supported \
         limit",
    )
}

pub(crate) fn not_base64() -> Error {
    Error::new(ErrorKind::Serialization, "Invalid Base64")
}
