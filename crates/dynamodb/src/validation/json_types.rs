//! Checks that a request's JSON has the types of the API model. The first mistake in the order of the request is
//! reported, in the words of AWS's Java parser. A *shape* is the type that the model gives a value.

use crate::protocol::error::{Error, Result};
use crate::protocol::json::Json;
use crate::validation::items::ATTRIBUTE_VALUE;
use crate::validation::messages;
use crate::validation::shapes::{Member, Shape};
use crate::value::messages::not_base64;

/// The Java package of AWS's classes, which its errors name.
const PACKAGE: &str = "com.amazonaws.dynamodb.v20120810";

/// Whether a value is a member of a structure or an element of a collection. AWS words the error differently for each.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    Member,
    Element,
}

pub(super) fn check(members: &[Member], object: &Json<'_>) -> Result<()> {
    for (name, json) in object.as_object().unwrap_or_default() {
        if let Some(member) = members.iter().find(|member| member.name == name) {
            value(&member.shape, json, Position::Member)?;
        }
    }
    Ok(())
}

fn value(shape: &Shape, json: &Json<'_>, position: Position) -> Result<()> {
    match (shape, json) {
        (_, Json::Null) => Ok(()),
        (Shape::AttributeValue, Json::Object(_)) => check(ATTRIBUTE_VALUE, json),
        (Shape::Structure(_, members), Json::Object(_)) => check(members, json),
        (Shape::Map(shape) | Shape::Tables(shape, _), Json::Object(entries)) => {
            (entries.iter()).try_for_each(|(_, json)| value(shape, json, Position::Element))
        }
        (Shape::List(shape, _), Json::List(elements)) => {
            (elements.iter()).try_for_each(|json| value(shape, json, Position::Element))
        }
        (Shape::Blob, Json::Text(text)) => base64(text),
        (Shape::Bool, _) if json.as_bool().is_some() => Ok(()),
        (Shape::Integer(_) | Shape::Long(_) | Shape::Time, Json::Integer(_) | Json::Float(_)) => Ok(()),
        (_, Json::Text(_)) if is_text(shape) => Ok(()),
        _ => Err(mismatch(shape, json, position)),
    }
}

fn is_text(shape: &Shape) -> bool {
    use Shape::{AttributeName, Choice, Hexadecimal, Name, NameOrArn, Text};
    matches!(
        shape,
        Text(_) | Choice(_) | Name | NameOrArn | AttributeName | Hexadecimal(_)
    )
}

/// Accepts exactly the texts that `BASE64_STANDARD` decodes, without decoding them.
fn base64(text: &str) -> Result<()> {
    if !text.len().is_multiple_of(4) {
        return Err(messages::base64_length(text.len()));
    }
    let digits = text.trim_end_matches('=').as_bytes();
    // The bits of the last digit that belong to no byte must be 0.
    let ends_well = match (text.len() - digits.len(), digits.last()) {
        (0, _) => true,
        (1, Some(last)) => b"AEIMQUYcgkosw048".contains(last),
        (2, Some(last)) => b"AQgw".contains(last),
        _ => false,
    };
    let is_digit = |byte: &u8| byte.is_ascii_alphanumeric() | (*byte == b'+') | (*byte == b'/');
    // Without a branch for each byte, the compiler checks many at once.
    let is_valid = digits
        .iter()
        .fold(ends_well, |is_valid, byte| is_valid & is_digit(byte));
    if is_valid { Ok(()) } else { Err(not_base64()) }
}

#[cold]
fn mismatch(shape: &Shape, json: &Json<'_>, position: Position) -> Error {
    let token = match json {
        Json::Object(_) => return messages::unexpected_structure(),
        Json::List(_) if matches!(shape, Shape::Map(_) | Shape::Tables(..)) => {
            return messages::unexpected_list(&class(shape));
        }
        Json::List(_) => return messages::unexpected_list(&format!("class {}", class(shape))),
        Json::Bool(true) => "TRUE_VALUE",
        Json::Bool(false) => "FALSE_VALUE",
        Json::Integer(_) => "NUMBER_VALUE",
        Json::Float(_) => "DECIMAL_VALUE",
        Json::Text(_) | Json::Null => "STRING_VALUE",
    };
    match shape {
        Shape::Blob => messages::not_bytes(),
        Shape::Bool if json.as_text().is_some() => messages::unexpected_token(),
        Shape::AttributeValue | Shape::Structure(..) if position == Position::Element => messages::unexpected_value(),
        Shape::List(..) | Shape::Map(_) if position == Position::Element => messages::not_a_collection(),
        Shape::AttributeValue | Shape::Structure(..) | Shape::List(..) | Shape::Map(_) | Shape::Tables(..) => {
            messages::unexpected_field()
        }
        _ => messages::not_convertible(token, class(shape).rsplit('.').next().unwrap_or_default()),
    }
}

/// The name of the Java class that AWS uses for a shape.
fn class(shape: &Shape) -> String {
    match shape {
        Shape::Bool => "java.lang.Boolean".into(),
        Shape::Integer(_) => "java.lang.Integer".into(),
        Shape::Long(_) => "java.lang.Long".into(),
        Shape::Time => "java.util.Date".into(),
        Shape::Blob => "java.nio.ByteBuffer".into(),
        Shape::AttributeValue => format!("{PACKAGE}.AttributeValue"),
        Shape::Structure(name, _) => format!("{PACKAGE}.{name}"),
        Shape::List(of, _) => format!("java.util.List<{}>", class(of)),
        Shape::Map(of) | Shape::Tables(of, _) => format!("java.util.Map<java.lang.String, {}>", class(of)),
        _ => "java.lang.String".into(),
    }
}
