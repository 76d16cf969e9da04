//! Redis's own encoding, RDB: its snapshot files, and the payloads of DUMP and RESTORE. This reads what Redis 6 to
//! 8.12 and Valkey up to 9.2 write, and writes the oldest form that holds a key. It does no IO of its own.
//!
//! ```text
//! file:     "REDIS" 4 digits, or "VALKEY" 3 digits | opcodes, and for each key: type, name, value | ff | CRC-64
//! payload:  type | value | version u16 LE | CRC-64
//! ```

mod bitmaps;
mod file;
mod foreign;
mod input;
mod lists;
mod output;
mod streams;
mod templates;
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
/// In Redis, the next key is never evicted.
const NO_EVICTION: u8 = 241;
/// In Redis, what modules have attached to the next key. In Valkey, slots that are being moved.
const KEY_METADATA: u8 = 243;
/// The longest string, compact list or element that is held in memory: four times the largest value of any bucket.
const HELD_STRING_BYTES_MAX: u64 = 32 << 20;

/// Why RDB data can't be read.
#[derive(Debug, PartialEq, Eq)]
pub struct Damage {
    /// How many bytes were read before the damage was noticed.
    pub offset: u64,
    /// The key that was being read.
    pub key: Option<Bytes>,
    pub what: String,
    /// The data may be intact, and have a form that a later release of Redis has added.
    pub is_too_new: bool,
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
        let kind = if damage.is_too_new { "Unknown" } else { "Bad" };
        Self::new(format!("ERR {kind} data format {damage}"))
    }
}

/// Verifies a payload's checksum, and returns a reader of its body that knows the payload's version.
fn open(payload: &[u8]) -> Result<Input<&[u8]>, Error> {
    const BAD_PAYLOAD: Error = Error::fixed("ERR DUMP payload version or checksum are wrong");
    let (covered, checksum) = payload.split_last_chunk().ok_or(BAD_PAYLOAD)?;
    let (body, version) = covered.split_last_chunk().ok_or(BAD_PAYLOAD)?;
    // Redis writes 0 in the payloads of its own log, as for HIMPORT and for slots that migrate.
    let checksum = u64::from_le_bytes(*checksum);
    if checksum != 0 && checksum != crc_fast::checksum(Crc64Redis, covered) {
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
    let encoding = loop {
        match input.byte()? {
            NO_EVICTION if !input.is_of_valkey() => {}
            KEY_METADATA if !input.is_of_valkey() => foreign::skip_key_metadata(&mut input)?,
            encoding => break encoding,
        }
    };
    if encoding == values::MODULE {
        let name = foreign::skip_module(&mut input)?;
        return Err(Error::new(format!(
            "ERR the value has the type {name} of a module, and Torc has no modules"
        )));
    }
    if let Some(why) = foreign::skip(encoding, &mut input)? {
        return Err(Error::new(format!("ERR the value can't be restored: {why}")));
    }
    let kind = values::kind_of(encoding, &input)?;
    values::read(encoding, &mut input, take)?;
    if let Some(why) = &input.excess {
        return Err(Error::new(format!("ERR the value can't be restored: {why}")));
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
