//! Converts the export of an `lww` or merging bucket for a consistent one. The first has a line for a key's *head*, and
//! one for each field or member. The second takes a whole key as one *piece*, or a large one as several.

use std::io::{self, Read};

use bytes::Bytes;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::{Lifetime, LwwRecord, Payload, Record};
use torc_frontends::http::percent_decode;
use torc_redis::Piece;

use super::lines::{Content, Entry, Reader};
use super::spool::{Replay, Spool};
use crate::failure::Failure;

/// Gives out a reader's entries, with pieces in place of the records that need converting. Hashes and sets come last,
/// since only the end of the export shows that they are whole.
pub(crate) struct Conversion {
    /// How many records it has converted or spooled.
    pub records: u64,
    /// The present. It decides about the parts of a counter or a set that expire; the node decides about all else.
    wall: Wall,
    /// The lines of hashes and sets, while the export is read.
    spool: Option<Spool>,
    /// The same afterwards.
    replay: Option<Replay>,
    /// The key of the line that was replayed last.
    open: Option<OpenKey>,
    /// How many lines were replayed since the last call of [`Self::take_folded`].
    replayed: u64,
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
    pub(crate) fn new() -> Self {
        let since_1970 = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        Self {
            records: 0,
            wall: Wall(since_1970.as_millis() as u64),
            spool: None,
            replay: None,
            open: None,
            replayed: 0,
        }
    }

    /// As [`Reader::next`].
    pub(crate) fn next(&mut self, reader: &mut Reader<impl Read>) -> Result<Option<Entry>, Failure> {
        if self.replay.is_none() {
            while let Some(entry) = reader.next()? {
                if let Some(entry) = self.on_read(entry).map_err(spool_failure)? {
                    return Ok(Some(entry));
                }
            }
            self.replay = self
                .spool
                .take()
                .map(Spool::replay)
                .transpose()
                .map_err(spool_failure)?;
        }
        self.next_piece().map_err(spool_failure)
    }

    /// How many lines beyond one the last entry stands for.
    pub(crate) fn take_folded(&mut self) -> u64 {
        std::mem::take(&mut self.replayed).saturating_sub(1)
    }

    /// Returns what to send for this line now.
    fn on_read(&mut self, entry: Entry) -> io::Result<Option<Entry>> {
        let Some(record) = &entry.to_convert else {
            return Ok(Some(entry));
        };
        self.records += 1;
        if entry.sort.is_empty()
            && let Some(string) = OpenKey::new(&entry, record).on_head(record, self.wall)
        {
            return Ok(Some(string));
        }
        let spool = match &mut self.spool {
            Some(spool) => spool,
            none => none.insert(Spool::new()?),
        };
        spool.push(&entry).map(|()| None)
    }

    /// The next piece of a hash or a set.
    fn next_piece(&mut self) -> io::Result<Option<Entry>> {
        let Some(replay) = &mut self.replay else {
            return Ok(None);
        };
        while let Some(entry) = replay.next()? {
            self.replayed += 1;
            let Some(Content::Record(Record::Lww(record))) = Content::decode(&entry.record, false) else {
                return Err(io::ErrorKind::InvalidData.into());
            };
            let closed = self.open.take_if(|open| open.key != entry.key);
            let is_first = self.open.is_none();
            let open = self.open.get_or_insert_with(|| OpenKey::new(&entry, &record));
            // The reader has checked that a sort key is empty, or a prefix and a field's name.
            let sort = percent_decode(&entry.sort).unwrap_or_default();
            let full = match sort.is_empty() {
                true if is_first => open.on_head(&record, self.wall),
                true => None,
                false => open.on_element(sort.slice(1..), &record, self.wall),
            };
            // A key's first line fills no piece, so at most one of the two is there.
            if let Some(piece) = closed.and_then(OpenKey::last_piece).or(full) {
                return Ok(Some(piece));
            }
        }
        Ok(self.open.take().and_then(OpenKey::last_piece))
    }
}

fn spool_failure(error: io::Error) -> Failure {
    let folder = std::env::temp_dir();
    let text = format!(
        "cannot gather hashes and sets in {}: {error}; set TMPDIR to a folder with room for the export",
        folder.display()
    );
    Failure::local("unwritable", text)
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
        // In a consistent bucket a member has no expiry of its own.
        if *self.kind.get_or_insert(own_kind) == Kind::Set && ends_at <= wall {
            return None;
        }
        self.ends_at = self.ends_at.max(key_ends_at);
        let bytes = name.len() + value.len();
        let full = Piece::ends_before(self.elements.len(), self.bytes, bytes).then(|| self.take_piece(false));
        self.elements.push(Element { name, value, ends_at });
        self.bytes += bytes;
        full
    }

    fn last_piece(mut self) -> Option<Entry> {
        (!self.elements.is_empty()).then(|| self.take_piece(true))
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
