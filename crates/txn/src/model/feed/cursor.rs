//! Where the next page of a bucket's records begins. The cursor names its layout, because the bucket of the tables may
//! be split for the first time between two pages.
//!
//! ```text
//! unsplit:  name
//! split:    0xff | first slot (2) | end slot (2) | name        no name begins with 0xff
//! ```

use std::ops::Range;

use bytes::Bytes;

use crate::model::names::Name;
use crate::model::slots::{SLOTS, SlotRange};

const SPLIT: u8 = 0xff;

pub(crate) struct PageCursor {
    /// In a split bucket: the slots that are being read, as far as their group had them at the last page.
    pub slots: Option<SlotRange>,
    pub name: Name,
}

impl PageCursor {
    /// The start of the group whose first slot this is; `None` after the last group.
    pub(crate) fn at_group(first: u16) -> Option<Self> {
        (first < SLOTS).then(|| Self {
            slots: Some(SlotRange { first, end: SLOTS }),
            name: Name::new(),
        })
    }

    /// Skips to the next wanted records, and also returns where those end. `wanted_after` gives the first range of
    /// wanted names that ends after a name.
    pub(crate) fn skip(self, wanted_after: impl Fn(&Name) -> Option<Range<Name>>) -> Option<(Self, Name)> {
        let (at, wanted) = match wanted_after(&self.name) {
            Some(wanted) => (self, wanted),
            None => (Self::at_group(self.slots?.end)?, wanted_after(&Name::new())?),
        };
        let name = wanted.start.max(at.name);
        Some((Self { name, slots: at.slots }, wanted.end))
    }

    pub(crate) fn encode(&self) -> Bytes {
        let Some(SlotRange { first, end }) = self.slots else {
            return self.name.clone();
        };
        [&[SPLIT][..], &first.to_be_bytes(), &end.to_be_bytes(), &self.name]
            .concat()
            .into()
    }

    pub(crate) fn decode(bytes: &Bytes) -> Self {
        let Some(&[SPLIT, a, b, c, d]) = bytes.first_chunk() else {
            let name = bytes.clone();
            return Self { slots: None, name };
        };
        let first = u16::from_be_bytes([a, b]);
        let end = u16::from_be_bytes([c, d]);
        Self {
            slots: Some(SlotRange { first, end }),
            name: bytes.slice(5..),
        }
    }
}
