//! Strings, of which a command reads and writes only what it touches. A string lies in its key's head until a command
//! changes a part of a long one, or renews its expiry. It then moves into *chunks*, records under the head's id.
//!
//! Watchers take a string from its head in the change feed. So while that is on, each change joins the chunks again.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;

use crate::model::codec::put_number;
use crate::model::error::{Error, Result};
use crate::model::head::{Head, Kind};
use crate::model::names::Name;
use crate::tx::Tx;
use crate::tx::walk::Walk;

/// Every chunk but the last has this length, with which the store keeps it next to its neighbours.
const CHUNK_BYTES: usize = 4_000;
/// Up to this length a string is cheaper to write again than to read from chunks.
const WHOLE_BYTES_MAX: usize = 16 << 10;
/// A scan reads more chunks than this, unless they are in memory.
const SINGLY_READ_CHUNKS_MAX: usize = 2;

/// Changes parts of the string at a key, which may be absent. Nothing is written before [`Self::save`].
pub struct StringEditor<'a> {
    tx: &'a Tx,
    key: &'a [u8],
    old: Option<Head>,
    length: usize,
    /// The changed string, unless it stays in chunks.
    whole: Option<Vec<u8>>,
    /// The changed chunks, by their numbers.
    chunks: BTreeMap<usize, Vec<u8>>,
}

/// The numbers of the chunks that hold these bytes.
fn chunks_of(bytes: &Range<usize>) -> Range<usize> {
    bytes.start / CHUNK_BYTES..bytes.end.div_ceil(CHUNK_BYTES)
}

/// Copies what two byte strings have in common, each given with its offset in a longer one.
fn copy_overlap(into: &mut [u8], into_at: usize, from: &[u8], from_at: usize) {
    let start = into_at.max(from_at);
    let end = (into_at + into.len()).min(from_at + from.len());
    if start < end {
        into[start - into_at..end - into_at].copy_from_slice(&from[start - from_at..end - from_at]);
    }
}

impl Tx {
    /// The string of a head of that kind.
    #[inline]
    pub async fn string(&self, head: Head) -> Result<Bytes> {
        if head.is_chunked() {
            return Box::pin(self.substring(&head, 0..usize::MAX)).await;
        }
        Ok(head.body)
    }

    /// As many of these bytes as the string has.
    pub async fn substring(&self, head: &Head, bytes: Range<usize>) -> Result<Bytes> {
        let length = head.value_bytes();
        let bytes = bytes.start.min(bytes.end).min(length)..bytes.end.min(length);
        let Some(id) = head.id.filter(|_id| !bytes.is_empty()) else {
            return Ok(head.body.slice(if bytes.is_empty() { 0..0 } else { bytes }));
        };
        let numbers = chunks_of(&bytes);
        let mut string = Vec::new();
        let mut walk: Option<Walk> = None;
        for number in numbers.clone() {
            let name = self.chunk_name(id, number);
            let left = numbers.end - number;
            if walk.is_none() && left > SINGLY_READ_CHUNKS_MAX && self.get_now(&name, 0).is_none() {
                walk = Some(Walk::new(name.clone(), self.chunk_name(id, numbers.end), left as u32));
            }
            let chunk = match &mut walk {
                Some(walk) => walk
                    .next(self)
                    .await
                    .filter(|(found, _)| *found == name)
                    .map(|(_, chunk)| chunk),
                None => self.get(&name).await,
            };
            let at = number * CHUNK_BYTES;
            let chunk = chunk.filter(|chunk| chunk.len() == CHUNK_BYTES.min(length - at));
            let chunk = chunk.ok_or(Error::Damaged)?;
            string.extend_from_slice(&chunk[bytes.start.saturating_sub(at)..chunk.len().min(bytes.end - at)]);
        }
        Ok(string.into())
    }

    /// The head with its string in its body. Writing that discards the chunks.
    pub async fn joined(&self, head: Head) -> Result<Head> {
        if !head.is_chunked() {
            return Ok(head);
        }
        let body = Box::pin(self.substring(&head, 0..usize::MAX)).await?;
        Ok(Head { id: None, body, ..head })
    }

    /// [`Self::put_head`] for a head whose value has not changed. A long string whose expiry is renewed moves into
    /// chunks. Most strings get one expiry and no other, and are read faster as one record.
    pub async fn put_retimed(&self, key: &[u8], mut head: Head) -> Result<()> {
        if head.kind == Kind::String && self.is_worth_chunks(key, &head.body) && head.expiry.is_some() {
            let old = self.head(key).await?;
            if old.is_some_and(|old| old.expiry.is_some()) {
                self.move_into_chunks(key, &mut head);
            }
        }
        self.put_head(key, &head).await
    }

    /// A transaction over several groups does not know whether their feeds are on.
    pub(crate) fn may_chunk(&self) -> bool {
        !self.is_coordinated() && !self.state().root.feed.is_on()
    }

    /// Writes a chunked head with its string in its body.
    pub(crate) async fn put_joined(&self, key: &[u8], old: Option<&Head>, head: &Head) -> Result<()> {
        self.replace_head(key, old, &self.joined(head.clone()).await?)?;
        // The chunks have come from another key.
        if old.and_then(|old| old.id) != head.id {
            self.state().discard(head.id);
        }
        Ok(())
    }

    /// If the job has written the key already, chunks would be written on top of that, perhaps again and again.
    fn is_worth_chunks(&self, key: &[u8], string: &[u8]) -> bool {
        let is_written = || {
            let state = self.state();
            state.write_set.writes.get(&state.root.head_name(key)).is_some()
        };
        string.len() > WHOLE_BYTES_MAX && self.may_chunk() && !is_written()
    }

    fn move_into_chunks(&self, key: &[u8], head: &mut Head) {
        let id = self.new_id(key);
        for (number, chunk) in head.body.chunks(CHUNK_BYTES).enumerate() {
            self.put(self.chunk_name(id, number), head.body.slice_ref(chunk));
        }
        head.id = Some(id);
        head.body = encoded_length(head.body.len());
    }

    fn chunk_name(&self, id: u64, number: usize) -> Name {
        self.name(id, &[b"c", &(number as u32).to_be_bytes()])
    }
}

fn encoded_length(length: usize) -> Bytes {
    let mut body = Vec::new();
    put_number(&mut body, length as u64);
    body.into()
}

impl<'a> StringEditor<'a> {
    /// Fails if the key holds another kind.
    pub async fn open(tx: &'a Tx, key: &'a [u8]) -> Result<Self> {
        let old = tx.head_of(key, Kind::String).await?;
        Ok(Self {
            tx,
            key,
            length: old.as_ref().map_or(0, Head::value_bytes),
            old,
            whole: None,
            chunks: BTreeMap::new(),
        })
    }

    pub fn length(&self) -> usize {
        self.length
    }

    /// Fills `into` from an offset on. Beyond the string's end, it gets zeros.
    pub async fn read(&self, offset: usize, into: &mut [u8]) -> Result<()> {
        let bytes = offset..offset + into.len();
        into.fill(0);
        match (&self.whole, &self.old) {
            (Some(whole), _) => copy_overlap(into, offset, whole, 0),
            (None, Some(old)) if old.is_chunked() => {
                let part = Box::pin(self.tx.substring(old, bytes.clone())).await?;
                copy_overlap(into, offset, &part, offset);
                for (number, chunk) in self.chunks.range(chunks_of(&bytes)) {
                    copy_overlap(into, offset, chunk, number * CHUNK_BYTES);
                }
            }
            (None, Some(old)) => copy_overlap(into, offset, &old.body, 0),
            (None, None) => {}
        }
        Ok(())
    }

    /// Overwrites the string from an offset on. Zeros fill any gap before that.
    pub async fn write(&mut self, offset: usize, part: &[u8]) -> Result<()> {
        let end = offset.saturating_add(part.len());
        let length = self.length.max(end);
        self.tx.check_value(length)?;
        if self.old.as_ref().is_some_and(Head::is_chunked) && self.tx.may_chunk() {
            Box::pin(self.write_chunks(offset, part, length)).await?;
        } else {
            let mut whole = match (self.whole.take(), &self.old) {
                (Some(whole), _) => whole,
                (None, old) => {
                    let mut whole = Vec::with_capacity(length);
                    if let Some(old) = old {
                        whole.extend_from_slice(&self.tx.string(old.clone()).await?);
                    }
                    whole
                }
            };
            whole.resize(length, 0);
            whole[offset..end].copy_from_slice(part);
            self.whole = Some(whole);
        }
        self.length = length;
        Ok(())
    }

    /// Writes the key, after at least one [`Self::write`]. Its expiry and content type stay.
    pub fn save(self) -> Result<()> {
        let Self { tx, key, old, .. } = self;
        let mut head = match &old {
            Some(old) => old.clone(),
            None => tx.new_head(Kind::String, Bytes::new()),
        };
        if old.as_ref().is_none_or(|old| old.value_bytes() < self.length) {
            tx.check_share(key, self.length)?;
        }
        if let Some(whole) = self.whole {
            head.id = None;
            head.body = whole.into();
            if tx.is_worth_chunks(key, &head.body) {
                tx.move_into_chunks(key, &mut head);
            }
        } else if let Some(id) = head.id {
            for (number, chunk) in self.chunks {
                tx.put(tx.chunk_name(id, number), chunk.into());
            }
            head.body = encoded_length(self.length);
        }
        tx.replace_head(key, old.as_ref(), &head)
    }

    async fn write_chunks(&mut self, offset: usize, part: &[u8], length: usize) -> Result<()> {
        let old = self.old.as_ref().expect("only an old string has chunks");
        for number in chunks_of(&(offset.min(self.length)..offset + part.len())) {
            let at = number * CHUNK_BYTES;
            let mut chunk = match self.chunks.remove(&number) {
                Some(chunk) => chunk,
                None => self.tx.substring(old, at..at + CHUNK_BYTES).await?.to_vec(),
            };
            chunk.resize(CHUNK_BYTES.min(length - at), 0);
            copy_overlap(&mut chunk, at, part, offset);
            self.chunks.insert(number, chunk);
        }
        Ok(())
    }
}
