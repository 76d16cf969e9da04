//! Writes a stored item as JSON, without building its values. Each function returns `None` if the bytes are malformed.

use std::io::Write;

use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;
use torc_txn::codec::{Reader, put_bytes};

use crate::limits::NESTING_MAX;
use crate::protocol::reply::{ITEM_FOLLOWS, Member, write_text};
use crate::value::Item;
use crate::value::stored::{self, StoredItem};

pub(crate) fn write_item(item: &StoredItem, out: &mut Vec<u8>) -> Option<()> {
    let mut from = Reader::new(&item.0);
    from.number()?;
    members(&mut from, out, 1)
}

fn members(from: &mut Reader<'_>, out: &mut Vec<u8>, level: usize) -> Option<()> {
    all(from, out, *b"{}", |from, out| {
        text(from, out)?;
        out.push(b':');
        value(from, out, level)
    })
}

fn value(from: &mut Reader<'_>, out: &mut Vec<u8>, level: usize) -> Option<()> {
    if level > NESTING_MAX {
        return None;
    }
    match from.byte()? {
        stored::S => text(from, begin(out, r#"{"S":"#))?,
        stored::N => number(from, begin(out, r#"{"N":"#))?,
        stored::B => binary(from, begin(out, r#"{"B":"#))?,
        stored::TRUE => out.extend(br#"{"BOOL":true"#),
        stored::FALSE => out.extend(br#"{"BOOL":false"#),
        stored::NULL => out.extend(br#"{"NULL":true"#),
        stored::L => all(from, begin(out, r#"{"L":"#), *b"[]", |from, out| {
            value(from, out, level + 1)
        })?,
        stored::M => members(from, begin(out, r#"{"M":"#), level + 1)?,
        stored::SS => all(from, begin(out, r#"{"SS":"#), *b"[]", text)?,
        stored::NS => all(from, begin(out, r#"{"NS":"#), *b"[]", number)?,
        stored::BS => all(from, begin(out, r#"{"BS":"#), *b"[]", binary)?,
        _ => return None,
    }
    out.push(b'}');
    Some(())
}

fn begin<'a>(out: &'a mut Vec<u8>, text: &str) -> &'a mut Vec<u8> {
    out.extend_from_slice(text.as_bytes());
    out
}

fn all(
    from: &mut Reader<'_>,
    out: &mut Vec<u8>,
    [open, close]: [u8; 2],
    each: impl Fn(&mut Reader<'_>, &mut Vec<u8>) -> Option<()>,
) -> Option<()> {
    out.push(open);
    for index in 0..from.number()? {
        out.extend((index > 0).then_some(b','));
        each(from, out)?;
    }
    out.push(close);
    Some(())
}

fn text(from: &mut Reader<'_>, out: &mut Vec<u8>) -> Option<()> {
    write_text(from.slice()?, out)
}

fn number(from: &mut Reader<'_>, out: &mut Vec<u8>) -> Option<()> {
    out.push(b'"');
    stored::decimal(from)?.push_as_text(out);
    out.push(b'"');
    Some(())
}

fn binary(from: &mut Reader<'_>, out: &mut Vec<u8>) -> Option<()> {
    write!(out, "\"{}\"", Base64Display::new(from.slice()?, &BASE64_STANDARD)).ok()
}

impl Member for StoredItem {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(ITEM_FOLLOWS);
        put_bytes(out, &self.0);
    }

    fn bytes_hint(&self) -> usize {
        4 + self.0.len()
    }
}

impl Member for Item {
    fn write(&self, out: &mut Vec<u8>) {
        StoredItem::new(self).write(out);
    }
}
