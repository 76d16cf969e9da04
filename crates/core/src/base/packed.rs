//! Binary serialization for the cluster's state and for consistent buckets. Numbers are LEB128, lists are
//! length-prefixed, and the first byte is a version. Every read is bounds-checked.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::cursor::{Cursor, Malformed, push_bytes, push_varint};

pub(crate) fn to_bytes(version: u8, value: &impl Packed) -> Bytes {
    let mut out = Vec::with_capacity(256);
    out.push(version);
    value.pack(&mut out);
    out.into()
}

/// Reads what [`to_bytes`] gave; `None` if it is malformed, or of another version.
pub(crate) fn from_bytes<T: Packed>(version: u8, bytes: &[u8]) -> Option<T> {
    read(version, Cursor::new(bytes))
}

/// As [`from_bytes`], without a copy of a [large piece](Cursor::bytes).
pub(crate) fn from_shared<T: Packed>(version: u8, bytes: &Bytes) -> Option<T> {
    read(version, Cursor::sharing(bytes))
}

fn read<T: Packed>(version: u8, mut cursor: Cursor<'_>) -> Option<T> {
    cursor.u8().ok().filter(|found| *found == version)?;
    let value = T::unpack(&mut cursor).ok()?;
    (cursor.left() == 0).then_some(value)
}

/// A value with a binary encoding.
pub(crate) trait Packed: Sized {
    fn pack(&self, out: &mut Vec<u8>);
    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed>;
}

/// Encodes a struct as its fields in order. A field that is forgotten here is a compile error.
macro_rules! structs {
    ($($type:ident { $($field:tt)* })*) => {$(
        impl Packed for $type {
            fn pack(&self, out: &mut Vec<u8>) {
                $(self.$field.pack(out);)*
            }

            fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
                Ok(Self { $($field: Packed::unpack(from)?),* })
            }
        }
    )*};
}

/// Encodes an enum as the variant's tag and its fields. Each field is given as a pair: its name or position, and a
/// variable to bind it to. A tag is never reused for another variant.
macro_rules! enums {
    ($($type:ident { $($tag:literal $kind:ident { $($field:tt $name:ident)* })* })*) => {$(
        impl Packed for $type {
            fn pack(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$kind { $($field: $name),* } => {
                        out.push($tag);
                        $($name.pack(out);)*
                    })*
                }
            }

            fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
                Ok(match from.u8()? {
                    $($tag => Self::$kind { $($field: Packed::unpack(from)?),* },)*
                    _ => return Err(Malformed),
                })
            }
        }
    )*};
}

pub(crate) use {enums, structs};

macro_rules! numbers {
    ($($type:ident)*) => {$(
        impl Packed for $type {
            fn pack(&self, out: &mut Vec<u8>) {
                push_varint(out, u64::from(*self));
            }

            fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
                from.varint()?.try_into().map_err(|_| Malformed)
            }
        }
    )*};
}

numbers! { u8 u16 u32 u64 }

/// The sign is the lowest bit, so that a small negative number is short too.
impl Packed for i64 {
    fn pack(&self, out: &mut Vec<u8>) {
        push_varint(out, ((self << 1) ^ (self >> 63)) as u64);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let number = from.varint()?;
        Ok((number >> 1) as Self ^ -((number & 1) as Self))
    }
}

impl Packed for bool {
    fn pack(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        match from.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(Malformed),
        }
    }
}

impl Packed for Arc<str> {
    fn pack(&self, out: &mut Vec<u8>) {
        push_bytes(out, self.as_bytes());
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let length = from.count(1)?;
        let text = std::str::from_utf8(from.take(length)?);
        text.map(Self::from).map_err(|_| Malformed)
    }
}

impl Packed for Bytes {
    fn pack(&self, out: &mut Vec<u8>) {
        push_bytes(out, self);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        from.bytes()
    }
}

impl<T: Packed> Packed for Box<T> {
    fn pack(&self, out: &mut Vec<u8>) {
        T::pack(self, out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        T::unpack(from).map(Self::new)
    }
}

impl<T: Packed> Packed for Option<T> {
    fn pack(&self, out: &mut Vec<u8>) {
        self.is_some().pack(out);
        self.iter().for_each(|value| value.pack(out));
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        bool::unpack(from)?.then(|| T::unpack(from)).transpose()
    }
}

impl<A: Packed, B: Packed> Packed for (A, B) {
    fn pack(&self, out: &mut Vec<u8>) {
        self.0.pack(out);
        self.1.pack(out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Ok((A::unpack(from)?, B::unpack(from)?))
    }
}

impl<A: Packed, B: Packed, C: Packed> Packed for (A, B, C) {
    fn pack(&self, out: &mut Vec<u8>) {
        self.0.pack(out);
        self.1.pack(out);
        self.2.pack(out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Ok((A::unpack(from)?, B::unpack(from)?, C::unpack(from)?))
    }
}

fn pack_all<'a, T: Packed + 'a>(values: impl ExactSizeIterator<Item = &'a T>, out: &mut Vec<u8>) {
    push_varint(out, values.len() as u64);
    values.for_each(|value| value.pack(out));
}

/// Each item takes at least a byte.
fn unpack_all<T: Packed, C: FromIterator<T>>(from: &mut Cursor<'_>) -> Result<C, Malformed> {
    let count = from.count(1)?;
    (0..count).map(|_| T::unpack(from)).collect()
}

impl<T: Packed> Packed for Vec<T> {
    fn pack(&self, out: &mut Vec<u8>) {
        pack_all(self.iter(), out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        unpack_all(from)
    }
}

impl<T: Packed, const N: usize> Packed for SmallVec<T, N> {
    fn pack(&self, out: &mut Vec<u8>) {
        pack_all(self.iter(), out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        unpack_all(from)
    }
}

impl<K: Packed + Ord, V: Packed> Packed for BTreeMap<K, V> {
    fn pack(&self, out: &mut Vec<u8>) {
        push_varint(out, self.len() as u64);
        for (key, value) in self {
            key.pack(out);
            value.pack(out);
        }
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        unpack_all(from)
    }
}
