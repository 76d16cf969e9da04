//! The functions of `string` that take a pattern.

use std::ops::Range;

use crate::library::buffer::{Buffer, PIECE_BYTES};
use crate::library::native::{none, one};
use crate::library::string::part;
use crate::library::string::pattern::Matcher;
use crate::metering::meter;
use crate::vm::call::{Call, Results};
use crate::vm::table::Table;
use crate::vm::value::{Function, Value};
use crate::vm::{Result, Vm, first};

pub(crate) fn find(call: &Call) -> Results {
    let text = call.text(1)?;
    let pattern = call.text(2)?;
    let mut matcher = Matcher::new(call, &text);
    let found = if call.value(4).is_true() || is_plain(call.vm, &pattern)? {
        locate(call.vm, &text, &pattern, start(call, &text)?)?.map(|at| at..at + pattern.len())
    } else {
        search(call, &mut matcher, &text)?
    };
    match found {
        Some(found) => Ok([vec![(found.start + 1).into(), found.end.into()], matcher.captures()?].concat()),
        None => one(Value::Nil),
    }
}

fn is_plain(vm: &Vm, pattern: &[u8]) -> Result<bool> {
    for byte in pattern {
        vm.tick()?;
        if b"^$*+?.([%-".contains(byte) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Finds the needle in the text from `at` on. It searches for the needle's first bytes in one piece of the text at a
/// time, so that the script can pause in between.
pub(crate) fn locate(vm: &Vm, text: &[u8], needle: &[u8], mut at: usize) -> Result<Option<usize>> {
    let head = &needle[..needle.len().min(32)];
    while at + needle.len() <= text.len() {
        let piece = &text[at..text.len().min(at + PIECE_BYTES + head.len())];
        let offset = memchr::memmem::find(piece, head);
        meter::work_on(offset.map_or(piece.len(), |offset| offset + needle.len()));
        vm.tick()?;
        match offset {
            Some(offset) if text[at + offset..].starts_with(needle) => return Ok(Some(at + offset)),
            Some(offset) => at += offset + 1,
            None => at += PIECE_BYTES,
        }
    }
    Ok(None)
}

pub(crate) fn first_match(call: &Call) -> Results {
    let text = call.text(1)?;
    let mut matcher = Matcher::new(call, &text);
    search(call, &mut matcher, &text)?.map_or_else(|| one(Value::Nil), |found| matcher.captures_or(&text[found]))
}

fn start(call: &Call, text: &[u8]) -> Result<usize> {
    Ok(text.len() - part(text, call.integer_or(3, 1)?, -1).len())
}

fn search(call: &Call, matcher: &mut Matcher, text: &[u8]) -> Result<Option<Range<usize>>> {
    let pattern = call.text(2)?;
    let start = start(call, text)?;
    match pattern.strip_prefix(b"^") {
        Some(pattern) => matcher.search(pattern, start..=start),
        None => matcher.search(&pattern, start..=text.len()),
    }
}

pub(crate) fn all_matches(call: &Call) -> Results {
    let state = Table::list(vec![call.text(1)?.into(), call.text(2)?.into(), 0.into()]);
    one(Function::native(next_match, state.into()))
}

fn next_match(call: &Call) -> Results {
    if let Value::Table(state) = call.bound
        && let (Value::Text(text), Value::Text(pattern), Value::Number(start)) = (state.at(1), state.at(2), state.at(3))
    {
        let mut matcher = Matcher::new(call, &text);
        if let Some(found) = matcher.search(&pattern, start as usize..=text.len())? {
            state.set(3, found.end + usize::from(found.is_empty()));
            return matcher.captures_or(&text[found]);
        }
    }
    none()
}

pub(crate) fn substitute(call: &Call) -> Results {
    let text = call.text(1)?;
    let pattern = call.text(2)?;
    let count_max = call.integer_or(4, i64::MAX)?;
    let is_replacement = matches!(call.value(3).kind(), "string" | "number" | "function" | "table");
    call.check(is_replacement, 3, "string/function/table expected")?;
    let (pattern, last) = pattern
        .strip_prefix(b"^")
        .map_or((&*pattern, text.len()), |pattern| (pattern, 0));
    let mut matcher = Matcher::new(call, &text);
    let mut out = Buffer::new(call.vm);
    let mut count = 0;
    let mut copied = 0;
    let mut start = 0;
    while count < count_max
        && let Some(found) = matcher.search(pattern, start..=last)?
    {
        out.push(&text[copied..found.start])?;
        count += 1;
        copied = found.end;
        start = found.end + usize::from(found.is_empty());
        replace(call, &matcher, &text[found], &mut out)?;
    }
    out.push(&text[copied..])?;
    Ok(vec![out.into(), count.into()])
}

fn replace(call: &Call, matcher: &Matcher, whole: &[u8], out: &mut Buffer) -> Result<()> {
    let replacement = match call.value(3).clone() {
        function @ Value::Function(_) => first(call.vm.call(function, matcher.captures_or(whole)?)?),
        table @ Value::Table(_) => call.vm.index(table, &matcher.capture(0, whole)?, None)?,
        _ => return expand(&call.text(3)?, matcher, whole, out),
    };
    match replacement.to_text() {
        Some(text) => out.push(&*text),
        None if replacement.is_true() => {
            Err(call.error(format!("invalid replacement value (a {})", replacement.kind())))
        }
        None => out.push(whole),
    }
}

fn expand(mut template: &[u8], matcher: &Matcher, whole: &[u8], out: &mut Buffer) -> Result<()> {
    while let Some(at) = memchr::memchr(b'%', template) {
        out.push(&template[..at])?;
        match template.get(at + 1).copied().unwrap_or(0) {
            b'0' => out.push(whole)?,
            digit @ b'1'..=b'9' => {
                let capture = matcher.capture(usize::from(digit - b'1'), whole)?;
                out.push(capture.to_text().as_deref().unwrap_or_default())?;
            }
            other => out.push([other])?,
        }
        template = template.get(at + 2..).unwrap_or_default();
    }
    out.push(template)
}
