//! The JSON form of messages, which follows protobuf's mapping: 64-bit numbers are strings, bytes are base64, enums are
//! names, and a field with its default value is left out.

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use serde_json::{Map, Value};

use crate::protocol::error::{Error, Result};

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// A message, or the type of one of its fields. `names` are those of an enum's values, by number; else it is empty.
pub(crate) trait Json: Default + PartialEq {
    fn to_json(&self, names: &[&str]) -> Value;
    fn from_json(value: &Value, names: &[&str]) -> Result<Self>;
}

/// Declares messages, with their protobuf encoding and their JSON form. `as` gives a field's name in etcd where Rust's
/// differs, and `in` the names of an enum's values.
macro_rules! messages {
    ($(
        $(#[doc = $doc:literal])*
        $message:ident {
            $($(#[$attribute:meta])+ $field:ident: $type:ty $(, as $name:literal)? $(, in $names:expr)?;)*
        }
    )+) => {$(
        $(#[doc = $doc])*
        #[derive(Clone, PartialEq, prost::Message)]
        pub struct $message {
            $($(#[$attribute])+ pub $field: $type,)*
        }

        impl $crate::protocol::json::Json for $message {
            fn to_json(&self, _: &[&str]) -> serde_json::Value {
                let fields = [$($crate::protocol::json::written(
                    [$($name,)? stringify!($field)][0],
                    &self.$field,
                    [$($names,)? &[] as &[&str]][0],
                ),)*];
                $crate::protocol::json::object_of(fields)
            }

            fn from_json(value: &serde_json::Value, _: &[&str]) -> $crate::protocol::error::Result<Self> {
                let _object = $crate::protocol::json::fields_of(value)?;
                Ok(Self {$(
                    $field: $crate::protocol::json::read(
                        _object,
                        stringify!($field),
                        [$($names,)? &[] as &[&str]][0],
                    )?,
                )*})
            }
        }
    )+};
}
pub(crate) use messages;

pub(crate) fn written<T: Json>(name: &str, field: &T, names: &[&str]) -> Option<(String, Value)> {
    (*field != T::default()).then(|| (name.to_owned(), field.to_json(names)))
}

pub(crate) fn object_of<const N: usize>(fields: [Option<(String, Value)>; N]) -> Value {
    Value::Object(fields.into_iter().flatten().collect())
}

pub(crate) fn fields_of(value: &Value) -> Result<&Map<String, Value>> {
    value.as_object().ok_or_else(|| Error::invalid("expected an object"))
}

/// Reads a field under either of its spellings, such as `range_end` and `rangeEnd`.
pub(crate) fn read<T: Json>(object: &Map<String, Value>, name: &str, names: &[&str]) -> Result<T> {
    fn letters(text: &str) -> impl Iterator<Item = u8> {
        (text.bytes().filter(|byte| *byte != b'_')).map(|byte| byte.to_ascii_lowercase())
    }
    match object.iter().find(|(key, _)| letters(key).eq(letters(name))) {
        None | Some((_, Value::Null)) => Ok(T::default()),
        Some((_, value)) => T::from_json(value, names).map_err(|error| Error::invalid(format!("{name}: {error}"))),
    }
}

fn integer<T: TryFrom<i128>>(value: &Value) -> Result<T> {
    let number = match value {
        Value::Number(number) => number.as_i128().or_else(|| whole(number.as_f64()?)),
        Value::String(text) => text.parse().ok().or_else(|| whole(text.parse().ok()?)),
        _ => None,
    };
    let number = number.and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| Error::invalid("expected an integer of 64 bits"))
}

/// A whole number that is written as `30.0` or `3e1`, unless it is so large that it may have been rounded.
fn whole(number: f64) -> Option<i128> {
    (number.fract() == 0.0 && number.abs() < (1_u64 << f64::MANTISSA_DIGITS) as f64).then_some(number as i128)
}

impl Json for i64 {
    fn to_json(&self, _: &[&str]) -> Value {
        self.to_string().into()
    }

    fn from_json(value: &Value, _: &[&str]) -> Result<Self> {
        integer(value)
    }
}

impl Json for u64 {
    fn to_json(&self, _: &[&str]) -> Value {
        self.to_string().into()
    }

    fn from_json(value: &Value, _: &[&str]) -> Result<Self> {
        integer(value)
    }
}

/// An enum.
impl Json for i32 {
    fn to_json(&self, names: &[&str]) -> Value {
        let name = usize::try_from(*self).ok().and_then(|number| names.get(number));
        name.map_or((*self).into(), |name| (*name).into())
    }

    fn from_json(value: &Value, names: &[&str]) -> Result<Self> {
        let named = names.iter().position(|name| value == name).map(|number| number as i32);
        let number = named.or_else(|| integer(value).ok());
        number.ok_or_else(|| Error::invalid(format!("expected one of {}", names.join(", "))))
    }
}

impl Json for bool {
    fn to_json(&self, _: &[&str]) -> Value {
        (*self).into()
    }

    fn from_json(value: &Value, _: &[&str]) -> Result<Self> {
        value.as_bool().ok_or_else(|| Error::invalid("expected true or false"))
    }
}

impl Json for String {
    fn to_json(&self, _: &[&str]) -> Value {
        self.as_str().into()
    }

    fn from_json(value: &Value, _: &[&str]) -> Result<Self> {
        (value.as_str().map(str::to_owned)).ok_or_else(|| Error::invalid("expected a string"))
    }
}

impl Json for Bytes {
    fn to_json(&self, _: &[&str]) -> Value {
        BASE64.encode(self).into()
    }

    /// Takes base64's URL-safe alphabet too.
    fn from_json(value: &Value, _: &[&str]) -> Result<Self> {
        let text = value.as_str().map(|text| text.replace('-', "+").replace('_', "/"));
        let bytes = text.and_then(|text| BASE64.decode(text).ok());
        bytes
            .map(Bytes::from)
            .ok_or_else(|| Error::invalid("expected a string in base64"))
    }
}

impl<T: Json> Json for Vec<T> {
    fn to_json(&self, names: &[&str]) -> Value {
        self.iter().map(|item| item.to_json(names)).collect()
    }

    fn from_json(value: &Value, names: &[&str]) -> Result<Self> {
        let items = value.as_array().ok_or_else(|| Error::invalid("expected an array"))?;
        items.iter().map(|item| T::from_json(item, names)).collect()
    }
}

impl<T: Json> Json for Option<T> {
    fn to_json(&self, names: &[&str]) -> Value {
        self.as_ref().map_or(Value::Null, |some| some.to_json(names))
    }

    fn from_json(value: &Value, names: &[&str]) -> Result<Self> {
        T::from_json(value, names).map(Some)
    }
}

impl<T: Json> Json for Box<T> {
    fn to_json(&self, names: &[&str]) -> Value {
        T::to_json(self, names)
    }

    fn from_json(value: &Value, names: &[&str]) -> Result<Self> {
        T::from_json(value, names).map(Box::new)
    }
}
