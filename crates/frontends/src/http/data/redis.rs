//! Redis commands in JSON, for `POST /v1/redis/{bucket}`. They are translated to RESP2 and their replies back, so the
//! server can run them on an ordinary Redis connection, with its grants, limits and audit log.
//!
//! That connection lasts for one request. So commands are refused that wait for other clients, or that change the
//! connection's user, bucket or protocol.

use std::fmt;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::StatusCode;
use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde_json::{Value, json};
use torc_core::model::bucket::Bucket;
use torc_core::model::outcome::Certainty;
use torc_redis::{Reply, wire};

use crate::http::reply::HttpReply;
use crate::http::reply::problem::{Code, Problem};
use crate::http::request::object::{self, Capped};

/// The most bytes of a request, and of its replies in RESP: the longest value fits, also in base64.
pub(crate) const BYTES_MAX: usize = 16 << 20;
/// These two bound the memory for a body of many short words.
const COMMANDS_MAX: usize = 1_000;
const WORDS_MAX: usize = 1_000;
/// JavaScript rounds integers from this one on.
const INEXACT_FROM: u64 = 1 << 53;

/// The commands of one request.
pub struct RedisCommands {
    /// `TORC.USE` in RESP. The commands must not be sent unless this has succeeded, or they would reach database 0.
    pub choice: Vec<u8>,
    /// The commands in RESP.
    pub pipeline: Vec<u8>,
    count: usize,
}

/// Shows no words, since they may be secret.
impl fmt::Debug for RedisCommands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} Redis commands", self.count)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    commands: Capped<Capped<Word, WORDS_MAX>, COMMANDS_MAX>,
}

impl RedisCommands {
    /// The server stops reading replies beyond this many bytes.
    pub const REPLY_BYTES_MAX: usize = BYTES_MAX;
    /// `KEYS` and `DBSIZE` may have no deadline of their own, and an HTTP client may leave unnoticed.
    pub const TIME_MAX: Duration = Duration::from_secs(30);

    pub(crate) fn parse(bucket: &Bucket, body: &[u8]) -> Result<Self, Problem> {
        let Body { commands } = object::parse(body).map_err(|why| {
            Problem::bad_request(format!(r#"the body is not like {{"commands":[["GET","key"]]}}: {why}"#))
        })?;
        if commands.count > COMMANDS_MAX {
            let text = format!("a request can have {COMMANDS_MAX} commands; send the others in a second one");
            return Err(Problem::bad_request(text));
        }
        let mut choice = Vec::new();
        let mut pipeline = Vec::new();
        let mut is_queuing = false;
        for (index, command) in commands.items.into_iter().enumerate() {
            let refused = |why: &str| Problem::bad_request(format!("command {} {why}; nothing was run", index + 1));
            if !(1..=WORDS_MAX).contains(&command.count) {
                return Err(refused(&format!("must have 1 to {WORDS_MAX} words")));
            }
            let words = Vec::from_iter(command.items.into_iter().map(|word| word.0));
            let name = words[0].to_ascii_lowercase();
            if let Some(why) = obstacle(&name, &words) {
                return Err(refused(why));
            }
            is_queuing = name == b"multi" || (is_queuing && !matches!(&name[..], b"exec" | b"discard"));
            wire::write_command(&mut pipeline, &words);
        }
        if is_queuing {
            let text = "MULTI needs its EXEC in the same request; nothing was run";
            return Err(Problem::bad_request(text));
        }
        wire::write_command(&mut choice, &["TORC.USE", &*bucket.name]);
        let count = commands.count;
        Ok(Self {
            choice,
            pipeline,
            count,
        })
    }

    /// The response, given all that the connection has answered to the pipeline.
    #[must_use]
    pub fn reply(&self, mut output: &[u8]) -> HttpReply {
        let mut body = String::from(r#"{"replies":["#);
        for index in 0..self.count {
            let Ok(reply) = wire::read_reply(&mut output) else {
                let text = format!("command {} has no reply that JSON can show", index + 1);
                return unfinished(Code::Unavailable, &text).reply();
            };
            body.push_str(if index > 0 { "," } else { "" });
            push_reply(&reply, &mut body);
        }
        HttpReply::json(StatusCode::OK, body + "]}")
    }

    #[must_use]
    pub fn too_large() -> Problem {
        let text = format!("the replies have more than {BYTES_MAX} bytes; ask for less at once, as with HSCAN");
        unfinished(Code::ResultTooLarge, &text).with_size(BYTES_MAX as u64, None)
    }

    #[must_use]
    pub fn too_slow() -> Problem {
        let seconds = Self::TIME_MAX.as_secs();
        let text = format!("the commands took more than {seconds} s; use SCAN for KEYS, or the Redis port");
        unfinished(Code::Unavailable, &text)
    }

    #[must_use]
    pub fn revoked() -> Problem {
        unfinished(Code::Unavailable, "the key or one of its grants was revoked meanwhile")
    }
}

fn unfinished(code: Code, why: &str) -> Problem {
    Problem {
        certainty: Certainty::Unknown,
        ..Problem::new(code, format!("{why}. Some commands may have run"))
    }
}

/// Why a command can't run in a request. `name` is in lower case.
fn obstacle(name: &[u8], words: &[Bytes]) -> Option<&'static str> {
    let needs_no_connection = |subcommand: &Bytes| {
        let known = ["list", "kill", "unblock", "no-touch", "help"];
        known.iter().any(|it| subcommand.eq_ignore_ascii_case(it.as_bytes()))
    };
    match name {
        b"select" | b"torc.use" => Some("chooses a bucket, which the request has done already"),
        b"client" if words.get(1).is_none_or(needs_no_connection) => None,
        b"auth" | b"hello" | b"reset" | b"quit" | b"client" => {
            Some("is about its connection, which only the Redis port has")
        }
        b"monitor" | b"subscribe" | b"psubscribe" | b"ssubscribe" | b"unsubscribe" | b"punsubscribe"
        | b"sunsubscribe" => Some("listens to other clients, which needs the Redis port"),
        _ => torc_redis::wait_of(words).map(|_| "may block, which needs the Redis port"),
    }
}

fn push_reply(reply: &Reply, out: &mut String) {
    let value = match reply {
        Reply::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                push_reply(item, out);
            }
            return out.push(']');
        }
        Reply::Status(line) => json!({ "status": String::from_utf8_lossy(line) }),
        Reply::Error(line) => json!({ "error": String::from_utf8_lossy(line) }),
        Reply::Integer(number) if number.unsigned_abs() < INEXACT_FROM => json!(number),
        Reply::Integer(number) => json!({ "integer": number.to_string() }),
        Reply::Bulk(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) if !text.bytes().any(has_long_escape) => json!(text),
            _ => json!({ "base64": STANDARD.encode(bytes) }),
        },
        // RESP2 has nothing else but its two nils.
        _ => Value::Null,
    };
    out.push_str(&value.to_string());
}

/// True for the control characters that are no usual part of text. JSON spends up to six bytes on each, which would
/// make 48 MiB of an empty bitmap of 8.
fn has_long_escape(byte: u8) -> bool {
    byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r')
}

/// One word of a command: text, an integer, or `{"base64":"…"}`.
struct Word(Bytes);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Encoded {
    base64: String,
}

impl<'de> Deserialize<'de> for Word {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(Bytes::new()))
    }
}

impl<'de> Visitor<'de> for Word {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"a string, an integer or {"base64":"…"}"#)
    }

    fn visit_str<E>(self, text: &str) -> Result<Self, E> {
        Ok(Self(Bytes::copy_from_slice(text.as_bytes())))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Self, E> {
        Ok(Self(number.to_string().into()))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Self, E> {
        Ok(Self(number.to_string().into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Self, A::Error> {
        let Encoded { base64 } = Encoded::deserialize(MapAccessDeserializer::new(fields))?;
        let bytes = STANDARD.decode(base64).map_err(A::Error::custom)?;
        Ok(Self(bytes.into()))
    }
}
