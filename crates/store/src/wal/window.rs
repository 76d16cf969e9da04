//! Reads many values from the log. A system call costs as much as copying several kilobytes, so values that lie close
//! together are read with one call.

use std::io;
use std::sync::atomic::Ordering::Relaxed;

use crate::disk::page_cache::Wait;
use crate::wal::format::{Extent, Position};
use crate::wal::segment::Segment;

/// Two values share a read only if the gap between them is no longer than this.
const GAP_BYTES_MAX: u64 = 8 << 10;
/// A read is not extended to further values beyond this length.
const SPAN_BYTES_MAX: u64 = 512 << 10;

/// The part of the log that was read last.
#[derive(Default)]
pub(crate) struct Window {
    at: Position,
    bytes: Vec<u8>,
    /// The stored form of the last value, if that lies in a Raft entry.
    restored: Vec<u8>,
    /// How many reads of the file it has made.
    pub reads: u64,
    /// A read has failed, which may take seconds. A bad sector must neither hide its neighbours nor be tried again with
    /// each of them, so values are read one by one from then on.
    has_failed: bool,
}

impl Window {
    /// Reads a value in its stored form; `None` if the name was removed. `later` are the extents to be read next.
    pub(crate) fn read(
        &mut self,
        segment: &Segment,
        extent: Extent,
        later: impl Iterator<Item = Extent>,
    ) -> io::Result<Option<&[u8]>> {
        if extent.is_removal() {
            return Ok(None);
        }
        if extent.at < self.at || end_of(extent) > self.at.plus(self.bytes.len()) {
            let span = if self.has_failed {
                extent
            } else {
                span_of(extent, later)
            };
            if span == extent || self.fill(segment, span).is_err() {
                self.fill(segment, extent)?;
            }
        }
        let start = (extent.at.offset() - self.at.offset()) as usize;
        let value = &self.bytes[start..start + extent.bytes as usize];
        let Some(sum) = extent.sum else { return Ok(Some(value)) };
        sum.restore(value, &mut self.restored);
        Ok(Some(&self.restored))
    }

    fn fill(&mut self, segment: &Segment, span: Extent) -> io::Result<()> {
        self.at = span.at;
        self.reads += 1;
        segment.scan_reads.fetch_add(1, Relaxed);
        let read = segment.read_into(span, &mut self.bytes, Wait::Always);
        self.has_failed |= read.is_err();
        read.inspect_err(|_| self.bytes.clear())
    }
}

fn end_of(extent: Extent) -> Position {
    extent.at.plus(extent.bytes as usize)
}

/// Extends `extent` over those of the `later` extents that follow it closely.
fn span_of(extent: Extent, later: impl Iterator<Item = Extent>) -> Extent {
    let limit = extent.at.plus(SPAN_BYTES_MAX as usize);
    let mut end = end_of(extent);
    for next in later.filter(|next| !next.is_removal()) {
        if next.at < end || next.at > end.plus(GAP_BYTES_MAX as usize) || end_of(next) > limit {
            break;
        }
        end = end_of(next);
    }
    let bytes = (end.offset() - extent.at.offset()) as u32;
    Extent { bytes, ..extent }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    fn extent_at(segment: u32, offset: usize, bytes: u32) -> Extent {
        Extent::stored(Position::new(segment, offset), bytes)
    }

    #[test]
    fn a_read_takes_along_only_what_follows_closely_in_its_segment() {
        let span = |later: &[Extent]| span_of(extent_at(1, 100, 50), later.iter().copied()).bytes;
        assert_eq!(
            span(&[extent_at(1, 200, 50), extent_at(1, 9, 0), extent_at(1, 8_000, 50)]),
            7_950
        );
        assert_eq!(span(&[extent_at(1, 20, 50), extent_at(1, 200, 50)]), 50, "backwards");
        assert_eq!(span(&[extent_at(1, 9_000, 50)]), 50, "far away");
        assert_eq!(span(&[extent_at(2, 200, 50)]), 50, "in another segment");
        assert_eq!(span(&[extent_at(1, 200, 600_000)]), 50, "too long");
    }

    #[test]
    fn a_stored_form_is_read_although_its_neighbour_cannot_be() -> io::Result<()> {
        let file = tempfile::tempfile()?;
        file.write_all_at(b"first second", 0)?;
        let segment = Segment::new(1, file);
        let mut window = Window::default();
        let extents = [extent_at(1, 0, 5), extent_at(1, 6, 6), extent_at(1, 13, 5)];
        let mut read = |at: usize| {
            let read = window.read(&segment, extents[at], extents[at + 1..].iter().copied());
            read.map(|stored| stored.map(<[u8]>::to_vec)).ok()
        };
        assert_eq!(read(0), Some(Some(b"first".to_vec())));
        assert_eq!(read(1), Some(Some(b"second".to_vec())));
        assert_eq!((read(2), read(2)), (None, None), "the file ends before it");
        Ok(())
    }
}
