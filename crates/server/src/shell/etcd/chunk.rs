//! What hyper gets as one frame of a body. HTTP/1.1 sends a frame as one chunk, and some clients of the gateway take
//! each chunk for one response. So a long response is one frame of several slices, which other responses may share.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::rc::Rc;

use bytes::{Buf, Bytes};

use super::connection::Held;

#[derive(Default)]
pub struct Chunk {
    first: Bytes,
    rest: VecDeque<Bytes>,
    bytes: usize,
    /// Is told of the client's progress, since hyper asks for nothing until the whole chunk is sent.
    reader: Option<Rc<Held>>,
}

impl From<Bytes> for Chunk {
    fn from(first: Bytes) -> Self {
        Self {
            bytes: first.len(),
            first,
            ..Self::default()
        }
    }
}

impl Chunk {
    /// None of the slices may be empty.
    pub fn of(mut slices: VecDeque<Bytes>, reader: Option<Rc<Held>>) -> Self {
        Self {
            bytes: slices.iter().map(Bytes::len).sum(),
            first: slices.pop_front().unwrap_or_default(),
            rest: slices,
            reader,
        }
    }
}

impl Buf for Chunk {
    fn remaining(&self) -> usize {
        self.bytes
    }

    fn chunk(&self) -> &[u8] {
        &self.first
    }

    fn chunks_vectored<'a>(&'a self, out: &mut [IoSlice<'a>]) -> usize {
        let slices = [&self.first]
            .into_iter()
            .chain(&self.rest)
            .filter(|slice| !slice.is_empty());
        out.iter_mut()
            .zip(slices)
            .map(|(out, slice)| *out = IoSlice::new(slice))
            .count()
    }

    fn advance(&mut self, mut count: usize) {
        self.bytes -= count;
        self.reader.iter().for_each(|reader| reader.has_sent(count));
        while count >= self.first.len()
            && let Some(next) = self.rest.pop_front()
        {
            count -= std::mem::replace(&mut self.first, next).len();
        }
        self.first.advance(count);
    }
}
