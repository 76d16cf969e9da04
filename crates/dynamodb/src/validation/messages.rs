//! Errors of requests that do not fit the API's model, or name an unsupported operation. The misspellings are AWS's.

use std::fmt;

use crate::limits::OTHER_JSON_VALUES_MAX;
use crate::protocol::error::{Error, ErrorKind};
use crate::protocol::messages::{excerpt, serialization};
use crate::value::messages as value_messages;

const NAME_PATTERN: &str = "[a-zA-Z0-9_.-]+";

/// A constraint of the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Rule {
    NotNull,
    LengthMin(i64),
    LengthMax(i64),
    ValueMin(i64),
    ValueMax(i64),
    OneOf(&'static [&'static str]),
    NamePattern,
    HexadecimalPattern,
    /// An attribute name is too long. The text is the placeholder that stands for it, if there is one.
    AttributeName(Option<String>),
    /// Each key of a map must be a valid table name.
    TableKeys,
    /// The least and the greatest length of each list in a map.
    ListLengths(i64, i64),
    ArnFormat,
    ArnOfTable,
    ArnNameLength,
}

impl fmt::Display for Rule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotNull => write!(out, "Member must not be null"),
            Self::LengthMin(min) => write!(out, "Member must have length greater than or equal to {min}"),
            Self::LengthMax(max) => write!(out, "Member must have length less than or equal to {max}"),
            Self::ValueMin(min) => write!(out, "Member must have value greater than or equal to {min}"),
            Self::ValueMax(max) => write!(out, "Member must have value less than or equal to {max}"),
            Self::OneOf(all) => write!(out, "Member must satisfy enum value set: [{}]", all.join(", ")),
            Self::NamePattern => write!(out, "Member must satisfy regular expression pattern: {NAME_PATTERN}"),
            Self::HexadecimalPattern => {
                write!(out, "Member must satisfy regular expression pattern: ([0-9a-f]{{16}})+")
            }
            Self::AttributeName(None) => write!(out, "{}", value_messages::long_name().message),
            Self::AttributeName(Some(key)) => write!(out, "{} for key {key}", value_messages::long_name().message),
            Self::TableKeys => {
                let max = Self::LengthMax(255);
                let min = Self::LengthMin(3);
                let pattern = Self::NamePattern;
                write!(out, "Map keys must satisfy constraint: [{max}, {min}, {pattern}]")
            }
            Self::ListLengths(min, max) => {
                let max = Self::LengthMax(*max);
                let min = Self::LengthMin(*min);
                write!(out, "Map value must satisfy constraint: [{max}, {min}]")
            }
            Self::ArnFormat => write!(
                out,
                "Valid ARN format is 'arn:<awsPartition>:<vendor>:<region>:<subscriber>:resourceType/resourceName', \
                 where Resource name must have length less than or equal to 255, Resource name must have length \
                 greater than or equal to 3, Resource name must satisfy regular expression pattern: {NAME_PATTERN}"
            ),
            Self::ArnOfTable => write!(out, "Invalid resource type"),
            Self::ArnNameLength => write!(out, "Table name of ARN must have length greater than or equal to 3"),
        }
    }
}

pub(crate) fn detected(violations: &[String]) -> Error {
    let count = violations.len();
    let all = violations.join("; ");
    let plural = if count == 1 { "" } else { "s" };
    Error::validation(format!("{count} validation error{plural} detected: {all}"))
}

pub(crate) fn violation(value: &str, path: &str, rule: &Rule) -> String {
    match rule {
        Rule::AttributeName(_) => rule.to_string(),
        Rule::NotNull => format!("Value null at '{path}' failed to satisfy constraint: {rule}"),
        _ => format!("Value '{value}' at '{path}' failed to satisfy constraint: {rule}"),
    }
}

pub(crate) fn violation_at(path: &str, rule: &Rule) -> String {
    format!("Value at '{path}' failed to satisfy constraint: {rule}")
}

/// AWS's text lists `UPDATE_NEW` for `UPDATED_NEW`, and in the next function `ALL` for `AND`.
pub(crate) fn unknown_return_values() -> String {
    let rule = Rule::OneOf(&["ALL_OLD", "UPDATED_OLD", "ALL_NEW", "UPDATE_NEW", "NONE"]);
    format!("Failed to satisfy constraint: {rule}")
}

pub(crate) fn unknown_conditional_operator() -> String {
    format!("Failed to satisfy constraint: {}", Rule::OneOf(&["ALL", "OR"]))
}

pub(crate) fn bad_table_name(text: &str, rule: &Rule) -> Error {
    detected(&[violation(&excerpt(text), "tableName", rule)])
}

pub(crate) fn no_table_name() -> Error {
    Error::validation("The parameter 'TableName' is required but was not present in the request")
}

pub(crate) fn no_writes() -> Error {
    Error::validation("The requestItems parameter is required for BatchWriteItem")
}

pub(crate) fn too_many_other_values() -> Error {
    Error::validation(format!(
        "The request has more than {OTHER_JSON_VALUES_MAX} JSON values in keys, expressions and parameters; split it"
    ))
}

pub(crate) fn not_convertible(token: &str, class: &str) -> Error {
    serialization(format!("{token} cannot be converted to {class}"))
}

pub(crate) fn unexpected_structure() -> Error {
    serialization("Start of structure or map found where not expected")
}

pub(crate) fn unexpected_list(class: &str) -> Error {
    serialization(format!("Unrecognized collection type {class}"))
}

pub(crate) fn unexpected_token() -> Error {
    serialization("Unexpected token received from parser")
}

pub(crate) fn unexpected_field() -> Error {
    serialization("Unexpected field type")
}

pub(crate) fn unexpected_value() -> Error {
    serialization("Unexpected value type in payload")
}

pub(crate) fn not_a_collection() -> Error {
    let class = "sun.reflect.generics.reflectiveObjects.ParameterizedTypeImpl";
    serialization(format!(
        "class {class} cannot be cast to class java.lang.Class ({class} and java.lang.Class are in module java.base of \
         loader 'bootstrap')"
    ))
}

pub(crate) fn not_bytes() -> Error {
    serialization("only base-64-encoded strings are convertible to bytes")
}

pub(crate) fn base64_length(length: usize) -> Error {
    serialization(format!(
        "Base64 encoded length is expected a multiple of 4 bytes but found: {length}"
    ))
}

pub(crate) fn unknown_operation() -> Error {
    Error::new(ErrorKind::UnknownOperation, "")
}

pub(crate) fn refused_operation(name: &str, advice: &str) -> Error {
    Error::new(
        ErrorKind::UnknownOperation,
        format!("Torc does not serve {name}. {advice}"),
    )
}
