//! The compact hashes of Redis 8.10. Hashes with the same field names share a *template* of them, and hold only values.
//!
//! ```text
//! template, in a file:  id | count | names
//! names, in a payload:  0, a listpack  |  1, count, names
//! values:               a listpack of the template's id and the values  |  in a file the id, and a string for each
//! ```

use std::io::Read;
use std::rc::Rc;

use bytes::Bytes;

use crate::backup::element::Element;
use crate::rdb::Damage;
use crate::rdb::input::Input;
use crate::rdb::lists::{Items, Layout};

/// The encodings of hashes that bring their names along, and of those that refer to a template of their file.
pub(super) const NAMED_LISTPACK: u8 = 29;
const REFERRING_LISTPACK: u8 = 30;
const NAMED_STRINGS: u8 = 31;
pub(super) const REFERRING_STRINGS: u8 = 32;
/// About the memory that a name or a template takes beside its bytes.
const OVERHEAD_BYTES: u64 = 64;

/// Reads a template of a file, and keeps it in `input`.
pub(super) fn read_template(input: &mut Input<impl Read>) -> Result<(), Damage> {
    let id = input.length()?;
    let names = counted_names(input)?;
    if let Some(why) = &input.excess {
        return Err(input.refusal(format!("a template of hashes can't be held: {why}")));
    }
    input.template_bytes = with_name(input, input.template_bytes, &[])?;
    input.template_bytes += names.iter().map(|name| OVERHEAD_BYTES + name.len() as u64).sum::<u64>();
    input.templates.insert(id, names);
    Ok(())
}

pub(super) fn read_hash<E: From<Damage>>(
    encoding: u8,
    input: &mut Input<impl Read>,
    take: &mut dyn FnMut(Element) -> Result<(), E>,
) -> Result<(), E> {
    let field = |name: &Bytes, value| Element::Field {
        name: name.clone(),
        value,
        expires_ms: None,
    };
    let names = match encoding {
        NAMED_LISTPACK | NAMED_STRINGS => Some(own_names(input)?),
        _ => None,
    };
    if !matches!(encoding, NAMED_LISTPACK | REFERRING_LISTPACK) {
        let names = match names {
            Some(names) => names,
            None => input.length().and_then(|id| template(input, id))?,
        };
        return names.iter().try_for_each(|name| take(field(name, input.string()?)));
    }
    let whole = input.string()?;
    if input.excess.is_some() {
        return Ok(());
    }
    let damaged = || input.damage("the values of a compact hash are damaged");
    let mut values = Items::new(Layout::Listpack, &whole).ok_or_else(damaged)?;
    let id = values.integer().ok_or_else(damaged)?;
    for name in names.map_or_else(|| template(input, id as u64), Ok)?.iter() {
        take(field(name, values.text().ok_or_else(damaged)?))?;
    }
    if values.is_empty() {
        Ok(())
    } else {
        Err(damaged().into())
    }
}

fn template(input: &Input<impl Read>, id: u64) -> Result<Rc<[Bytes]>, Damage> {
    let names = input.templates.get(&id).cloned();
    names.ok_or_else(|| input.damage(format!("a hash has the template {id}, which is missing")))
}

fn own_names(input: &mut Input<impl Read>) -> Result<Rc<[Bytes]>, Damage> {
    let whole = match input.length()? {
        0 => input.string()?,
        1 => return counted_names(input),
        form => return Err(input.unknown(&format!("the form {form} of a hash's names"))),
    };
    let damaged = || input.damage("the names of a compact hash are damaged");
    let mut items = Items::new(Layout::Listpack, &whole).ok_or_else(damaged)?;
    let mut names = Vec::new();
    let mut bytes = input.template_bytes;
    while !items.is_empty() {
        let name = items.text().ok_or_else(damaged)?;
        bytes = with_name(input, bytes, &name)?;
        names.push(name);
    }
    Ok(names.into())
}

fn counted_names(input: &mut Input<impl Read>) -> Result<Rc<[Bytes]>, Damage> {
    let mut names = Vec::new();
    let mut bytes = input.template_bytes;
    for _ in 0..input.length()? {
        let name = input.string()?;
        bytes = with_name(input, bytes, &name)?;
        names.push(name);
    }
    Ok(names.into())
}

/// The memory that names take with one more. It may be a quarter of the input's longest string.
fn with_name(input: &Input<impl Read>, bytes: u64, name: &[u8]) -> Result<u64, Damage> {
    let limit = input.string_bytes_max / 4;
    let bytes = bytes + OVERHEAD_BYTES + name.len() as u64;
    if bytes > limit {
        return Err(input.refusal(format!(
            "the field names of compact hashes take more than {limit} bytes"
        )));
    }
    Ok(bytes)
}
