//! A command's arguments ("words", its name first): offsets into a *frame*, a shared piece of the input buffer, so
//! taking one out copies nothing.

use std::ops::Range;

use bytes::Bytes;
use torc_redis::number;
use torc_redis::options::Words;

use crate::resp::wire::parser::Span;
use crate::resp::wire::refused::Refused;

/// The words of one command, its name first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Args<'a> {
    frame: &'a Bytes,
    /// Where in the frame the command begins.
    base: usize,
    spans: &'a [Span],
}

impl<'a> Args<'a> {
    /// The words at `spans`, which count from `base`.
    pub(crate) fn new(frame: &'a Bytes, base: usize, spans: &'a [Span]) -> Self {
        Self { frame, base, spans }
    }

    /// How many, the name included.
    pub(crate) fn len(&self) -> usize {
        self.spans.len()
    }

    /// The word's bytes. A handler asks only for words that the command's arity promises, or that `len` shows.
    pub(crate) fn at(&self, index: usize) -> &'a [u8] {
        let (start, end) = self.bounds(index);
        &self.frame[start..end]
    }

    /// The word as a slice of the frame, without copying.
    pub(crate) fn bytes(&self, index: usize) -> Bytes {
        let (start, end) = self.bounds(index);
        self.frame.slice(start..end)
    }

    /// The words from this one on, as a command of their own.
    pub(crate) fn from(self, index: usize) -> Self {
        Self {
            spans: &self.spans[index..],
            ..self
        }
    }

    /// All words.
    pub(crate) fn words(self) -> impl ExactSizeIterator<Item = &'a [u8]> {
        (0..self.len()).map(move |index| self.at(index))
    }

    /// All words as slices of the frame, without copying.
    pub(crate) fn to_vec(self) -> Vec<Bytes> {
        (0..self.len()).map(|index| self.bytes(index)).collect()
    }

    /// True if the word is `lower`, in any case.
    pub(crate) fn is(&self, index: usize, lower: &str) -> bool {
        self.at(index).eq_ignore_ascii_case(lower.as_bytes())
    }

    /// The word as a number.
    ///
    /// # Errors
    /// Redis's error text.
    pub(crate) fn integer(&self, index: usize) -> Result<i64, Refused> {
        number::integer(self.at(index)).ok_or(Refused::NOT_AN_INTEGER)
    }

    /// The word as text, cut for an error message.
    pub(crate) fn shown(&self, index: usize) -> String {
        let word = self.at(index);
        String::from_utf8_lossy(&word[..word.len().min(128)]).replace(['\r', '\n'], " ")
    }

    /// Copies the words, for a command that is kept for later. A slice of the read buffer would pin all of it, and a
    /// client could make a few queued bytes hold megabytes.
    pub(crate) fn to_owned(self) -> OwnedArgs {
        let (range, spans) = self.moved();
        let frame = Bytes::copy_from_slice(&self.frame[range]);
        OwnedArgs { frame, spans }
    }

    /// Keeps the words without copying, for a command that runs in parts. Pinning the frame is harmless here: the
    /// command either ends soon or makes up most of the frame.
    pub(crate) fn shared(self) -> OwnedArgs {
        let (range, spans) = self.moved();
        let frame = self.frame.slice(range);
        OwnedArgs { frame, spans }
    }

    /// The range of the frame that holds the words, and each word's span relative to that range.
    fn moved(&self) -> (Range<usize>, Box<[Span]>) {
        let first = self.spans[0];
        let last = self.spans[self.spans.len() - 1];
        let offset = first.start;
        let start = self.base + first.start as usize;
        let end = self.base + (last.start + last.length) as usize;
        let moved = |span: &Span| Span {
            start: span.start - offset,
            length: span.length,
        };
        (start..end, self.spans.iter().map(moved).collect())
    }

    fn bounds(&self, index: usize) -> (usize, usize) {
        let span = self.spans[index];
        let start = self.base + span.start as usize;
        (start, start + span.length as usize)
    }
}

impl Words for Args<'_> {
    fn word_count(&self) -> usize {
        self.len()
    }

    fn word(&self, index: usize) -> &[u8] {
        self.at(index)
    }
}

/// The words of a command that outlives its input buffer, such as one that waits for EXEC.
#[derive(Clone, Debug)]
pub(crate) struct OwnedArgs {
    frame: Bytes,
    spans: Box<[Span]>,
}

impl OwnedArgs {
    /// Copies separate words into one frame.
    pub(crate) fn of_words(words: &[impl AsRef<[u8]>]) -> Self {
        let mut frame = Vec::with_capacity(words.iter().map(|word| word.as_ref().len()).sum());
        let mut spans = Vec::with_capacity(words.len());
        for word in words.iter().map(AsRef::as_ref) {
            spans.push(Span {
                start: frame.len() as u32,
                length: word.len() as u32,
            });
            frame.extend_from_slice(word);
        }
        Self {
            frame: Bytes::from(frame),
            spans: spans.into(),
        }
    }

    pub(crate) fn args(&self) -> Args<'_> {
        Args::new(&self.frame, 0, &self.spans)
    }

    /// The memory that the words take, including overhead, which dominates in a transaction of short commands.
    pub(crate) fn weight(&self) -> usize {
        size_of::<Self>() + self.frame.len() + self.spans.len() * size_of::<Span>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_are_kept_do_not_pin_the_buffer_they_came_in() {
        let frame = Bytes::from(b"*1\r\n$4\r\nPING\r\n".repeat(1_000));
        let spans = [Span { start: 8, length: 4 }];
        let owned = Args::new(&frame, 14, &spans).to_owned();
        assert_eq!(owned.args().at(0), b"PING");
        assert!(frame.is_unique(), "the copy shares nothing with the frame");
        assert!(owned.weight() >= size_of::<OwnedArgs>() + 4);
    }
}
