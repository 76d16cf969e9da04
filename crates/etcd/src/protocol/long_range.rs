//! Encodes one `RangeResponse` in pieces, so that no node holds all its keys.

use bytes::Bytes;
use prost::Message;

use crate::protocol::error::{Code, Error, Result};
use crate::protocol::grpc;
use crate::protocol::json::Json;
use crate::protocol::messages::kv::{HeaderResponse, RangeResponse, ResponseHeader};

#[derive(Debug)]
pub enum LongRange {
    /// With the bytes that the prefix has promised, and that are yet to come.
    Grpc(u64),
    /// With what precedes the next key.
    Json(&'static str),
}

impl LongRange {
    /// Returns the first piece. The parts must have so many bytes together.
    pub fn in_grpc(header: ResponseHeader, bytes: u64) -> Result<(Self, Bytes)> {
        let header = HeaderResponse { header: Some(header) }.encode_to_vec();
        let prefix = grpc::prefix(header.len().saturating_add(bytes as usize))?;
        Ok((Self::Grpc(bytes), [&prefix[..], &header].concat().into()))
    }

    pub fn in_json(header: &ResponseHeader) -> (Self, Bytes) {
        let first = format!(r#"{{"header":{},"kvs":["#, header.to_json(&[]));
        (Self::Json(""), first.into())
    }

    /// Encodes a part. Only the last has `more` and `count`.
    pub fn piece(&mut self, part: &RangeResponse, is_last: bool) -> Result<Bytes> {
        match self {
            Self::Grpc(left) => {
                let piece = part.encode_to_vec();
                // A client would take a response of the promised length for a whole one.
                match left.checked_sub(piece.len() as u64) {
                    Some(rest) if (rest == 0) == is_last => *left = rest,
                    _ => return Err(Error::new(Code::Unavailable, "the range has changed while it was sent")),
                }
                Ok(piece.into())
            }
            Self::Json(separator) => {
                let mut text = String::new();
                for kv in &part.kvs {
                    text += std::mem::replace(separator, ",");
                    text += &kv.to_json(&[]).to_string();
                }
                if is_last {
                    let more = if part.more { r#","more":true"# } else { "" };
                    text += &format!(r#"]{more},"count":"{}"}}"#, part.count);
                }
                Ok(text.into())
            }
        }
    }
}
