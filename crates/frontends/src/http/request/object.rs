//! Strict parsing of clients' JSON objects. serde would also accept an array of field values for a struct, which no
//! client means and no document describes. Nothing that will be refused is built in memory.

use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use crate::http::reply::problem::Problem;

/// Reads a body whose fields are all optional, as is the body itself. `what` describes it in the error.
pub(crate) fn read<T: DeserializeOwned + Default>(body: &[u8], what: &str) -> Result<T, Problem> {
    if body.is_empty() {
        return Ok(T::default());
    }
    parse(body).map_err(|why| Problem::bad_request(format!("the body is not {what}: {why}")))
}

/// Reads a body that is one object, or says in short why it is none. Editors may put a byte order mark before it.
pub(crate) fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, String> {
    if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [b'{', 0, ..] | [0, b'{', ..] = body {
        return Err("it is UTF-16, and JSON is sent as UTF-8; save it as that".to_owned());
    }
    match serde_json::from_slice(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body)) {
        Ok(Object(read)) => Ok(read),
        Err(error) => Err(format!("{:.300}", error.to_string())),
    }
}

/// A struct read from an object, and from nothing else.
#[derive(Debug)]
pub(crate) struct Object<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Fields(PhantomData)).map(Self)
    }
}

struct Fields<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for Fields<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
        T::deserialize(MapAccessDeserializer::new(fields))
    }
}

/// The first `MAX` items of a list, and how many it has.
pub(crate) struct Capped<T, const MAX: usize> {
    pub items: Vec<T>,
    pub count: usize,
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for Capped<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let items = Vec::new();
        let count = 0;
        deserializer.deserialize_seq(Self { items, count })
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for Capped<T, MAX> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Self, A::Error> {
        while self.count < MAX {
            let Some(item) = list.next_element()? else {
                return Ok(self);
            };
            self.items.push(item);
            self.count += 1;
        }
        while list.next_element::<IgnoredAny>()?.is_some() {
            self.count += 1;
        }
        Ok(self)
    }
}

/// A number or a string, as text. An untagged serde enum would first build whatever value is there.
pub(crate) struct NumberOrName(pub String);

impl<'de> Deserialize<'de> for NumberOrName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(String::new()))
    }
}

impl Visitor<'_> for NumberOrName {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number or a name")
    }

    fn visit_u64<E>(self, number: u64) -> Result<Self, E> {
        Ok(Self(number.to_string()))
    }

    fn visit_str<E>(self, name: &str) -> Result<Self, E> {
        Ok(Self(name.to_owned()))
    }
}
