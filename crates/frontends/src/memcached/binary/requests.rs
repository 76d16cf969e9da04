//! Checks a binary request, and translates it into a command line and its data.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, Bytes};
use torc_redis::memcached::{KEY_BYTES_MAX, PLAIN_GET};

use crate::memcached::binary::header::{Header, Operation};
use crate::memcached::frame::Frame;

/// With this `exptime`, an increment or a decrement does not create a missing item.
const NO_CREATION: u32 = u32::MAX;

/// Checks a request before its body is read.
///
/// # Errors
/// The frame that stands for the refused request.
pub(crate) fn check(header: &Header) -> Result<Operation, Frame> {
    let Header {
        extras_bytes,
        key_bytes,
        body_bytes,
        ..
    } = *header;
    let Some(value_bytes) = body_bytes.checked_sub(extras_bytes + key_bytes) else {
        return Err(Frame::Broken(
            "CLIENT_ERROR the request's body is shorter than its extras and its key".into(),
        ));
    };
    let Some(operation) = header.tag.operation() else {
        return Err(Frame::Refused("ERROR".into()));
    };
    let has_key = key_bytes > 0;
    let has_value = value_bytes > 0;
    let fits = match operation {
        Operation::Get | Operation::Delete => extras_bytes == 0 && has_key && !has_value,
        Operation::GetAndTouch | Operation::Touch => extras_bytes == 4 && has_key && !has_value,
        Operation::Set | Operation::Add | Operation::Replace => extras_bytes == 8 && has_key,
        Operation::Append | Operation::Prepend | Operation::Authenticate => extras_bytes == 0 && has_key,
        Operation::Increment | Operation::Decrement => extras_bytes == 20 && has_key && !has_value,
        Operation::Flush => matches!(extras_bytes, 0 | 4) && !has_key && !has_value,
        Operation::Stat => extras_bytes == 0 && !has_value,
        Operation::Noop | Operation::Version | Operation::Quit | Operation::ListMechanisms => body_bytes == 0,
    };
    if !fits {
        Err(Frame::Broken(format!(
            "CLIENT_ERROR opcode {:#04x} does not take {extras_bytes} bytes of extras, {key_bytes} of key and \
             {value_bytes} of value",
            header.tag.opcode
        )))
    } else if key_bytes > KEY_BYTES_MAX {
        Err(Frame::Refused(format!(
            "CLIENT_ERROR a key may have {KEY_BYTES_MAX} bytes"
        )))
    } else {
        Ok(operation)
    }
}

/// Translates a request that has passed [`check`]. `body` may end before the value.
pub(crate) fn translate(operation: Operation, header: &Header, mut body: Bytes) -> Frame {
    let mut extras = body.split_to(header.extras_bytes);
    let key = body.split_to(header.key_bytes);
    let value = body;
    let value_bytes = header.body_bytes - header.extras_bytes - header.key_bytes;
    let key_flag = if header.tag.wants_key() { " k" } else { "" };
    let compare = match header.cas {
        0 => String::new(),
        cas => format!(" C{cas}"),
    };
    let line = match operation {
        Operation::Get => meta_line("mg", &key, &format!("{PLAIN_GET} c f v{key_flag}")),
        Operation::GetAndTouch => {
            let flags = format!("{PLAIN_GET} T{} c f v{key_flag}", extras.get_u32());
            meta_line("mg", &key, &flags)
        }
        Operation::Touch => meta_line("mg", &key, &format!("{PLAIN_GET} T{} c f", extras.get_u32())),
        Operation::Set | Operation::Add | Operation::Replace => {
            // With a CAS value, all three compare and swap.
            let mode = match (operation, header.cas) {
                (Operation::Add, 0) => 'E',
                (Operation::Replace, 0) => 'R',
                _ => 'S',
            };
            let flags = extras.get_u32();
            let time = extras.get_u32();
            let rest = format!("{value_bytes} M{mode} F{flags} T{time} c{compare}");
            meta_line("ms", &key, &rest)
        }
        Operation::Append => meta_line("ms", &key, &format!("{value_bytes} MA c{compare}")),
        Operation::Prepend => meta_line("ms", &key, &format!("{value_bytes} MP c{compare}")),
        Operation::Delete => meta_line("md", &key, &compare),
        Operation::Increment | Operation::Decrement => {
            let mode = if operation == Operation::Increment { 'I' } else { 'D' };
            let step = extras.get_u64();
            let first = extras.get_u64();
            let creation = match extras.get_u32() {
                NO_CREATION => String::new(),
                time => format!(" N{time} J{first}"),
            };
            meta_line("ma", &key, &format!("M{mode} D{step} c v{creation}{compare}"))
        }
        Operation::Flush => format!("flush_all {}", extras.try_get_u32().unwrap_or(0)).into(),
        Operation::Stat => [b"stats ", &key[..]].concat().into(),
        Operation::Noop => "mn".into(),
        Operation::Version => "version".into(),
        Operation::Quit => "quit".into(),
        Operation::ListMechanisms => return Frame::Mechanisms,
        Operation::Authenticate => return credentials(&key, &value),
    };
    Frame::Command(line, value)
}

/// A command of the meta protocol. A key that would end a word, or the line of the answer, is written in base 64. No
/// other is, because a node can't tell from base 64 which group of a split bucket has the key.
fn meta_line(name: &str, key: &[u8], rest: &str) -> Bytes {
    if key.contains(&b' ') || key.contains(&b'\n') {
        return format!("{name} {} {rest} b", STANDARD.encode(key)).into();
    }
    [name.as_bytes(), key, rest.as_bytes()].join(&b' ').into()
}

/// Reads a message of SASL's mechanism PLAIN (RFC 4616): the identity to act as, the user and the key, separated by
/// NUL. The first is ignored, since a client always acts as the owner of its key. Anything else gives an empty key,
/// which is refused like any wrong one.
fn credentials(mechanism: &[u8], message: &Bytes) -> Frame {
    let mut parts = message.splitn(3, |byte| *byte == 0).skip(1);
    match (mechanism, parts.next(), parts.next()) {
        (b"PLAIN", Some(user), Some(key)) => Frame::Credentials {
            user: (!user.is_empty()).then(|| message.slice_ref(user)),
            key: message.slice_ref(key),
        },
        _ => Frame::Credentials {
            user: None,
            key: Bytes::new(),
        },
    }
}
