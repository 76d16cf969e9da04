//! A request's JSON as a tree that borrows from the body. Operations read it after validation has checked its types, so
//! the accessors return no errors: a member that is absent, null or of another type is `None`.

use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use crate::limits::{JSON_VALUES_MAX, NESTING_MAX};
use crate::protocol::{error, messages};

/// Each level of an attribute value takes two of JSON, and a request wraps it in fewer than ten.
const DEPTH_MAX: usize = 2 * NESTING_MAX + 16;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Json<'a> {
    Null,
    Bool(bool),
    Integer(i64),
    Float(f64),
    Text(Cow<'a, str>),
    List(Vec<Json<'a>>),
    /// The members, in the order of the request.
    Object(Vec<(Cow<'a, str>, Json<'a>)>),
}

pub(crate) struct Parsed<'a> {
    pub json: Json<'a>,
    /// True if some values were nested too deeply for any valid request, and were replaced with null.
    pub is_cut: bool,
    /// The number of values, as [`Json::count`] counts them.
    pub values: usize,
}

impl<'a> Json<'a> {
    pub(crate) fn parse(body: &'a [u8]) -> error::Result<Parsed<'a>> {
        // Checking the whole body at once is faster than checking each string.
        let body = str::from_utf8(body).map_err(|_| messages::not_json())?;
        let mut from = serde_json::Deserializer::from_str(body);
        let tally = Tally::default();
        let json = Builder {
            depth: 0,
            tally: &tally,
        }
        .deserialize(&mut from);
        match json.and_then(|json| from.end().map(|()| json)) {
            Ok(json) => Ok(Parsed {
                json,
                is_cut: tally.is_cut.get(),
                values: tally.values.get(),
            }),
            Err(_) if tally.values.get() > JSON_VALUES_MAX => Err(messages::too_many_values()),
            Err(_) => Err(messages::not_json()),
        }
    }

    /// The number of values in this tree, including its root.
    pub(crate) fn count(&self) -> usize {
        1 + match self {
            Self::List(elements) => elements.iter().map(Self::count).sum(),
            Self::Object(members) => members.iter().map(|(_, value)| value.count()).sum(),
            _ => 0,
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Json<'a>> {
        let (_, value) = self.as_object()?.iter().rfind(|(known, _)| known == name)?;
        Some(value).filter(|value| !matches!(value, Self::Null))
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_text()
    }

    pub(crate) fn bool(&self, name: &str) -> Option<bool> {
        self.get(name)?.as_bool()
    }

    pub(crate) fn integer(&self, name: &str) -> Option<i64> {
        self.get(name)?.as_integer()
    }

    /// A timestamp, which is sent in seconds, as milliseconds since 1970. An earlier one counts as 0.
    pub(crate) fn time_ms(&self, name: &str) -> Option<u64> {
        let seconds = match self.get(name)? {
            Self::Integer(seconds) => *seconds as f64,
            Self::Float(seconds) => *seconds,
            _ => return None,
        };
        Some((seconds * 1_000.0).round() as u64)
    }

    pub(crate) fn list(&self, name: &str) -> Option<&[Json<'a>]> {
        self.get(name)?.as_list()
    }

    /// The entries of a member that is a map.
    pub(crate) fn map(&self, name: &str) -> Option<&[(Cow<'a, str>, Json<'a>)]> {
        self.get(name)?.as_object()
    }

    pub(crate) fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Like AWS, this also accepts some strings as booleans.
    pub(crate) fn as_bool(&self) -> Option<bool> {
        let is_one_of = |text: &str, words: [&str; 3]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
        match self {
            Self::Bool(value) => Some(*value),
            Self::Text(text) if is_one_of(text, ["true", "yes", "1"]) => Some(true),
            Self::Text(text) if is_one_of(text, ["false", "no", "0"]) => Some(false),
            _ => None,
        }
    }

    /// A number's fraction is dropped, and the result is clamped to the range of `i64`.
    pub(crate) fn as_integer(&self) -> Option<i64> {
        match self {
            Self::Integer(number) => Some(*number),
            Self::Float(number) => Some(*number as i64),
            _ => None,
        }
    }

    pub(crate) fn as_list(&self) -> Option<&[Json<'a>]> {
        match self {
            Self::List(elements) => Some(elements),
            _ => None,
        }
    }

    pub(crate) fn as_object(&self) -> Option<&[(Cow<'a, str>, Json<'a>)]> {
        match self {
            Self::Object(members) => Some(members),
            _ => None,
        }
    }
}

/// What the parse of one body has met so far.
#[derive(Default)]
struct Tally {
    /// The number of JSON values, which `JSON_VALUES_MAX` limits.
    values: Cell<usize>,
    /// True if a value nested too deeply was replaced by null.
    is_cut: Cell<bool>,
}

/// The serde visitor that builds the `Json` of one value at nesting level `depth`.
#[derive(Clone, Copy)]
struct Builder<'t> {
    depth: usize,
    tally: &'t Tally,
}

impl<'a> DeserializeSeed<'a> for Builder<'_> {
    type Value = Json<'a>;

    fn deserialize<D: Deserializer<'a>>(self, from: D) -> Result<Json<'a>, D::Error> {
        self.tally.values.set(self.tally.values.get() + 1);
        if self.tally.values.get() > JSON_VALUES_MAX {
            return Err(Error::custom("too many values"));
        }
        if self.depth == DEPTH_MAX {
            self.tally.is_cut.set(true);
            // serde_json skips without recursion.
            return from.deserialize_ignored_any(IgnoredAny).map(|_| Json::Null);
        }
        let depth = self.depth + 1;
        from.deserialize_any(Self { depth, ..self })
    }
}

/// Reads the name of a member, which does not count as a value.
struct Key;

impl<'a> DeserializeSeed<'a> for Key {
    type Value = Cow<'a, str>;

    fn deserialize<D: Deserializer<'a>>(self, from: D) -> Result<Cow<'a, str>, D::Error> {
        from.deserialize_str(self)
    }
}

impl<'a> Visitor<'a> for Key {
    type Value = Cow<'a, str>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a name")
    }

    fn visit_borrowed_str<E: Error>(self, name: &'a str) -> Result<Cow<'a, str>, E> {
        Ok(name.into())
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<Cow<'a, str>, E> {
        Ok(name.to_owned().into())
    }
}

impl<'a> Visitor<'a> for Builder<'_> {
    type Value = Json<'a>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E: Error>(self) -> Result<Json<'a>, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Json<'a>, E> {
        Ok(Json::Bool(value))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Json<'a>, E> {
        Ok(Json::Integer(number))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Json<'a>, E> {
        Ok(Json::Integer(number.try_into().unwrap_or(i64::MAX)))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Json<'a>, E> {
        Ok(Json::Float(number))
    }

    fn visit_borrowed_str<E: Error>(self, text: &'a str) -> Result<Json<'a>, E> {
        Ok(Json::Text(text.into()))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Json<'a>, E> {
        Ok(Json::Text(text.to_owned().into()))
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut from: A) -> Result<Json<'a>, A::Error> {
        let mut elements = Vec::with_capacity(1);
        while let Some(element) = from.next_element_seed(self)? {
            elements.push(element);
        }
        Ok(Json::List(elements))
    }

    fn visit_map<A: MapAccess<'a>>(self, mut from: A) -> Result<Json<'a>, A::Error> {
        let Some(first) = from.next_entry_seed(Key, self)? else {
            return Ok(Json::Object(Vec::new()));
        };
        // Most objects are attribute values, with one member.
        let Some(second) = from.next_entry_seed(Key, self)? else {
            return Ok(Json::Object(vec![first]));
        };
        let mut members = Vec::with_capacity(4);
        members.push(first);
        members.push(second);
        while let Some(member) = from.next_entry_seed(Key, self)? {
            members.push(member);
        }
        Ok(Json::Object(members))
    }
}

#[cfg(test)]
mod tests {
    use super::{JSON_VALUES_MAX, Json, messages};

    #[test]
    fn the_last_of_two_members_counts_and_null_is_absent() {
        let json = Json::parse(br#"{"a": 1, "\u0061": 2.9, "b": null, "c": "Yes"}"#)
            .unwrap()
            .json;
        assert_eq!(
            (json.integer("a"), json.has("b"), json.bool("c")),
            (Some(2), false, Some(true))
        );
    }

    #[test]
    fn what_is_not_json_has_an_error_without_text() {
        let unclosed = "[".repeat(100_000);
        for body in [
            &b""[..],
            b"{} {}",
            b"{\"a\": \"\xff\"}",
            br#"{"a": "\ud800"}"#,
            unclosed.as_bytes(),
        ] {
            assert_eq!(Json::parse(body).err(), Some(messages::not_json()));
        }
    }

    #[test]
    fn the_tree_has_a_bounded_depth_and_number_of_values() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert_eq!(
            [80, 81, 100_000].map(|depth| Json::parse(nested(depth).as_bytes()).unwrap().is_cut),
            [false, true, true]
        );
        let zeros = format!("[{}0]", "0,".repeat(JSON_VALUES_MAX));
        assert_eq!(Json::parse(zeros.as_bytes()).err(), Some(messages::too_many_values()));
    }
}
