//! Reads a snapshot, or the file `db` of a stopped etcd, which has no checksum. Its history is walked backwards, so the
//! first change that is met of a key is its last.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Seek, SeekFrom};

use bytes::{Buf, Bytes};
use prost::Message;
use ring::digest::{Context, SHA256, digest};

use super::pages::{HEAD_BYTES, Head, MAGIC, META_BYTES, Meta, kind};
use super::{COMPACTIONS, Checksum, KEYS, LEASES, META, REVISION_BYTES, StoredLease};
use crate::protocol::messages::kv::KeyValue;

/// A leaf of etcd has a few values, each of at most a request's length.
const PAGE_BYTES_MAX: u64 = 256 << 20;
/// A database has a multiple of this length, by which etcd tells whether a checksum follows.
const SECTOR_BYTES: u64 = 512;

pub struct Reader<F> {
    /// The revision of the store.
    pub revision: i64,
    /// The TTL of each lease.
    pub leases: BTreeMap<i64, i64>,
    pub checksum: Option<Checksum>,
    database: Database<F>,
    history: Bytes,
    walk: Walk,
    /// Hashes of the keys that the walk has met.
    met: BTreeSet<[u8; 16]>,
}

struct Database<F> {
    file: F,
    meta: Meta,
}

/// Goes through a tree from its last key to its first.
#[derive(Default)]
struct Walk {
    pages: Vec<u64>,
    entries: Vec<(Bytes, Bytes)>,
    /// How many pages it has read. More than the file has mean a cycle.
    read: u64,
}

fn damaged(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the snapshot is damaged: {why}"))
}

/// True if a file that begins with these bytes is a bbolt database.
pub fn is_start(start: &[u8]) -> bool {
    (start.get(HEAD_BYTES..)).is_some_and(|meta| meta.starts_with(&MAGIC.to_le_bytes()))
}

impl<F: Read + Seek> Reader<F> {
    /// Verifies the checksum, and reads all but the keys.
    pub fn open(mut file: F) -> io::Result<Self> {
        let length = file.seek(SeekFrom::End(0))?;
        let mut database = Database::open(file, length)?;
        let checksum = verify(&mut database.file, length)?;
        let root = Walk {
            pages: vec![database.meta.root],
            ..Walk::default()
        };
        let mut trees = BTreeMap::new();
        root.each(&mut database, |name, tree| {
            let name = [KEYS, LEASES, META].into_iter().find(|known| *known == name);
            trees.extend(name.map(|name| (name, tree)));
            Ok(())
        })?;
        let (Some(history), Some(meta)) = (trees.get(KEYS), trees.get(META)) else {
            return Err(io::Error::other("it is a bbolt database, but none of etcd"));
        };
        let last = Walk::of(history)?.next(&mut database)?;
        let mut revision = last.map_or(Ok(1), |(key, _)| revision_of(&key))?;
        Walk::of(meta)?.each(&mut database, |name, value| {
            if COMPACTIONS.contains(&&name[..]) {
                revision = revision.max(revision_of(&value)?);
            }
            Ok(())
        })?;
        let mut leases = BTreeMap::new();
        let walk = trees.get(LEASES).map(Walk::of).transpose()?;
        walk.unwrap_or_default().each(&mut database, |_, value| {
            let lease = StoredLease::decode(value).map_err(|_| damaged("a lease can't be read"))?;
            leases.insert(lease.id, lease.ttl);
            Ok(())
        })?;
        Ok(Self {
            revision,
            leases,
            checksum,
            database,
            walk: Walk::of(history)?,
            history: history.clone(),
            met: BTreeSet::new(),
        })
    }

    /// The next key that exists at the revision, in no order.
    pub fn next_key(&mut self) -> io::Result<Option<KeyValue>> {
        while let Some((revision, value)) = self.walk.next(&mut self.database)? {
            let kv = KeyValue::decode(value).map_err(|_| damaged("a key can't be read"))?;
            // `etcdutl snapshot restore --bump-revision` marks its revision with an empty entry, which is no key.
            if kv.key.is_empty() {
                continue;
            }
            let hash = *digest(&SHA256, &kv.key).as_ref().first_chunk().expect("it is longer");
            let is_deletion = revision.len() > REVISION_BYTES;
            if self.met.insert(hash) && !is_deletion {
                return Ok(Some(kv));
            }
        }
        Ok(None)
    }

    /// Lets the keys come again.
    pub fn rewind(&mut self) -> io::Result<()> {
        self.met.clear();
        self.walk = Walk::of(&self.history)?;
        Ok(())
    }
}

fn revision_of(key: &[u8]) -> io::Result<i64> {
    let revision = key.first_chunk().ok_or_else(|| damaged("a revision can't be read"))?;
    Ok(i64::from_be_bytes(*revision))
}

/// Returns the checksum, if the file has one.
fn verify(file: &mut (impl Read + Seek), length: u64) -> io::Result<Option<Checksum>> {
    let mut checksum = Checksum::default();
    match length % SECTOR_BYTES {
        0 => return Ok(None),
        rest if rest != checksum.len() as u64 => return Err(damaged("it is cut short, or has bytes at its end")),
        _ => file.rewind()?,
    }
    let mut hash = Context::new(&SHA256);
    let mut pages = file.take(length - checksum.len() as u64);
    let mut buffer = vec![0; 64 << 10];
    while let read @ 1.. = pages.read(&mut buffer)? {
        hash.update(&buffer[..read]);
    }
    file.read_exact(&mut checksum)?;
    if hash.finish().as_ref() != checksum {
        return Err(damaged("its checksum is wrong"));
    }
    Ok(Some(checksum))
}

impl<F: Read + Seek> Database<F> {
    fn open(mut file: F, length: u64) -> io::Result<Self> {
        let mut meta_at = |offset: u64| {
            let mut bytes = [0; META_BYTES];
            file.seek(SeekFrom::Start(offset + HEAD_BYTES as u64)).ok()?;
            file.read_exact(&mut bytes).ok()?;
            Meta::of(&bytes)
        };
        let first = meta_at(0).ok_or_else(|| io::Error::other("it is no snapshot of etcd"))?;
        let later = meta_at(first.page_bytes.into()).filter(|second| second.transaction > first.transaction);
        let meta = later.unwrap_or(first);
        if meta.pages > length / u64::from(meta.page_bytes) {
            return Err(damaged("it is cut short"));
        }
        Ok(Self { file, meta })
    }

    /// A page with its overflow, and how many pages that is.
    fn page(&mut self, id: u64) -> io::Result<(Bytes, u64)> {
        let page_bytes = u64::from(self.meta.page_bytes);
        let beyond = || damaged("a page lies beyond its end");
        if id >= self.meta.pages {
            return Err(beyond());
        }
        let mut page = vec![0; page_bytes as usize];
        self.file.seek(SeekFrom::Start(id * page_bytes))?;
        self.file.read_exact(&mut page)?;
        let head = Head::of(&page).filter(|head| head.id == id);
        let pages = 1 + u64::from(head.ok_or_else(|| damaged("a page has another's number"))?.overflow);
        if id + pages > self.meta.pages || pages * page_bytes > PAGE_BYTES_MAX {
            return Err(beyond());
        }
        page.resize((pages * page_bytes) as usize, 0);
        self.file.read_exact(&mut page[page_bytes as usize..])?;
        Ok((page.into(), pages))
    }
}

impl Walk {
    /// The walk of the tree that this value names.
    fn of(tree: &Bytes) -> io::Result<Self> {
        let mut walk = Self::default();
        let taken = match tree.first_chunk::<HEAD_BYTES>().map(|head| (&head[..]).get_u64_le()) {
            Some(0) => walk.take_in(&tree.slice(HEAD_BYTES..)),
            root => root.map(|root| walk.pages.push(root)),
        };
        taken.map(|()| walk).ok_or_else(|| damaged("a tree can't be read"))
    }

    fn next(&mut self, database: &mut Database<impl Read + Seek>) -> io::Result<Option<(Bytes, Bytes)>> {
        while self.entries.is_empty()
            && let Some(id) = self.pages.pop()
        {
            let (page, pages) = database.page(id)?;
            self.take_in(&page).ok_or_else(|| damaged("a page can't be read"))?;
            self.read += pages;
            if self.read + self.pages.len() as u64 > database.meta.pages {
                return Err(damaged("its pages form a cycle"));
            }
        }
        Ok(self.entries.pop())
    }

    fn each(
        mut self,
        database: &mut Database<impl Read + Seek>,
        mut take: impl FnMut(Bytes, Bytes) -> io::Result<()>,
    ) -> io::Result<()> {
        while let Some((key, value)) = self.next(database)? {
            take(key, value)?;
        }
        Ok(())
    }

    /// Takes the children of a branch, or the entries of a leaf.
    fn take_in(&mut self, page: &Bytes) -> Option<()> {
        let head = Head::of(page)?;
        for at in (1..=usize::from(head.elements)).map(|number| number * HEAD_BYTES) {
            let mut element = page.get(at..at + HEAD_BYTES)?;
            match head.kind {
                kind::BRANCH => self.pages.push((&element[8..]).get_u64_le()),
                kind::LEAF => {
                    let [_, offset, key_bytes, value_bytes] = std::array::from_fn(|_| element.get_u32_le() as usize);
                    let (key, rest) = page.get(at + offset..)?.split_at_checked(key_bytes)?;
                    let value = rest.get(..value_bytes)?;
                    self.entries.push((page.slice_ref(key), page.slice_ref(value)));
                }
                _ => return None,
            }
        }
        Some(())
    }
}
