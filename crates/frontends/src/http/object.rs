//! JSON objects that clients send. serde takes an array of the fields' values for a struct as well, which nobody means and no
//! document tells of.

use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, Deserializer, MapAccess, Visitor};

use crate::http::problem::Problem;

/// Reads a body all of whose fields may be left out; so may the body. `what` it should be is for the error.
pub(crate) fn read<T: DeserializeOwned + Default>(body: &[u8], what: &str) -> Result<T, Problem> {
    if body.is_empty() {
        return Ok(T::default());
    }
    match serde_json::from_slice(body) {
        Ok(Object(read)) => Ok(read),
        Err(error) => Err(Problem::bad_request(format!(
            "the body is not {what}: {:.300}",
            error.to_string()
        ))),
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
