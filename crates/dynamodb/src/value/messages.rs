//! Errors of attribute values.

use crate::protocol::error::Error;
use crate::protocol::messages::{QUOTE_BYTES_MAX, excerpt, invalid_parameter, serialization};

pub(crate) fn not_a_number(text: &str) -> Error {
    Error::validation(format!(
        "The parameter cannot be converted to a numeric value: {}",
        excerpt(text)
    ))
}

/// Only [`Wording::Older`] has a separate error for an empty number.
pub(crate) fn empty_number() -> Error {
    Error::validation("The parameter cannot be converted to a numeric value")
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

/// `of` is `string` or `number`. The grammar and the two spaces are AWS's.
pub(crate) fn empty_set(of: &str) -> Error {
    invalid_parameter(format!("An {of} set  may not be empty"))
}

pub(crate) fn empty_binary_set() -> Error {
    invalid_parameter("Binary sets should not be empty")
}

/// Which of AWS's two validators of attribute values to imitate. Their texts differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wording {
    Newer,
    /// The texts of BatchWriteItem, Scan and PartiQL.
    Older,
}

/// `set_type` is `SS`, `NS` or `BS`.
pub(crate) fn duplicates(set_type: &str, members: &[&str], wording: Wording) -> Error {
    let (quote, comma) = match (wording, set_type) {
        (Wording::Older, "NS") => return Error::validation("Input collection contains duplicates"),
        (Wording::Newer, "NS") => return invalid_parameter("Input collection contains duplicates."),
        (Wording::Older, _) => ("", ", "),
        (Wording::Newer, "SS") => ("\"", ", "),
        (Wording::Newer, _) => ("\"", ","),
    };
    // This many members are enough to fill any excerpt.
    let members = members.iter().take(QUOTE_BYTES_MAX);
    let members: Vec<_> = members
        .map(|member| format!("{quote}{}{quote}", excerpt(member)))
        .collect();
    let of_type = if set_type == "BS" { "of type BS" } else { "" };
    let members = members.join(comma);
    invalid_parameter(format!(
        "Input collection [{}]{of_type} contains duplicates.",
        excerpt(&members)
    ))
}

pub(crate) fn null_in_set() -> Error {
    invalid_parameter("A set may not contain null")
}

pub(crate) fn empty_name() -> Error {
    Error::validation("Empty attribute name")
}

pub(crate) fn long_name() -> Error {
    Error::validation("Attribute name is too large, must be less than 65536 bytes")
}

pub(crate) fn nested_too_deeply() -> Error {
    Error::validation(
        "Nesting Levels have exceeded supported limits: Attributes in the item have nested levels beyond supported \
         limit",
    )
}

pub(crate) fn not_base64() -> Error {
    serialization("Invalid last non-pad Base64 character dectected")
}
