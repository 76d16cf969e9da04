//! Reads a collection page by page. A consistent bucket is asked with Redis commands. In an available one the fields
//! are listed as sort keys, because only that route can read strictly.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use torc_frontends::http::percent_decode;

use super::target::{Mode, Target, gone, replaced};
use crate::client::percent;
use crate::failure::{Failure, malformed};
use crate::session::Session;

/// The most items that a node lists at once.
const PAGE_ITEMS_MAX: usize = 1_000;
/// After a page with fewer bytes, the next may have twice as many items.
const SMALL_PAGE_BYTES: usize = 1 << 20;
/// What the sort key of a field or member begins with.
const FIELD_PREFIX: &str = "\u{1}";
/// `XRANGE` refuses to start after this id.
const STREAM_ID_MAX: &str = "18446744073709551615-18446744073709551615";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Hash,
    List,
    Set,
    SortedSet,
    Stream,
}

impl Kind {
    /// The kind of collection that `TYPE` calls so.
    pub(crate) fn named(name: &str) -> Result<Self, Failure> {
        match name {
            "hash" => Ok(Self::Hash),
            "list" => Ok(Self::List),
            "set" => Ok(Self::Set),
            "zset" => Ok(Self::SortedSet),
            "stream" => Ok(Self::Stream),
            "none" => Err(gone()),
            "string" => Err(replaced()),
            _ => Err(malformed()),
        }
    }
}

/// A field and its value; an element or member; a member and its score; or an entry's id, fields and values.
pub(crate) type Item = Vec<Vec<u8>>;

pub(crate) struct Pages<'a> {
    target: &'a Target<'a>,
    kind: Kind,
    /// Where the next page of a hash, set or stream begins; `None` before the first.
    cursor: Option<String>,
    items_read: usize,
    /// How many items the next Redis command asks for.
    page_items: usize,
    has_ended: bool,
}

impl<'a> Pages<'a> {
    pub(crate) fn new(target: &'a Target<'a>, kind: Kind) -> Self {
        Self {
            target,
            kind,
            cursor: None,
            items_read: 0,
            page_items: PAGE_ITEMS_MAX,
            has_ended: false,
        }
    }

    /// The next page, which may be empty; `None` after the last.
    pub(crate) fn read(&mut self, session: &mut Session) -> Result<Option<Vec<Item>>, Failure> {
        if self.has_ended {
            return Ok(None);
        }
        let items = match self.target.mode {
            Mode::Available => {
                let listing = session.json_of(&self.listing_path())?;
                self.on_listing(&listing)
            }
            Mode::Consistent => {
                let reply = self.run_command(session)?;
                self.on_reply(&reply)
            }
        };
        let items = items.ok_or_else(malformed)?;
        self.items_read += items.len();
        if items.iter().flatten().map(Vec::len).sum::<usize>() < SMALL_PAGE_BYTES {
            self.page_items = PAGE_ITEMS_MAX.min(self.page_items * 2);
        }
        Ok(Some(items))
    }

    fn listing_path(&self) -> String {
        let mut pairs = vec![
            ("key", Some(self.target.key.to_owned())),
            ("prefix", Some(FIELD_PREFIX.to_owned())),
            ("limit", Some(PAGE_ITEMS_MAX.to_string())),
        ];
        // A listing of sort keys does not take `stale`, which has no effect in an available bucket.
        pairs.extend(
            self.target
                .read_options
                .iter()
                .filter(|(name, _)| *name != "stale")
                .cloned(),
        );
        let bucket = percent::encode(self.target.bucket.as_bytes());
        let path = format!("/v1/kv/{bucket}{}", percent::query(&pairs));
        match &self.cursor {
            Some(encoded) => format!("{path}&start={encoded}"),
            None => path,
        }
    }

    /// Takes the items of a listing, and moves on. `None` if it is malformed.
    fn on_listing(&mut self, listing: &Value) -> Option<Vec<Item>> {
        self.cursor = listing["next"].as_str().map(str::to_owned);
        self.has_ended = self.cursor.is_none();
        let mut items = Vec::new();
        for record in listing["items"].as_array()? {
            let sort = percent_decode(record["sort"].as_str()?).ok()?;
            let name = sort.strip_prefix(FIELD_PREFIX.as_bytes())?.to_vec();
            let value = STANDARD.decode(record["siblings"][0]["value"].as_str()?).ok()?;
            items.push(match self.kind {
                Kind::Hash => vec![name, value],
                Kind::Set => vec![name],
                Kind::List | Kind::SortedSet | Kind::Stream => return None,
            });
        }
        Some(items)
    }

    /// Asks for fewer and fewer items until their reply fits the node's limits and memory.
    fn run_command(&mut self, session: &mut Session) -> Result<Value, Failure> {
        let is_too_much = |why: &Failure| why.error["error"] == "result_too_large" || why.error["error"] == "busy";
        loop {
            match self.target.run(self.command(), session) {
                Err(why) if is_too_much(&why) && self.page_items > 1 => self.page_items = self.page_items.div_ceil(10),
                reply => return reply,
            }
        }
    }

    fn command(&self) -> Value {
        let key = self.target.key;
        let cursor = self.cursor.as_deref();
        let count = self.page_items;
        let first = self.items_read;
        let last = self.items_read + count - 1;
        match self.kind {
            Kind::Hash => json!(["HSCAN", key, cursor.unwrap_or("0"), "COUNT", count]),
            Kind::Set => json!(["SSCAN", key, cursor.unwrap_or("0"), "COUNT", count]),
            Kind::List => json!(["LRANGE", key, first, last]),
            Kind::SortedSet => json!(["ZRANGE", key, first, last, "WITHSCORES"]),
            Kind::Stream => json!(["XRANGE", key, cursor.unwrap_or("-"), "+", "COUNT", count]),
        }
    }

    /// Takes the items of a command's reply, and moves on. `None` if it is malformed.
    fn on_reply(&mut self, reply: &Value) -> Option<Vec<Item>> {
        let items = match self.kind {
            Kind::Hash => grouped(&reply[1], 2)?,
            Kind::Set => grouped(&reply[1], 1)?,
            Kind::List => grouped(reply, 1)?,
            Kind::SortedSet => grouped(reply, 2)?,
            Kind::Stream => reply
                .as_array()?
                .iter()
                .map(stream_entry)
                .collect::<Option<Vec<Item>>>()?,
        };
        match self.kind {
            Kind::Hash | Kind::Set => {
                let cursor = reply[0].as_str()?;
                self.has_ended = cursor == "0";
                self.cursor = Some(cursor.to_owned());
            }
            _ if items.len() < self.page_items => self.has_ended = true,
            Kind::Stream => {
                let last_id = reply[items.len() - 1][0].as_str()?;
                self.has_ended = last_id == STREAM_ID_MAX;
                self.cursor = Some(format!("({last_id}"));
            }
            Kind::List | Kind::SortedSet => {}
        }
        Some(items)
    }
}

/// Cuts an array into items of `width` words.
fn grouped(array: &Value, width: usize) -> Option<Vec<Item>> {
    let words = array.as_array().filter(|words| words.len().is_multiple_of(width))?;
    words
        .chunks(width)
        .map(|item| item.iter().map(word).collect::<Option<Item>>())
        .collect()
}

fn stream_entry(entry: &Value) -> Option<Item> {
    std::iter::once(&entry[0])
        .chain(entry[1].as_array()?)
        .map(word)
        .collect()
}

fn word(reply: &Value) -> Option<Vec<u8>> {
    match reply.as_str() {
        Some(text) => Some(text.as_bytes().to_vec()),
        None => STANDARD.decode(reply["base64"].as_str()?).ok(),
    }
}
