//! Reads the commands of a job (a pipeline or a transaction) one after the other. Their words share the job's memory.

use bytes::Bytes;
use torc_txn::codec::{Reader, take_number, take_slice};

#[derive(Clone)]
pub(crate) struct CommandReader<'a>(Reader<'a>);

impl<'a> CommandReader<'a> {
    /// `reader` stands at the first command.
    pub(crate) fn new(reader: Reader<'a>) -> Self {
        Self(reader)
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Replaces `words` with those of the next command. False if there is none.
    #[inline]
    pub(crate) fn read(&mut self, words: &mut Vec<Bytes>) -> bool {
        words.clear();
        let Some(count) = self.0.number() else { return false };
        // Each word has at least a byte, so a wrong count reserves little.
        let room = self.0.left().len().min(count as usize);
        if words.capacity() < room {
            *words = Vec::with_capacity(room);
        }
        for _ in 0..count {
            let Some(word) = self.0.bytes() else { return false };
            words.push(word);
        }
        true
    }

    /// The next command, if `is_wanted` says so. Otherwise it stays the next.
    pub(crate) fn next_if(&mut self, is_wanted: impl FnOnce(&[Bytes]) -> bool) -> Option<Vec<Bytes>> {
        let mut ahead = self.clone();
        let mut words = Vec::new();
        (ahead.read(&mut words) && is_wanted(&words)).then(|| {
            *self = ahead;
            words
        })
    }

    /// The second word of the next command, which is mostly its key.
    #[inline]
    pub(crate) fn next_key(&self) -> Option<&'a [u8]> {
        let mut left = self.0.left();
        take_number(&mut left).filter(|count| *count >= 2)?;
        take_slice(&mut left).and_then(|_| take_slice(&mut left))
    }
}
