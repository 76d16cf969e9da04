//! Reads a snapshot file, and cuts its keys into the pieces that an import takes.

use std::io::Read;

use bytes::Bytes;

use crate::backup::piece::Piece;
use crate::protocol::number;
use crate::rdb::input::Input;
use crate::rdb::{Damage, HELD_STRING_BYTES_MAX, KEY_METADATA, LIBRARY, NO_EVICTION, foreign, templates, values};

/// Types count up from 0, and opcodes down from 255.
const OPCODE_MIN: u8 = 128;
/// In Redis, the field names of compact hashes. In Valkey, a write that came while the snapshot was sent to a replica.
const TEMPLATE_OR_WRITE: u8 = 242;
const SLOT_SIZES: u8 = 244;
const MODULE_DATA: u8 = 247;
const IDLE_TIME: u8 = 248;
const FREQUENCY: u8 = 249;
const AUX: u8 = 250;
const SIZES: u8 = 251;
const EXPIRES_MS: u8 = 252;
const EXPIRES_SECONDS: u8 = 253;
const DATABASE: u8 = 254;
const END: u8 = 255;
/// Older files have no checksum.
const CHECKSUM_VERSION_MIN: u32 = 5;
/// The longest string that is read, which is Redis's default limit too.
const STRING_BYTES_MAX: u64 = 512 << 20;
/// The longest line with a length in RESP: a mark, 20 digits, and the line's end.
const LINE_BYTES_MAX: usize = 23;

/// One item of an RDB file. The items are reported in the file's order.
#[derive(Debug)]
pub enum Found {
    /// A key, or a part of a large one.
    Key { database: u64, key: Bytes, piece: Piece },
    /// A command that applies to the keys before it.
    Write { database: u64, words: Vec<Bytes> },
    /// Libraries of functions belong to no database.
    Library(Piece),
    /// A key of a module's type, which Torc can't hold.
    Foreign {
        database: u64,
        key: Bytes,
        type_name: String,
    },
    /// What a module keeps beside its keys.
    ModuleData { type_name: String },
    /// The database that is selected at the start of the replication stream which follows this file.
    FirstDatabase(u64),
    /// The file is that of a shard of a cluster. This comes for each slot that has keys.
    Slot,
    /// A key or a write that Torc can't hold, or without a `database` a library. Pieces of it may have come, but no
    /// last one, and they may lack elements. `key` is empty if it is too long itself.
    Skipped {
        database: Option<u64>,
        key: Bytes,
        why: String,
    },
}

/// True if these first bytes of a file are the magic number of RDB.
pub fn is_file(start: &[u8]) -> bool {
    start.first_chunk().and_then(version_in).is_some()
}

fn version_in(magic: &[u8; 9]) -> Option<u32> {
    let digits = magic.strip_prefix(b"REDIS").or(magic.strip_prefix(b"VALKEY"))?;
    u32::try_from(number::cursor(digits)?).ok()
}

/// Reads a file up to its checksum, and no further. `stamp` goes into each piece, to tell this import's pieces from
/// those of any other.
///
/// # Errors
/// The first error of `visit`, or [`Damage`]. Only the checksum at the end shows most damage. The base of an
/// append-only log is refused, as it lacks the later writes.
pub fn read_file<E: From<Damage>>(
    source: impl Read,
    stamp: u64,
    visit: &mut dyn FnMut(Found) -> Result<(), E>,
) -> Result<(), E> {
    read(source, stamp, false, visit)
}

/// [`read_file`] for a caller that applies the later writes too, so the file may be the base of an append-only log.
///
/// # Errors
/// The first error of `visit`, or [`Damage`].
pub fn read_base<E: From<Damage>>(
    source: impl Read,
    stamp: u64,
    visit: &mut dyn FnMut(Found) -> Result<(), E>,
) -> Result<(), E> {
    read(source, stamp, true, visit)
}

fn read<E: From<Damage>>(
    source: impl Read,
    stamp: u64,
    may_be_base: bool,
    visit: &mut dyn FnMut(Found) -> Result<(), E>,
) -> Result<(), E> {
    let input = &mut Input::new(source, STRING_BYTES_MAX);
    input.held_bytes_max = HELD_STRING_BYTES_MAX;
    input.version = version_in(&input.array()?).ok_or_else(|| input.damage("this is no RDB file"))?;
    let mut database = 0;
    let mut expires_ms = None;
    loop {
        // What was skipped of auxiliary fields and of modules is no loss.
        input.excess = None;
        match input.byte()? {
            END => break,
            DATABASE => database = input.length()?,
            EXPIRES_MS => expires_ms = Some(input.time()?.unwrap_or(0)),
            EXPIRES_SECONDS => expires_ms = Some(u64::from(u32::from_le_bytes(input.array()?)) * 1_000),
            LIBRARY => visit(read_library(input)?)?,
            TEMPLATE_OR_WRITE if input.is_of_valkey() => visit(read_write(database, input)?)?,
            TEMPLATE_OR_WRITE => templates::read_template(input)?,
            NO_EVICTION if !input.is_of_valkey() => {}
            MODULE_DATA => visit(Found::ModuleData {
                type_name: foreign::skip_module(input)?,
            })?,
            AUX => {
                let name = input.string()?;
                let value = input.string()?;
                if (name == "aof-base" || name == "aof-preamble") && value == "1" && !may_be_base {
                    let why = "it is the start of an append-only file, and lacks the later writes; name its folder";
                    return Err(input.refusal(why).into());
                }
                if name == "slot-info" {
                    visit(Found::Slot)?;
                }
                if let Some(first) = number::cursor(&value)
                    && name == "repl-stream-db"
                {
                    visit(Found::FirstDatabase(first))?;
                }
            }
            SLOT_SIZES => {
                input.skip_lengths(3)?;
                visit(Found::Slot)?;
            }
            opcode @ (KEY_METADATA | IDLE_TIME | FREQUENCY | SIZES) => skip(opcode, input)?,
            values::MODULE => {
                let key = input.string()?;
                let type_name = foreign::skip_module(input)?;
                visit(Found::Foreign {
                    database,
                    key,
                    type_name,
                })?;
                expires_ms = None;
            }
            opcode @ OPCODE_MIN.. => return Err(input.unknown(&format!("the opcode {opcode}")).into()),
            encoding => {
                let key = input.string()?;
                let expires_ms = expires_ms.take();
                input.key = Some(key.clone());
                read_key(encoding, input, &mut |number, piece| {
                    let key = key.clone();
                    let piece = piece.placed(number, stamp, expires_ms);
                    visit(Found::Key { database, key, piece })
                })?;
                if let Some(why) = input.excess.take() {
                    let database = Some(database);
                    visit(Found::Skipped { database, key, why })?;
                }
                input.key = None;
            }
        }
    }
    if input.version >= CHECKSUM_VERSION_MIN {
        // A server with `rdbchecksum no` writes 0.
        let right = input.checksum();
        let said = u64::from_le_bytes(input.array()?);
        if said != right && said != 0 {
            return Err(input
                .refusal("the checksum does not match, so some byte before it is damaged")
                .into());
        }
    }
    Ok(())
}

fn read_library(input: &mut Input<impl Read>) -> Result<Found, Damage> {
    let text = input.string()?;
    Ok(match input.excess.take() {
        None => Found::Library(Piece::of_library(text)),
        Some(why) => Found::Skipped {
            database: None,
            key: "a library of functions".into(),
            why,
        },
    })
}

/// Reads a command in RESP.
fn read_write(database: u64, input: &mut Input<impl Read>) -> Result<Found, Damage> {
    let mut words = Vec::new();
    let mut bytes = 0;
    for _ in 0..read_line(b"*", input)? {
        let length = read_line(b"$", input)?;
        let word = input.bytes(length)?;
        if input.array()? != *b"\r\n" {
            return Err(input.damage("a write is damaged"));
        }
        bytes += length + size_of::<Bytes>() as u64;
        if bytes <= HELD_STRING_BYTES_MAX {
            words.push(word);
        }
    }
    if bytes <= HELD_STRING_BYTES_MAX {
        return Ok(Found::Write { database, words });
    }
    Ok(Found::Skipped {
        database: Some(database),
        key: words[..words.len().min(2)].join(&b' ').into(),
        why: format!("this write has more than {HELD_STRING_BYTES_MAX} bytes"),
    })
}

/// Reads a line such as `*3` or `$5`.
fn read_line(mark: &[u8], input: &mut Input<impl Read>) -> Result<u64, Damage> {
    let mut line = Vec::new();
    while !line.ends_with(b"\r\n") && line.len() < LINE_BYTES_MAX {
        line.push(input.byte()?);
    }
    let digits = line.strip_prefix(mark).and_then(|rest| rest.strip_suffix(b"\r\n"));
    (digits.and_then(number::cursor)).ok_or_else(|| input.damage("a write is damaged"))
}

/// Skips the data of an opcode that only matters to a running Redis, such as a key's idle time.
fn skip(opcode: u8, input: &mut Input<impl Read>) -> Result<(), Damage> {
    match opcode {
        KEY_METADATA if input.is_of_valkey() => {
            input.string()?;
            (0..input.length()?).try_for_each(|_| input.skip_lengths(2))
        }
        KEY_METADATA => foreign::skip_key_metadata(input),
        SIZES => input.skip_lengths(2),
        IDLE_TIME => input.skip_lengths(1),
        _ => input.byte().map(drop),
    }
}

/// Reads one key's value, and passes each of its pieces to `give` with the piece's number.
fn read_key<E: From<Damage>>(
    encoding: u8,
    input: &mut Input<impl Read>,
    give: &mut dyn FnMut(u64, Piece) -> Result<(), E>,
) -> Result<(), E> {
    if let Some(why) = foreign::skip(encoding, input)? {
        input.excess = Some(why);
        return Ok(());
    }
    let kind = values::kind_of(encoding, input)?;
    let mut elements = Vec::new();
    let mut bytes = 0;
    let mut number = 0;
    let mut is_too_long = input.excess.is_some();
    values::read(encoding, input, &mut |element| {
        is_too_long |= element.bytes() as u64 > HELD_STRING_BYTES_MAX;
        if is_too_long {
            return Ok(());
        }
        if Piece::ends_before(elements.len(), bytes, element.bytes()) {
            give(number, Piece::of(kind, &std::mem::take(&mut elements), false))?;
            bytes = 0;
            number += 1;
        }
        bytes += element.bytes();
        elements.push(element);
        Ok::<_, E>(())
    })?;
    if is_too_long {
        input.record_long_string();
    }
    // Some releases of Redis save empty keys, and none loads them.
    if elements.is_empty() || input.excess.is_some() {
        Ok(())
    } else {
        give(number, Piece::of(kind, &elements, true))
    }
}
