//! The index of a value file, which leads from a value's number to its frame. Its *directory* stays in memory, and
//! names the *pages*, which are cached. `frame` has their layouts.

use std::ops::Range;

use bytes::{Buf, BufMut};
use torc_core::model::storage::{put_number, take_number};

use crate::values::file_name::FileName;
use crate::values::frame::{self, Frame, HEAD_BYTES, Kind};

pub(super) const PAGE_VALUES_MAX: usize = 256;
pub(super) const TRAILER_BYTES: u64 = HEAD_BYTES as u64 + 32;

/// Where a value's frame lies.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Slot {
    pub number: u64,
    pub place: Range<u64>,
}

/// The [`Slot`] of each page, with the number of its first value.
#[derive(Default)]
pub(super) struct Directory(pub Vec<Slot>);

/// The slots of a page.
pub(super) fn slots(mut page: &[u8], mut number: u64, mut offset: u64) -> impl Iterator<Item = Slot> {
    std::iter::from_fn(move || {
        number = number.checked_add(take_number(&mut page)?)?;
        let start = offset;
        offset = offset.checked_add(take_number(&mut page)?)?;
        let place = start..offset;
        Some(Slot { number, place })
    })
}

/// Appends the frame of the page of these values, of which there must be one.
pub(super) fn encode_page(values: &[Slot], out: &mut Vec<u8>) {
    let mut page = Vec::new();
    let mut before = values[0].number;
    for Slot { number, place } in values {
        put_number(&mut page, number - std::mem::replace(&mut before, *number));
        put_number(&mut page, place.end - place.start);
    }
    frame::encode(values[0].number, Kind::Page, &[], &page, out);
}

/// Where the directory begins, if this is the trailer of the file of that name.
pub(super) fn decode_trailer(trailer: &Frame<'_>, name: FileName) -> Option<u64> {
    let mut payload = trailer.payload;
    if trailer.kind != Kind::Trailer || payload.len() != 32 {
        return None;
    }
    let [first, end, generation, directory_at] = [(); 4].map(|()| payload.get_u64_le());
    (FileName { first, end, generation } == name).then_some(directory_at)
}

impl Directory {
    /// Appends the last two frames of a file, which begin at `offset`.
    pub(super) fn encode(&self, name: FileName, offset: u64, out: &mut Vec<u8>) {
        let mut payload = Vec::new();
        for Slot { number, place } in &self.0 {
            payload.put_u64_le(*number);
            payload.put_u64_le(place.start);
            payload.put_u64_le(place.end);
        }
        frame::encode(name.first, Kind::Directory, &[], &payload, out);
        let trailer = [name.first, name.end, name.generation, offset].map(u64::to_le_bytes);
        frame::encode(name.first, Kind::Trailer, &[], trailer.as_flattened(), out);
    }

    pub(super) fn decode(frame: &Frame<'_>) -> Option<Self> {
        let (pages, rest) = frame.payload.as_chunks::<24>();
        let pages = pages.iter().map(|page| {
            let mut page = &page[..];
            let number = page.get_u64_le();
            let place = page.get_u64_le()..page.get_u64_le();
            Slot { number, place }
        });
        (frame.kind == Kind::Directory && rest.is_empty()).then(|| Self(pages.collect()))
    }

    /// The page that would have this number.
    pub(super) fn page_of(&self, number: u64) -> Option<usize> {
        self.0.partition_point(|page| page.number <= number).checked_sub(1)
    }

    /// The page of the group in which this offset lies.
    pub(super) fn page_at(&self, offset: u64) -> Option<usize> {
        Some(self.0.partition_point(|page| page.place.end <= offset)).filter(|page| *page < self.0.len())
    }

    /// Where the first value of a page begins.
    pub(super) fn start_of(&self, page: usize) -> u64 {
        page.checked_sub(1).map_or(0, |before| self.0[before].place.end)
    }
}
