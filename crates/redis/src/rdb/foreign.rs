//! Passes over the values of types that Torc lacks, so that the keys after them can be read.

use std::io::Read;

use crate::rdb::Damage;
use crate::rdb::input::Input;

const VALKEY_PATH_HASH: u8 = 23;
const ARRAY: u8 = 28;
const RATE_LIMITER: u8 = 36;
/// The tags of an array's elements that are numbers of eight bytes. The others are strings.
const NUMBER_TAGS: [u64; 2] = [1, 2];

/// Skips a value and says why, if it is of such a type.
pub(super) fn skip(encoding: u8, input: &mut Input<impl Read>) -> Result<Option<String>, Damage> {
    let type_name = match (encoding, input.is_of_valkey()) {
        (VALKEY_PATH_HASH, true) => skip_path_hash(input).map(|()| "path hash")?,
        (ARRAY, false) => skip_array(input).map(|()| "array")?,
        (RATE_LIMITER, false) => input.length().map(|_| "GCRA")?,
        _ => return Ok(None),
    };
    Ok(Some(format!("it has the type {type_name}, which Torc lacks")))
}

fn skip_path_hash(input: &mut Input<impl Read>) -> Result<(), Damage> {
    for _ in 0..input.length()? {
        input.string()?;
        for _ in 0..input.length()? {
            input.string()?;
            input.string()?;
        }
    }
    Ok(())
}

fn skip_array(input: &mut Input<impl Read>) -> Result<(), Damage> {
    let count = input.length()?;
    let has_cursor = input.length()? == 1;
    input.skip_lengths(has_cursor.into())?;
    for _ in 0..count {
        input.skip_lengths(1)?;
        if NUMBER_TAGS.contains(&input.length()?) {
            input.array::<8>()?;
        } else {
            input.string()?;
        }
    }
    Ok(())
}

/// Skips what a module has saved, and returns the name of its type. That needs no module, since each value has a tag.
pub(super) fn skip_module(input: &mut Input<impl Read>) -> Result<String, Damage> {
    const LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let id = input.length()?;
    skip_module_values(input)?;
    Ok((1..=9)
        .map(|place| char::from(LETTERS[(id >> (64 - 6 * place)) as usize % 64]))
        .collect())
}

/// Skips what modules have attached to a key.
pub(super) fn skip_key_metadata(input: &mut Input<impl Read>) -> Result<(), Damage> {
    (0..input.length()?).try_for_each(|_| {
        input.array::<4>()?;
        skip_module_values(input)
    })
}

fn skip_module_values(input: &mut Input<impl Read>) -> Result<(), Damage> {
    loop {
        match input.length()? {
            0 => return Ok(()),
            1 | 2 => input.skip_lengths(1)?,
            3 => drop(input.array::<4>()?),
            4 => drop(input.array::<8>()?),
            5 => drop(input.string()?),
            _ => return Err(input.damage("the data of a module is damaged")),
        }
    }
}
