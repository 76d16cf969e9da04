//! The optional first line of a script or library, such as `#!lua name=mylib`.

use bytes::Bytes;

use crate::limits::{SCRIPT_BYTES_MAX, SHEBANG_BYTES_MAX};
use crate::protocol::error::{Error, Result};
use crate::protocol::word::Word;

/// A first line such as `#!lua name=x`.
pub(super) struct Shebang<'a> {
    pub engine: &'a [u8],
    pub options: Vec<&'a [u8]>,
}

/// Splits a text into its shebang, if it has one, and its Lua source. Refuses a text that is too long.
pub(super) fn split_shebang(text: &Bytes) -> Result<(Option<Shebang<'_>>, Bytes)> {
    if text.len() > SCRIPT_BYTES_MAX {
        return Err(Error::new(format!(
            "ERR the script has {} bytes, and the limit is {SCRIPT_BYTES_MAX}; pass data as arguments",
            text.len()
        )));
    }
    if !text.starts_with(b"#!") {
        return Ok((None, text.clone()));
    }
    let Some(end) = text.iter().take(SHEBANG_BYTES_MAX).position(|&byte| byte == b'\n') else {
        return Err(Error::new(format!(
            "ERR Invalid script shebang: its line must end within {SHEBANG_BYTES_MAX} bytes"
        )));
    };
    let mut words = text[2..end].split(u8::is_ascii_whitespace);
    let engine = words.next().unwrap_or_default();
    let options = words.filter(|word| !word.is_empty()).collect();
    Ok((Some(Shebang { engine, options }), text.slice(end..)))
}

/// The value of `name=value` or `name="value"`.
pub(super) fn value_of<'a>(option: &'a [u8], name: &str) -> Option<&'a [u8]> {
    match option
        .split_at_checked(name.len())
        .filter(|(start, _)| start.is(name))?
        .1
    {
        [b'=', b'"', value @ .., b'"'] | [b'=', b'\'', value @ .., b'\''] | [b'=', value @ ..] => Some(value),
        _ => None,
    }
}
