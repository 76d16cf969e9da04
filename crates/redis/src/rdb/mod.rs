//! Redis's own encoding, RDB: its snapshot files, and the payloads of DUMP and RESTORE. This reads what Redis 6 to 8
//! and Valkey write, and writes the oldest form that holds a key. It does no IO of its own.
//!
//! ```text
//! file:     "REDIS" 4 digits, or "VALKEY" 3 digits | opcodes, and for each key: type, name, value | ff | CRC-64
//! payload:  type | value | version u16 LE | CRC-64
//! ```

mod file;
mod input;
mod lists;
mod output;
mod streams;
mod values;

use std::fmt;

use bytes::Bytes;
use crc_fast::CrcAlgorithm::Crc64Redis;
use torc_txn::Kind;
use torc_txn::limits::HELD_BYTES_MAX;

use crate::backup::element::Element;
use crate::protocol::error::Error;

pub use file::{Found, is_file, read_base, read_file};
use input::Input;
pub(crate) use output::{dump, dump_libraries};

/// The opcode before the text of a library of functions.
const LIBRARY: u8 = 245;
/// Valkey counts its versions from here, and has other types than Redis from 22 on.
const VALKEY_VERSION_MIN: u32 = 80;

/// Why RDB data can't be read.
#[derive(Debug, PartialEq, Eq)]
pub struct Damage {
    /// How many bytes were read before the damage was noticed.
    pub offset: u64,
    /// The key that was being read.
    pub key: Option<Bytes>,
    pub what: String,
}

impl fmt::Display for Damage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "at byte {}", self.offset)?;
        if let Some(key) = &self.key {
            write!(
                formatter,
                ", in the key \"{}\"",
                key[..key.len().min(128)].escape_ascii()
            )?;
        }
        write!(formatter, ": {}", self.what)
    }
}

impl From<Damage> for Error {
    fn from(damage: Damage) -> Self {
        Self::new(format!("ERR Bad data format {damage}"))
    }
}

/// Verifies a payload's checksum, and returns a reader of its body that knows the payload's version.
fn open(payload: &[u8]) -> Result<Input<&[u8]>, Error> {
    const BAD_PAYLOAD: Error = Error::fixed("ERR DUMP payload version or checksum are wrong");
    let (covered, checksum) = payload.split_last_chunk().ok_or(BAD_PAYLOAD)?;
    let (body, version) = covered.split_last_chunk().ok_or(BAD_PAYLOAD)?;
    if crc_fast::checksum(Crc64Redis, covered) != u64::from_le_bytes(*checksum) {
        return Err(BAD_PAYLOAD);
    }
    let mut input = Input::new(body, HELD_BYTES_MAX as u64);
    input.unpacked_bytes_left = HELD_BYTES_MAX as u64;
    input.version = u16::from_le_bytes(*version).into();
    Ok(input)
}

/// Gives each element of a payload of DUMP to `take`.
pub(crate) fn restore(payload: &[u8], take: &mut dyn FnMut(Element) -> Result<(), Error>) -> Result<Kind, Error> {
    let mut input = open(payload)?;
    let encoding = input.byte()?;
    if encoding == values::MODULE {
        let name = values::skip_module(&mut input)?;
        return Err(Error::new(format!(
            "ERR the value has the type {name} of a module, and Torc has no modules"
        )));
    }
    let kind = values::kind_of(encoding, &input)?;
    values::read(encoding, &mut input, take)?;
    if let Some(why) = &input.excess {
        return Err(input.damage(why).into());
    }
    if !input.is_at_end() {
        return Err(input.damage("more follows the value").into());
    }
    Ok(kind)
}

/// Gives the source text of each library in a payload of FUNCTION DUMP to `take`.
pub(crate) fn restore_libraries(payload: &[u8], take: &mut dyn FnMut(Bytes) -> Result<(), Error>) -> Result<(), Error> {
    let mut input = open(payload)?;
    while !input.is_at_end() {
        if input.byte()? != LIBRARY {
            return Err(Error::fixed("ERR given type is not a function"));
        }
        take(input.string()?)?;
    }
    Ok(())
}
