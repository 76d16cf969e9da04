//! Memory for the short names and values that a job copies. They share one buffer, which saves an allocation for each
//! and stays in the processor's cache.

use bytes::{Bytes, BytesMut};

const BUFFER_BYTES: usize = 8 << 10;
/// Longer copies get an allocation of their own.
const COPY_BYTES_MAX: usize = BUFFER_BYTES / 4;
/// Any copy keeps its whole buffer in memory, which no limit of a job counts. So a job gets only this many buffers, and
/// after that each copy gets an allocation of its own.
const BUFFERS_PER_JOB: usize = 32;

/// Whoever keeps a copy beyond its job should copy it again.
#[derive(Default)]
pub(crate) struct Scratch {
    /// The rest of the current buffer.
    free: BytesMut,
    /// How many buffers the running job has allocated.
    buffers: usize,
    /// For encoding the first bytes of a record; see [`Self::encode`].
    front: Vec<u8>,
}

impl Scratch {
    /// Begins a job, at the start of the last buffer if nobody holds a part of that any more.
    pub(crate) fn renew(&mut self) {
        self.buffers = 0;
        let _ = self.free.try_reclaim(BUFFER_BYTES);
    }

    #[inline]
    pub(crate) fn copy(&mut self, bytes: &[u8]) -> Bytes {
        if !self.make_room(bytes.len()) {
            return Bytes::copy_from_slice(bytes);
        }
        self.free.extend_from_slice(bytes);
        self.free.split().freeze()
    }

    /// The few bytes that `write_front` appends to an empty vector, and then `rest`.
    #[inline]
    pub(crate) fn encode(&mut self, write_front: impl FnOnce(&mut Vec<u8>), rest: &[u8]) -> Bytes {
        self.front.clear();
        write_front(&mut self.front);
        if !self.make_room(self.front.len() + rest.len()) {
            return [&self.front, rest].concat().into();
        }
        self.free.extend_from_slice(&self.front);
        self.free.extend_from_slice(rest);
        self.free.split().freeze()
    }

    /// False if so many bytes are to get an allocation of their own.
    #[inline]
    fn make_room(&mut self, bytes: usize) -> bool {
        if bytes <= self.free.capacity() {
            return true;
        }
        let may_allocate = bytes <= COPY_BYTES_MAX && self.buffers < BUFFERS_PER_JOB;
        if may_allocate {
            self.free = BytesMut::with_capacity(BUFFER_BYTES);
            self.buffers += 1;
        }
        may_allocate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_that_is_kept_is_not_overwritten_by_later_jobs() {
        let mut scratch = Scratch::default();
        let kept = scratch.encode(|front| front.push(b'k'), b"ept");
        for _ in 0..3 {
            scratch.renew();
            (0..1_000).for_each(|_| drop(scratch.copy(b"a later job's")));
        }
        assert_eq!(kept, "kept");
    }

    #[test]
    fn a_long_job_shares_no_buffer_among_its_later_copies() {
        let mut scratch = Scratch::default();
        let copies = Vec::from_iter((0..10_000).map(|_| scratch.copy(&[1; 100])));
        let shared = copies.iter().filter(|copy| !copy.is_unique()).count();
        assert_eq!(shared, BUFFERS_PER_JOB * (BUFFER_BYTES / 100));
    }
}
