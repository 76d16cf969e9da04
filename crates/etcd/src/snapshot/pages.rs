//! bbolt's pages. Numbers are little-endian. A page may overflow into those that follow it.
//! ```text
//! page:    | id u64 | kind u16 | elements u16 | overflow u32 | elements … | their keys and values … |
//! leaf:    | is a tree u32 | offset of the key from this element u32 | key length u32 | value length u32 |
//! branch:  | offset of the key u32 | key length u32 | page u64 |
//! meta:    | magic, version, page size, flags u32 | root, sequence, free list, pages, transaction, FNV-1a u64 |
//! a tree:  | root u64 | sequence u64 | its only page, if the root is 0 |
//! ```

use bytes::{Buf, BufMut};

/// The bytes of a page's head, of an element, and of the value that names a tree.
pub(super) const HEAD_BYTES: usize = 16;
pub(super) const META_BYTES: usize = 64;
pub(super) const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;

pub(super) mod kind {
    pub(in crate::snapshot) const BRANCH: u16 = 1;
    pub(in crate::snapshot) const LEAF: u16 = 2;
    pub(in crate::snapshot) const META: u16 = 4;
    pub(in crate::snapshot) const FREE_LIST: u16 = 0x10;
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Head {
    pub id: u64,
    pub kind: u16,
    pub elements: u16,
    pub overflow: u32,
}

/// The pages 0 and 1 each have one. That of the later transaction counts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Meta {
    pub page_bytes: u32,
    /// The page of the tree that names all others.
    pub root: u64,
    pub free_list: u64,
    pub pages: u64,
    pub transaction: u64,
}

impl Head {
    pub(super) fn put(self, out: &mut Vec<u8>) {
        out.put_u64_le(self.id);
        out.put_u16_le(self.kind);
        out.put_u16_le(self.elements);
        out.put_u32_le(self.overflow);
    }

    pub(super) fn of(page: &[u8]) -> Option<Self> {
        let mut head = page.get(..HEAD_BYTES)?;
        Some(Self {
            id: head.get_u64_le(),
            kind: head.get_u16_le(),
            elements: head.get_u16_le(),
            overflow: head.get_u32_le(),
        })
    }
}

impl Meta {
    pub(super) fn put(self, out: &mut Vec<u8>) {
        let start = out.len();
        [MAGIC, VERSION, self.page_bytes, 0]
            .into_iter()
            .for_each(|it| out.put_u32_le(it));
        let numbers = [self.root, 0, self.free_list, self.pages, self.transaction];
        numbers.into_iter().for_each(|it| out.put_u64_le(it));
        out.put_u64_le(fnv(&out[start..]));
    }

    pub(super) fn of(bytes: &[u8; META_BYTES]) -> Option<Self> {
        let mut fields = &bytes[..];
        let [magic, version, page_bytes, _] = std::array::from_fn(|_| fields.get_u32_le());
        let [root, _, free_list, pages, transaction, checksum] = std::array::from_fn(|_| fields.get_u64_le());
        let is_valid = (magic, version, checksum) == (MAGIC, VERSION, fnv(&bytes[..META_BYTES - 8]));
        (is_valid && (1 << 10..=1 << 24).contains(&page_bytes)).then_some(Self {
            page_bytes,
            root,
            free_list,
            pages,
            transaction,
        })
    }
}

fn fnv(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, step)
}
