//! Converts the export of an `lww` or merging bucket for a consistent one. The first has a line for a key's *head*, and
//! then one for each field or member. The second takes a whole key as one *piece*, or a large one as several.

use std::collections::VecDeque;
use std::io::Read;

use bytes::Bytes;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::{Lifetime, LwwRecord, Payload};
use torc_frontends::http::percent_decode;
use torc_redis::Piece;

use super::lines::{Entry, Reader};
use crate::failure::Failure;

/// Gives out a reader's entries, with pieces in place of the records that need converting.
pub struct Conversion {
    /// How many records it has converted.
    pub records: u64,
    /// The present. It decides about the parts of a counter or a set that expire; the node decides about all else.
    wall: Wall,
    /// The key of the latest record.
    open: Option<OpenKey>,
    ready: VecDeque<Entry>,
    has_ended: bool,
}

/// A key whose lines are being read. Whatever does not expire ends at [`Lifetime::NEVER`].
struct OpenKey {
    /// Percent-encoded.
    key: String,
    /// The number of its first line.
    line: u64,
    /// Tells its pieces from those of another export.
    stamp: u64,
    /// `None` if the head does not tell. The first element then does.
    kind: Option<Kind>,
    head_ends_at: Wall,
    /// When the last of the elements so far goes with the key.
    ends_at: Wall,
    /// How many pieces were given out.
    pieces: u64,
    /// The elements of the next piece. `bytes` is their size.
    elements: Vec<Element>,
    bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    String,
    Hash,
    Set,
}

/// A field, or a member with an empty value.
struct Element {
    name: Bytes,
    value: Bytes,
    ends_at: Wall,
}

impl Conversion {
    pub fn new() -> Self {
        let since_1970 = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        Self {
            records: 0,
            wall: Wall(since_1970.as_millis() as u64),
            open: None,
            ready: VecDeque::new(),
            has_ended: false,
        }
    }

    /// As [`Reader::next`].
    pub fn next(&mut self, reader: &mut Reader<impl Read>) -> Result<Option<Entry>, Failure> {
        while self.ready.is_empty() && !self.has_ended {
            let mut entry = reader.next()?;
            self.has_ended = entry.is_none();
            if let Some(entry) = &mut entry
                && let Some(record) = entry.to_convert.take()
            {
                self.on_record(entry, &record);
            } else {
                self.close_key();
                self.ready.extend(entry);
            }
        }
        Ok(self.ready.pop_front())
    }

    fn on_record(&mut self, entry: &Entry, record: &LwwRecord) {
        self.records += 1;
        if self.open.as_ref().is_some_and(|open| open.key != entry.key) {
            self.close_key();
        }
        let is_first = self.open.is_none();
        let open = self.open.get_or_insert_with(|| OpenKey::new(entry, record));
        // The reader has checked that a sort key is empty, or a prefix and a field's name.
        let sort = percent_decode(&entry.sort).unwrap_or_default();
        if !sort.is_empty() {
            self.ready.extend(open.on_element(sort.slice(1..), record, self.wall));
        } else if is_first {
            self.ready.extend(open.on_head(record, self.wall));
        }
    }

    fn close_key(&mut self) {
        if let Some(mut open) = self.open.take()
            && !open.elements.is_empty()
        {
            self.ready.push_back(open.take_piece(true));
        }
    }
}

impl OpenKey {
    fn new(entry: &Entry, record: &LwwRecord) -> Self {
        Self {
            key: entry.key.clone(),
            line: entry.number,
            stamp: record.highest().0,
            kind: None,
            head_ends_at: Lifetime::NEVER,
            ends_at: Wall(0),
            pieces: 0,
            elements: Vec::new(),
            bytes: 0,
        }
    }

    /// Returns the key's only piece, if it is a string or a counter.
    fn on_head(&mut self, head: &LwwRecord, wall: Wall) -> Option<Entry> {
        let shown = head.shown_at(Hlc::ZERO, wall);
        self.head_ends_at = shown.lifetime().ends_at;
        match &shown.payload {
            Payload::Value(value) => {
                self.kind = Some(Kind::String);
                self.ends_at = self.head_ends_at;
                return Some(self.entry_of(Piece::of_string(value.content_type.clone(), value.data.clone())));
            }
            Payload::HashHead => self.kind = Some(Kind::Hash),
            Payload::SetHead => self.kind = Some(Kind::Set),
            Payload::Tombstone | Payload::Member => {}
        }
        None
    }

    /// Returns the piece before this element, if that is full. So the last piece is never empty.
    fn on_element(&mut self, name: Bytes, record: &LwwRecord, wall: Wall) -> Option<Entry> {
        let shown = record.totalled(Hlc::ZERO);
        let (own_kind, value) = match &shown.payload {
            Payload::Value(value) => (Kind::Hash, value.data.clone()),
            Payload::Member => (Kind::Set, Bytes::new()),
            Payload::Tombstone | Payload::HashHead | Payload::SetHead => return None,
        };
        let key_ends_at = record.key_ends_at(self.head_ends_at);
        let ends_at = shown.lifetime().ends_at.min(key_ends_at);
        match *self.kind.get_or_insert(own_kind) {
            // A string hides the fields under it.
            Kind::String => return None,
            // In a consistent bucket a member has no expiry of its own.
            Kind::Set if ends_at <= wall => return None,
            Kind::Set | Kind::Hash => {}
        }
        self.ends_at = self.ends_at.max(key_ends_at);
        let bytes = name.len() + value.len();
        let full = Piece::ends_before(self.elements.len(), self.bytes, bytes).then(|| self.take_piece(false));
        self.elements.push(Element { name, value, ends_at });
        self.bytes += bytes;
        full
    }

    fn take_piece(&mut self, is_last: bool) -> Entry {
        self.bytes = 0;
        let elements = std::mem::take(&mut self.elements).into_iter();
        let piece = if self.kind == Some(Kind::Set) {
            Piece::of_members(elements.map(|member| member.name), is_last)
        } else {
            let own_expiry = |ends_at: Wall| (ends_at < self.ends_at).then_some(ends_at.0);
            let fields = elements.map(|field| (field.name, field.value, own_expiry(field.ends_at)));
            Piece::of_fields(fields, is_last)
        };
        self.entry_of(piece)
    }

    fn entry_of(&mut self, piece: Piece) -> Entry {
        let expires_ms = (self.ends_at != Lifetime::NEVER).then_some(self.ends_at.0);
        let piece = piece.placed(self.pieces, self.stamp, expires_ms);
        self.pieces += 1;
        Entry {
            number: self.line,
            key: self.key.clone(),
            sort: String::new(),
            record: piece.encode(),
            piece: (piece.number > 0 || !piece.is_last).then_some(piece),
            to_convert: None,
        }
    }
}
