//! Writes a snapshot. A bucket is read in the order of its keys, and etcd stores them in that of their revisions. So
//! they wait in a *spool*, a temporary file, and only an index of that is in memory.

use std::collections::BTreeMap;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;

use bytes::BufMut;
use prost::Message;
use ring::digest::{Context, SHA256};

use super::pages::{HEAD_BYTES, Head, Meta, kind};
use super::{COMPACTIONS, Checksum, KEYS, LEASES, META, REVISION_BYTES, StoredLease};
use crate::limits::LEASE_SECONDS_MIN;
use crate::protocol::messages::load::LoadRequest;

const PAGE_BYTES: usize = 4_096;
/// The two metas and the free list precede the trees.
const FREE_LIST_PAGE: u64 = 2;
const BRANCH_ELEMENTS_MAX: usize = (PAGE_BYTES - HEAD_BYTES) / (HEAD_BYTES + REVISION_BYTES);
/// About the memory of a lease.
const LEASE_BYTES: usize = 48;

pub struct Writer<S> {
    spool: S,
    spool_bytes: u64,
    revision: i64,
    keys: Vec<Spooled>,
    /// The TTL of each lease, in the order of bbolt's keys.
    leases: BTreeMap<u64, i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Spooled {
    revision: i64,
    offset: u64,
    bytes: u32,
}

struct Entry {
    key: Vec<u8>,
    value: Value,
}

enum Value {
    Plain(Vec<u8>),
    /// The bytes of the spool that hold it.
    Spooled(Range<u64>),
    /// The page of a tree's root.
    Tree(u64),
}

/// Numbers the pages, and writes them unless they are only counted.
struct Pages<'a, S> {
    next: u64,
    spool: &'a mut S,
    out: Option<(&'a mut dyn Write, Context)>,
}

impl<S: Read + Write + Seek> Writer<S> {
    /// The spool must be empty.
    pub fn new(spool: S) -> Self {
        Self {
            spool,
            spool_bytes: 0,
            revision: 1,
            keys: Vec::new(),
            leases: BTreeMap::new(),
        }
    }

    /// Takes a part of a [dump](crate::client::Dump).
    pub fn add(&mut self, part: &LoadRequest) -> io::Result<()> {
        self.revision = part.revision;
        let mut encoded = Vec::new();
        for kv in &part.kvs {
            self.keys.push(Spooled {
                revision: kv.mod_revision,
                offset: self.spool_bytes + encoded.len() as u64,
                bytes: kv.encoded_len() as u32,
            });
            kv.encode(&mut encoded)?;
            // A lease that has ended since the revision is in no part. etcd would keep its keys for ever.
            if kv.lease != 0 {
                self.leases.entry(kv.lease as u64).or_insert(LEASE_SECONDS_MIN);
            }
        }
        (self.leases).extend(part.leases.iter().map(|lease| (lease.id as u64, lease.ttl)));
        self.spool_bytes += encoded.len() as u64;
        self.spool.write_all(&encoded)
    }

    /// About how much memory it holds.
    pub fn held_bytes(&self) -> usize {
        self.keys.capacity() * size_of::<Spooled>() + self.leases.len() * LEASE_BYTES
    }

    /// Writes the snapshot. `begin` is told its length before the first byte is written.
    pub fn finish<W: Write>(mut self, begin: impl FnOnce(u64) -> W) -> io::Result<Checksum> {
        self.keys.sort_unstable();
        let mut pages = Pages {
            next: FREE_LIST_PAGE + 1,
            spool: &mut self.spool,
            out: None,
        };
        let mut meta = Meta {
            page_bytes: PAGE_BYTES as u32,
            root: pages.trees(&self.keys, &self.leases, self.revision)?,
            free_list: FREE_LIST_PAGE,
            pages: pages.next,
            transaction: 0,
        };
        let mut out = begin(meta.pages * PAGE_BYTES as u64 + size_of::<Checksum>() as u64);
        pages.next = 0;
        pages.out = Some((&mut out, Context::new(&SHA256)));
        for transaction in 0..2 {
            meta.transaction = transaction;
            let mut body = Vec::new();
            meta.put(&mut body);
            pages.page(kind::META, 0, &body)?;
        }
        pages.page(kind::FREE_LIST, 0, &[])?;
        pages.trees(&self.keys, &self.leases, self.revision)?;
        let (_, hash) = pages.out.expect("it was set above");
        let checksum = Checksum::try_from(hash.finish().as_ref()).expect("it is a SHA-256");
        out.write_all(&checksum)?;
        out.flush().map(|()| checksum)
    }
}

impl Entry {
    fn value_bytes(&self) -> usize {
        match &self.value {
            Value::Plain(value) => value.len(),
            Value::Spooled(range) => (range.end - range.start) as usize,
            Value::Tree(_) => HEAD_BYTES,
        }
    }

    fn bytes(&self) -> usize {
        HEAD_BYTES + self.key.len() + self.value_bytes()
    }
}

fn revision_key(revision: i64, index: usize) -> Vec<u8> {
    [&revision.to_be_bytes()[..], b"_", &(index as u64).to_be_bytes()].concat()
}

impl<S: Read + Seek> Pages<'_, S> {
    /// Writes all trees, and returns the page of the one that names them.
    fn trees(&mut self, keys: &[Spooled], leases: &BTreeMap<u64, i64>, revision: i64) -> io::Result<u64> {
        let revisions = keys.chunk_by(|a, b| a.revision == b.revision);
        let keys = revisions
            .flat_map(|keys| keys.iter().enumerate())
            .map(|(index, key)| Entry {
                key: revision_key(key.revision, index),
                value: Value::Spooled(key.offset..key.offset + u64::from(key.bytes)),
            });
        let leases = leases.iter().map(|(&id, &ttl)| Entry {
            key: id.to_be_bytes().into(),
            value: Value::Plain(StoredLease { id: id as i64, ttl }.encode_to_vec()),
        });
        // etcd serves a watch from the compacted revision on, so that must be one without events.
        let compactions = COMPACTIONS.map(|name| Entry {
            key: name.into(),
            value: Value::Plain(revision_key(revision + 1, 0)),
        });
        let roots = [
            (KEYS, self.tree(keys)?),
            (LEASES, self.tree(leases)?),
            (META, self.tree(compactions)?),
        ];
        self.tree(roots.map(|(name, root)| Entry {
            key: name.into(),
            value: Value::Tree(root),
        }))
    }

    /// Writes a tree from the leaves up, and returns the page of its root.
    fn tree(&mut self, entries: impl IntoIterator<Item = Entry>) -> io::Result<u64> {
        let mut level = Vec::new();
        let mut leaf = Vec::new();
        let mut bytes = HEAD_BYTES;
        for entry in entries {
            // A leaf that overflows is filled until its last page is mostly used.
            let is_full = bytes + entry.bytes() > bytes.next_multiple_of(PAGE_BYTES);
            if is_full && bytes * 8 >= bytes.next_multiple_of(PAGE_BYTES) * 7 {
                level.push(self.leaf(&std::mem::take(&mut leaf))?);
                bytes = HEAD_BYTES;
            }
            bytes += entry.bytes();
            leaf.push(entry);
        }
        level.push(self.leaf(&leaf)?);
        while level.len() > 1 {
            let mut rest = &level[..];
            let mut branches = Vec::new();
            // The children are spread evenly, since bbolt needs two in each branch.
            for left in (1..=level.len().div_ceil(BRANCH_ELEMENTS_MAX)).rev() {
                let children = rest.split_off(..rest.len() / left).expect("it has so many");
                branches.push(self.branch(children)?);
            }
            level = branches;
        }
        Ok(level[0].1)
    }

    /// Returns the first key and the page, as does [`Self::branch`].
    fn leaf(&mut self, entries: &[Entry]) -> io::Result<(Vec<u8>, u64)> {
        let first = entries.first().map(|entry| entry.key.clone()).unwrap_or_default();
        let mut body = Vec::new();
        let mut offset = entries.len() * HEAD_BYTES;
        for entry in entries {
            let is_tree = matches!(entry.value, Value::Tree(_)).into();
            let numbers = [is_tree, offset - body.len(), entry.key.len(), entry.value_bytes()];
            numbers.into_iter().for_each(|it| body.put_u32_le(it as u32));
            offset += entry.key.len() + entry.value_bytes();
        }
        for entry in entries {
            body.extend_from_slice(&entry.key);
            let start = body.len();
            body.resize(start + entry.value_bytes(), 0);
            match &entry.value {
                Value::Plain(value) => body[start..].copy_from_slice(value),
                Value::Tree(root) => (&mut body[start..]).put_u64_le(*root),
                Value::Spooled(_) if self.out.is_none() => {}
                Value::Spooled(range) => {
                    self.spool.seek(SeekFrom::Start(range.start))?;
                    self.spool.read_exact(&mut body[start..])?;
                }
            }
        }
        Ok((first, self.page(kind::LEAF, entries.len(), &body)?))
    }

    fn branch(&mut self, children: &[(Vec<u8>, u64)]) -> io::Result<(Vec<u8>, u64)> {
        let mut body = Vec::new();
        let mut offset = children.len() * HEAD_BYTES;
        for (key, page) in children {
            body.put_u32_le((offset - body.len()) as u32);
            body.put_u32_le(key.len() as u32);
            body.put_u64_le(*page);
            offset += key.len();
        }
        children.iter().for_each(|(key, _)| body.extend_from_slice(key));
        Ok((children[0].0.clone(), self.page(kind::BRANCH, children.len(), &body)?))
    }

    /// Writes the next page, and returns its id.
    fn page(&mut self, kind: u16, elements: usize, body: &[u8]) -> io::Result<u64> {
        let pages = (HEAD_BYTES + body.len()).div_ceil(PAGE_BYTES);
        let head = Head {
            id: self.next,
            kind,
            elements: elements as u16,
            overflow: pages as u32 - 1,
        };
        self.next += pages as u64;
        if let Some((out, hash)) = &mut self.out {
            let mut page = Vec::with_capacity(pages * PAGE_BYTES);
            head.put(&mut page);
            page.extend_from_slice(body);
            page.resize(pages * PAGE_BYTES, 0);
            hash.update(&page);
            out.write_all(&page)?;
        }
        Ok(head.id)
    }
}
