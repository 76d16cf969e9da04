//! A filter that drops the spaces that people type after a delimiter, so that a quote after them still opens its cell.

use std::io::{self, Read};

/// A table's text, with or without those spaces.
pub(crate) struct Unspaced<R> {
    text: R,
    /// `None` to leave the text as it is.
    delimiter: Option<u8>,
    has_quotes: bool,
    place: ScanState,
}

/// Where a byte stands in a row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScanState {
    LineStart,
    AfterDelimiter,
    InCell,
    InQuotes,
    /// The quote closes its cell, unless another follows.
    AfterQuote,
}

impl<R> Unspaced<R> {
    /// At the beginning of a line.
    pub(crate) fn new(text: R, delimiter: Option<u8>, has_quotes: bool) -> Self {
        Self {
            text,
            delimiter,
            has_quotes,
            place: ScanState::LineStart,
        }
    }

    fn keeps(&mut self, byte: u8) -> bool {
        if self.place == ScanState::AfterDelimiter && byte == b' ' {
            return false;
        }
        self.place = self.place.after(byte, self.delimiter, self.has_quotes);
        true
    }
}

impl ScanState {
    pub(crate) fn after(self, byte: u8, delimiter: Option<u8>, has_quotes: bool) -> Self {
        match (self, byte) {
            (Self::InQuotes, b'"') => Self::AfterQuote,
            (Self::InQuotes, _) => Self::InQuotes,
            (_, b'\r' | b'\n') => Self::LineStart,
            _ if Some(byte) == delimiter => Self::AfterDelimiter,
            (Self::LineStart | Self::AfterDelimiter | Self::AfterQuote, b'"') if has_quotes => Self::InQuotes,
            _ => Self::InCell,
        }
    }
}

impl<R: Read> Read for Unspaced<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.text.read(buffer)?;
            let mut kept = 0;
            if length == 0 || self.delimiter.is_none() {
                return Ok(length);
            }
            for at in 0..length {
                buffer[kept] = buffer[at];
                kept += usize::from(self.keeps(buffer[at]));
            }
            if kept > 0 {
                return Ok(kept);
            }
        }
    }
}
