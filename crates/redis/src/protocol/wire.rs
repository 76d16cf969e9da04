//! The client's side of RESP2: writes commands and reads replies. The stream that a Redis server sends to its replicas
//! can be read as replies too.

use std::io::{self, BufRead, ErrorKind, Read};

use bytes::Bytes;

use crate::limits::REPLY_DEPTH_MAX;
use crate::protocol::number;
use crate::protocol::reply::Reply;

const LINE_BYTES_MAX: u64 = 64 << 10;
/// The most memory that one reply may take: twice the longest string that Redis accepts by default.
const REPLY_BYTES_MAX: u64 = 1 << 30;

/// Appends a command.
pub fn write_command(out: &mut Vec<u8>, words: &[impl AsRef<[u8]>]) {
    out.extend_from_slice(format!("*{}\r\n", words.len()).as_bytes());
    for word in words.iter().map(AsRef::as_ref) {
        out.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        out.extend_from_slice(word);
        out.extend_from_slice(b"\r\n");
    }
}

/// The next line that is not empty, without its end. A server sends empty ones while it prepares a snapshot.
///
/// # Errors
/// Those of the source; `InvalidData` if the line is too long.
pub fn read_line(source: &mut impl BufRead) -> io::Result<Bytes> {
    loop {
        let mut line = Vec::new();
        let length = source.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
        if line.pop() != Some(b'\n') {
            return Err(if (length as u64) < LINE_BYTES_MAX {
                ErrorKind::UnexpectedEof.into()
            } else {
                malformed()
            });
        }
        line.pop_if(|last| *last == b'\r');
        if !line.is_empty() {
            return Ok(line.into());
        }
    }
}

/// # Errors
/// Those of the source; `InvalidData` if this is no RESP2, or too much of it.
pub fn read_reply(source: &mut impl BufRead) -> io::Result<Reply> {
    read_reply_within(source, REPLY_BYTES_MAX)
}

/// Reads a reply that may take this much memory.
///
/// # Errors
/// As [`read_reply`].
pub fn read_reply_within(source: &mut impl BufRead, bytes_max: u64) -> io::Result<Reply> {
    read_nested(source, 0, &mut 0, bytes_max)
}

fn read_nested(source: &mut impl BufRead, depth: usize, used: &mut u64, bytes_max: u64) -> io::Result<Reply> {
    let line = read_line(source)?;
    let mut charge = |bytes: u64| {
        *used = used.saturating_add(bytes);
        if *used <= bytes_max {
            return Ok(());
        }
        let why = format!("it has sent a reply of more than {bytes_max} bytes");
        Err(io::Error::new(ErrorKind::InvalidData, why))
    };
    charge((size_of::<Reply>() + line.len()) as u64)?;
    Ok(match (line[0], number::integer(&line[1..])) {
        (b'+', _) => Reply::Status(line.slice(1..)),
        (b'-', _) => Reply::Error(line.slice(1..)),
        (b':', Some(number)) => Reply::Integer(number),
        (b'$', Some(-1)) => Reply::Nil,
        (b'*', Some(-1)) => Reply::NilArray,
        (b'$', Some(length @ 0..)) => {
            charge(length as u64)?;
            let mut text = Vec::with_capacity((length as u64).min(LINE_BYTES_MAX) as usize + 2);
            if source.take(length as u64 + 2).read_to_end(&mut text)? < length as usize + 2 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            if text[length as usize..] != *b"\r\n" {
                return Err(malformed());
            }
            text.truncate(length as usize);
            Reply::bulk(text)
        }
        (b'*', Some(count @ 0..)) if depth < REPLY_DEPTH_MAX => Reply::Array(
            (0..count)
                .map(|_| read_nested(source, depth + 1, used, bytes_max))
                .collect::<io::Result<_>>()?,
        ),
        _ => return Err(malformed()),
    })
}

fn malformed() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "it does not speak Redis's protocol")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_beyond_the_limit_is_refused_whether_it_is_long_or_has_many_items() {
        let long = format!("$1000\r\n{}\r\n", "x".repeat(1_000));
        let many = format!("*100\r\n{}", ":1\r\n".repeat(100));
        for reply in [long, many] {
            read_reply_within(&mut reply.as_bytes(), 100_000).unwrap();
            let error = read_reply_within(&mut reply.as_bytes(), 1_000).unwrap_err();
            assert!(error.to_string().contains("more than 1000 bytes"), "{error}");
        }
    }
}
