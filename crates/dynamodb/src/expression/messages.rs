//! Errors of expressions and of the legacy parameters. `invalid` puts the member's name before those of an expression.

use std::fmt::Display;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::limits::{
    CONDITION_OPERANDS_MAX, KEY_CONDITIONS_MAX, LEGACY_ATTRIBUTES_MAX, PARENTHESES_MAX, REPEATED_NAME_BYTES_MAX,
};
use crate::protocol::error::{Error, ErrorKind};
use crate::protocol::messages::invalid_parameter;
use crate::value::Value;
use crate::value::messages::Wording;

/// How AWS's errors name the type of a path, which may be any type.
pub(crate) const ANY_TYPE: &str =
    "{S,SS,N,NS,B,BS,BOOL,NULL,L,M,HD,DOUBLE,FLOAT,HDS,FS,DOUBLESET,DICT,DECIMAL,INT,DECIMALSET,INTSET}";

// The request as a whole.

pub(crate) fn mixed_styles(legacy: &[&str], expressions: &[&str]) -> Error {
    let legacy = legacy.join(", ");
    let expressions = expressions.join(", ");
    Error::validation(format!(
        "Can not use both expression and non-expression parameters in the same request: Non-expression parameters: \
         {{{legacy}}} Expression parameters: {{{expressions}}}"
    ))
}

pub(crate) fn no_key_condition() -> Error {
    Error::validation("Either the KeyConditions or KeyConditionExpression parameter must be specified in the request.")
}

pub(crate) fn invalid(member: &str, error: &Error) -> Error {
    let message = &error.message;
    Error::validation(format!("Invalid {member}: {message}"))
}

// Placeholders.

pub(crate) fn placeholders_without_expression(member: &str, absent: Option<&str>) -> Error {
    let reason = absent.map(|member| format!(": {member} is null")).unwrap_or_default();
    Error::validation(format!("{member} can only be specified when using expressions{reason}"))
}

pub(crate) fn no_placeholders(member: &str) -> Error {
    Error::validation(format!("{member} must not be empty"))
}

pub(crate) fn malformed_placeholder(member: &str, key: &str) -> Error {
    Error::validation(format!("{member} contains invalid key: Syntax error; key: \"{key}\""))
}

pub(crate) fn placeholder_too_long(member: &str, size: Option<usize>) -> Error {
    let size = size.map(|size| format!(" size of key: {size}")).unwrap_or_default();
    Error::validation(format!(
        "{member} contains invalid key: The expression attribute map contains a key that is too long;{size}"
    ))
}

pub(crate) fn invalid_placeholder(member: &str, key: &str, mut error: Error) -> Error {
    if error.kind == ErrorKind::Validation {
        error.message = format!("{member} contains invalid value: {} for key {key}", error.message);
    }
    error
}

pub(crate) fn placeholders_too_large(members: &[&str]) -> Error {
    let combined = if members.len() > 1 { "Combined size of " } else { "" };
    let members = members.join(" and ");
    Error::validation(format!("{combined}{members} exceeds max size"))
}

pub(crate) fn unused_placeholders(member: &str, keys: &[&str]) -> Error {
    let keys = keys.join(", ");
    Error::validation(format!(
        "Value provided in {member} unused in expressions: keys: {{{keys}}}"
    ))
}

pub(crate) fn undefined_name(placeholder: &str) -> Error {
    Error::validation(format!(
        "An expression attribute name used in the document path is not defined; attribute name: {placeholder}"
    ))
}

pub(crate) fn undefined_value(placeholder: &str) -> Error {
    Error::validation(format!(
        "An expression attribute value used in expression is not defined; attribute value: {placeholder}"
    ))
}

/// AWS has no such error; the limit is Torc's own.
pub(crate) fn names_repeated_too_often() -> Error {
    Error::validation(format!(
        "The repeated uses of expression attribute names stand for more than {REPEATED_NAME_BYTES_MAX} bytes"
    ))
}

// Syntax and limits.

pub(crate) fn empty_expression() -> Error {
    Error::validation("The expression can not be empty;")
}

pub(crate) fn expression_too_long(size: Option<usize>) -> Error {
    let size = size.map(|size| format!(" expression size: {size}")).unwrap_or_default();
    Error::validation(format!("Expression size has exceeded the maximum allowed size;{size}"))
}

pub(crate) fn syntax(token: &str, near: &str) -> Error {
    Error::validation(format!("Syntax error; token: \"{token}\", near: \"{near}\""))
}

pub(crate) fn redundant_parentheses() -> Error {
    Error::validation("The expression has redundant parentheses;")
}

/// AWS has no such error; the limit is Torc's own.
pub(crate) fn too_many_parentheses() -> Error {
    Error::validation(format!(
        "The expression has more than {PARENTHESES_MAX} levels of parentheses;"
    ))
}

pub(crate) fn too_many_operators(count: usize) -> Error {
    Error::validation(format!(
        "The expression contains too many operators; operator count: {count}"
    ))
}

/// AWS has no such error; the limit is Torc's own.
pub(crate) fn condition_too_long() -> Error {
    Error::validation(format!(
        "The condition has more than {CONDITION_OPERANDS_MAX} operands or operators"
    ))
}

pub(crate) fn too_many_attributes(member: &str) -> Error {
    Error::validation(format!("{member} has more than {LEGACY_ATTRIBUTES_MAX} attributes"))
}

pub(crate) fn repeated_section(section: &str) -> Error {
    Error::validation(format!(
        "The \"{section}\" section can only be used once in an update expression;"
    ))
}

// Paths.

pub(crate) fn reserved_word(word: &str) -> Error {
    Error::validation(format!(
        "Attribute name is a reserved keyword; reserved keyword: {word}"
    ))
}

pub(crate) fn index_out_of_range(digits: &str) -> Error {
    Error::validation(format!(
        "List index is not within the allowable range; index: [{digits}]"
    ))
}

pub(crate) fn path_too_deep(levels: usize) -> Error {
    Error::validation(format!(
        "The document path has too many nesting levels; nesting levels: {levels}"
    ))
}

/// `verb` is `overlap` or `conflict`.
pub(crate) fn paths_clash(verb: &str, one: &impl Display, two: &impl Display) -> Error {
    Error::validation(format!(
        "Two document paths {verb} with each other; must remove or rewrite one of these paths; path one: {one}, \
         path two: {two}"
    ))
}

// Operators and functions.

pub(crate) fn unknown_function(name: &str) -> Error {
    Error::validation(format!("Invalid function name; function: {name}"))
}

/// `kind` is `a condition` or `an update`.
pub(crate) fn foreign_function(kind: &str, name: &str) -> Error {
    Error::validation(format!(
        "The function is not allowed in {kind} expression; function: {name}"
    ))
}

pub(crate) fn misplaced_function(name: &str) -> Error {
    Error::validation(format!(
        "The function is not allowed to be used this way in an expression; function: {name}"
    ))
}

pub(crate) fn operand_count(name: &str, count: usize) -> Error {
    Error::validation(format!(
        "Incorrect number of operands for operator or function; operator or function: {name}, number of operands: \
         {count}"
    ))
}

pub(crate) fn operand_type(name: &str, type_name: &str) -> Error {
    Error::validation(format!(
        "Incorrect operand type for operator or function; operator or function: {name}, operand type: {type_name}"
    ))
}

/// The spelling of the types, and `ADD` also for `DELETE`, are AWS's.
pub(crate) fn action_type(section: &str, value: &Value) -> Error {
    let type_name = match value {
        Value::S(_) => "STRING",
        Value::N(_) => "NUMBER",
        Value::B(_) => "Binary",
        Value::L(_) => "LIST",
        Value::M(_) => "MAP",
        _ => value.type_name(),
    };
    Error::validation(format!(
        "Incorrect operand type for operator or function; operator: {section}, operand type: {type_name}, typeSet: \
         ALLOWED_FOR_ADD_OPERAND"
    ))
}

pub(crate) fn path_required(name: &str) -> Error {
    Error::validation(format!(
        "Operator or function requires a document path; operator or function: {name}"
    ))
}

pub(crate) fn same_operand(name: &str, path: &impl Display) -> Error {
    Error::validation(format!(
        "The first operand must be distinct from the remaining operands for this operator or function; operator: \
         {name}, first operand: {path}"
    ))
}

pub(crate) fn too_many_in_operands(count: usize) -> Error {
    Error::validation(format!(
        "The IN operator is provided with too many operands; number of operands: {count}"
    ))
}

pub(crate) fn unknown_type(name: &str, wording: Wording) -> Error {
    let types = match wording {
        Wording::Newer => "S,SS,N,NS,B,BS,BOOL,NULL,L,M",
        Wording::Older => "N,BS,L,B,NULL,M,S,SS,NS,BOOL",
    };
    Error::validation(format!(
        "Invalid attribute type name found; type: {name}, valid types: {{{types}}}"
    ))
}

pub(crate) fn bounds_of_two_types(low: &Value, high: &Value) -> Error {
    bounds("same data type for lower and upper bounds", low, high)
}

pub(crate) fn reversed_bounds(low: &Value, high: &Value) -> Error {
    bounds("upper bound to be greater than or equal to lower bound", low, high)
}

fn bounds(rule: &str, low: &Value, high: &Value) -> Error {
    let [low, high] = [low, high].map(|value| match value {
        Value::S(text) => format!("S:{text}"),
        Value::N(number) => format!("N:{number}"),
        Value::B(bytes) => format!("B:{}", BASE64_STANDARD.encode(bytes)),
        _ => value.type_name().into(),
    });
    Error::validation(format!(
        "The BETWEEN operator requires {rule}; lower bound operand: AttributeValue: {{{low}}}, upper bound operand: \
         AttributeValue: {{{high}}}"
    ))
}

// Key conditions.

pub(crate) fn not_a_key_operator() -> Error {
    Error::validation("Invalid operator used in KeyConditionExpression")
}

pub(crate) fn nested_key_operation() -> Error {
    Error::validation("KeyConditionExpressions cannot contain nested operations")
}

pub(crate) fn nested_key() -> Error {
    Error::validation("KeyConditionExpressions cannot have conditions on nested attributes")
}

pub(crate) fn two_conditions_on_a_key() -> Error {
    Error::validation("KeyConditionExpressions must only contain one condition per key")
}

pub(crate) fn key_is_not_first(name: &str) -> Error {
    Error::validation(format!(
        "Invalid condition in KeyConditionExpression: {name} operator must have the key attribute as its first \
         operand"
    ))
}

pub(crate) fn two_keys_in_a_condition() -> Error {
    Error::validation("Invalid condition in KeyConditionExpression: Multiple attribute names used in one condition")
}

pub(crate) fn no_key_in_a_condition() -> Error {
    Error::validation("Invalid condition in KeyConditionExpression: No key attribute specified")
}

/// AWS has no such error; the limit is Torc's own.
pub(crate) fn too_many_key_conditions() -> Error {
    Error::validation(format!(
        "The number of query conditions exceeds the {KEY_CONDITIONS_MAX} attributes that a key can have"
    ))
}

// Errors of applying an update to its item.

pub(crate) fn missing_operand() -> Error {
    Error::validation("The provided expression refers to an attribute that does not exist in the item")
}

pub(crate) fn operand_of_wrong_type() -> Error {
    Error::validation("An operand in the update expression has an incorrect data type")
}

pub(crate) fn invalid_target() -> Error {
    Error::validation("The document path provided in the update expression is invalid for update")
}

pub(crate) fn update_too_large() -> Error {
    Error::validation("Item size to update has exceeded the maximum allowed size")
}

pub(crate) fn legacy_type_mismatch() -> Error {
    Error::validation("Type mismatch for attribute to update")
}

// The legacy parameters.

pub(crate) fn duplicate_attribute(name: &str) -> Error {
    invalid_parameter(format!("Duplicate value in attribute name: {name}"))
}

pub(crate) fn action_without_value() -> Error {
    invalid_parameter("Only DELETE action is allowed when no attribute value is specified")
}

pub(crate) fn legacy_action_type(action: &str, value: &Value) -> Error {
    let type_name = value.type_name();
    invalid_parameter(format!("{action} is not supported for the type {type_name}"))
}

pub(crate) fn operator_without_conditions() -> Error {
    Error::validation("ConditionalOperator cannot be used without Filter or Expected")
}

pub(crate) fn operator_with_one_condition() -> Error {
    Error::validation("ConditionalOperator can only be used when Filter or Expected has two or more elements")
}

pub(crate) fn expected_both(members: &str, name: &str) -> Error {
    invalid_parameter(format!("{members} cannot be used together for Attribute: {name}"))
}

pub(crate) fn expected_operator_without_value(operator: &str, name: &str) -> Error {
    invalid_parameter(format!(
        "Value or AttributeValueList must be used with ComparisonOperator: {operator} for Attribute: {name}"
    ))
}

pub(crate) fn expected_list_without_operator(name: &str) -> Error {
    invalid_parameter(format!(
        "AttributeValueList can only be used with a ComparisonOperator for Attribute: {name}"
    ))
}

pub(crate) fn expected_absent_with_value(name: &str) -> Error {
    invalid_parameter(format!(
        "Value cannot be used when Exists is false for Attribute: {name}"
    ))
}

pub(crate) fn expected_without_value(exists: bool, name: &str) -> Error {
    let exists = if exists { "true" } else { "null" };
    invalid_parameter(format!(
        "Value must be provided when Exists is {exists} for Attribute: {name}"
    ))
}

pub(crate) fn unknown_comparison(operator: &str) -> Error {
    invalid_parameter(format!("Unsupported ComparisonOperator: {operator}"))
}

pub(crate) fn argument_count(operator: &str) -> Error {
    invalid_parameter(format!(
        "Invalid number of argument(s) for the {operator} ComparisonOperator"
    ))
}

pub(crate) fn arguments_of_two_types() -> Error {
    invalid_parameter("AttributeValues inside AttributeValueList must be of same type")
}

pub(crate) fn argument_type(operator: &str, value: &Value) -> Error {
    let type_name = value.type_name();
    invalid_parameter(format!(
        "ComparisonOperator {operator} is not valid for {type_name} AttributeValue type"
    ))
}

pub(crate) fn reversed_range() -> Error {
    Error::validation(
        "The BETWEEN condition was provided a range where the lower bound is greater than the upper bound",
    )
}

pub(crate) fn key_condition_count() -> Error {
    Error::validation("Conditions can be of length 1 or 2 only")
}

pub(crate) fn not_indexable() -> Error {
    Error::validation("Attempted conditional constraint is not an indexable operation")
}
