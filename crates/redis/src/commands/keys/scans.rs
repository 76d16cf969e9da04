//! SCAN, KEYS and RANDOMKEY. The keys' main records are stored in the order of a hash of the key, called its *place*,
//! and a cursor is such a hash. So a cursor works at every leader, and a scan names each key that exists all along
//! exactly once.

use bytes::Bytes;
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::names::{self, Name, PLACES};
use torc_txn::slots::{SLOTS, SlotRange, slot_of};
use torc_txn::{Fronts, Head, Range};

use crate::execution::flags::READ;
use crate::execution::spec::{NONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::options::{ScanOptions, Scanned, scan_cursor};
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::type_name::type_name;
use crate::protocol::word::Word;
use crate::protocol::{glob, number};

/// In a split bucket (one of several Raft groups) a key's place begins with its hash slot.
const PLACES_OF_SLOT: u64 = PLACES / SLOTS as u64;
/// RANDOMKEY chooses among this many keys after a random place. Taking the first would favour keys after wide gaps.
const RANDOM_AMONG: u32 = 16;
/// After this many pages RANDOMKEY chooses among the keys that it has found, if any. More would lie behind tombstones
/// or expired keys, and the bucket's other jobs wait meanwhile.
const RANDOM_PAGES: usize = 4;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("keys", 2, READ, NONE, "generic", keys, "All keys that match a pattern"),
    spec!("randomkey", 1, READ, NONE, "generic", randomkey, "A key by chance"),
    spec!("scan", -2, READ, NONE, "generic", scan, "Keys, a page at a time: MATCH COUNT TYPE"),
];

#[derive(Default)]
struct Listing<'a> {
    pattern: Option<&'a [u8]>,
    kind: Option<&'a [u8]>,
    found: Vec<Reply>,
    /// The starting cursor, if this SCAN can't delete expired keys because it reads several groups without locking out
    /// their writers. The SCAN then ends before the first expired key after that cursor, so that the key's own group
    /// runs the next call and deletes it.
    ends_at_expired_after: Option<u64>,
    /// After an expired key the listing does not continue into further slots. Needing another group's slots could abort
    /// the command and run it again at a coordinator, and then the key would not be deleted.
    has_met_expired: bool,
}

struct PageEnd {
    /// The cursor at which the next page begins.
    next: u64,
    /// How many keys this page and the earlier ones have examined, without those that the store has ruled out.
    seen: u32,
}

impl Listing<'_> {
    /// Examines about `count` keys from the cursor on. Returns the next cursor, which is 0 at the end.
    async fn advance(&mut self, tx: &Tx, cursor: u64, count: u32) -> Result<u64> {
        if cursor >= PLACES || (!tx.is_split() && tx.key_count()? == 0) {
            return Ok(0);
        }
        let mut next = cursor;
        let mut seen = 0;
        loop {
            PageEnd { next, seen } = self.read_page(tx, next, seen, count).await?;
            let done = SlotRange {
                first: (cursor / PLACES_OF_SLOT) as u16,
                end: (next / PLACES_OF_SLOT) as u16,
            };
            // In a split bucket a page also ends at the end of a group's slots, or of those that the command has access
            // to.
            let is_cut_short = seen < count && next < PLACES && next.is_multiple_of(PLACES_OF_SLOT);
            let is_next_silent = || tx.is_passing() && !tx.can_reach(done.end);
            if !is_cut_short || self.has_met_expired || is_next_silent() || !tx.may_list_on(done, seen, count)? {
                return Ok(next % PLACES);
            }
        }
    }

    /// Reads one page from the cursor on. `seen` of the `count` keys to examine were on earlier pages.
    async fn read_page(&mut self, tx: &Tx, cursor: u64, mut seen: u32, count: u32) -> Result<PageEnd> {
        let (mut start, end) = tx.heads_from(cursor);
        let records_max = count - seen + 1;
        let infix = tx.copy(self.pattern.map(glob::infix).unwrap_or_default());
        let fronts = Fronts { infix };
        loop {
            let range = Range::forwards(start, end.clone(), records_max);
            let page = tx.scan_fronts(range, fronts.clone()).await;
            start = page.next.unwrap_or_else(|| end.clone());
            let mut next = if start < end {
                names::split_head(&start).ok_or(Error::DAMAGED)?.0
            } else {
                PLACES
            };
            if let Some(place) = self.first_expired(tx, &page.records).filter(|place| *place < next) {
                next = place;
                self.has_met_expired = true;
            }
            for (name, record) in &page.records {
                // Keys of one hash are answered together, because no cursor lies between them.
                if let Some((place, key)) = names::split_head(name)
                    && (place < next || next == cursor)
                {
                    seen += 1;
                    self.add_if_matching(tx, &key, record).await?;
                }
            }
            if next > cursor {
                return Ok(PageEnd { next, seen });
            }
        }
    }

    /// The place of the first expired key before which the listing is to end.
    fn first_expired(&self, tx: &Tx, records: &[(Name, Bytes)]) -> Option<u64> {
        let after = self.ends_at_expired_after?;
        let time_ms = tx.context().time_ms;
        let is_expired = |record: &Bytes| Head::decode(record).is_some_and(|head| head.is_expired(time_ms));
        let expired = records.iter().filter(|(_, record)| is_expired(record));
        let mut places = expired.filter_map(|(name, _)| Some(names::split_head(name)?.0));
        places.find(|place| *place > after)
    }

    async fn add_if_matching(&mut self, tx: &Tx, key: &[u8], record: &Bytes) -> Result<()> {
        if let Some(pattern) = self.pattern
            && !tx.matches(pattern, key).await
        {
            return Ok(());
        }
        let head = tx.meet_front(key, record).await?;
        self.has_met_expired |= head.is_none() && !tx.is_coordinated();
        let head = head.filter(|head| !tx.hides(head));
        if head.is_some_and(|head| self.kind.is_none_or(|kind| kind.is(type_name(head.kind)))) {
            tx.hold(key.len())?;
            self.found.push(Reply::Bulk(Bytes::copy_from_slice(key)));
        }
        Ok(())
    }
}

/// The slot in which a SCAN with this cursor continues; `None` if the cursor is invalid.
pub(crate) fn slot_of_cursor(word: &[u8]) -> Option<u16> {
    Some((number::cursor(word)? % PLACES / PLACES_OF_SLOT) as u16)
}

async fn scan(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    // A bucket that has replaced another one orders its keys anew. Its cursors have a tag, and any other starts again.
    let tag = u64::from(tx.context().cursor_tag) * PLACES;
    let cursor = match scan_cursor(&words[1])? {
        cursor if tag == 0 || (tag..tag + PLACES).contains(&cursor) => cursor - tag,
        _ => 0,
    };
    let options = ScanOptions::parse(words, Scanned::Keys)?;
    let mut listing = Listing {
        pattern: options.pattern_at.map(|at| &words[at][..]),
        kind: options.type_at.map(|at| &words[at][..]),
        ends_at_expired_after: tx.is_passing().then_some(cursor),
        ..Listing::default()
    };
    let next = listing
        .advance(tx, cursor, options.count.min(PAGE_RECORDS_MAX.into()) as u32)
        .await?;
    Ok(Reply::Array(vec![
        Reply::bulk(if next == 0 { 0 } else { tag + next }.to_string()),
        Reply::Array(listing.found),
    ]))
}

async fn keys(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    tx.need_all_keys()?;
    let mut listing = Listing {
        pattern: Some(&words[1]),
        ..Listing::default()
    };
    let mut cursor = 0;
    loop {
        cursor = listing.advance(tx, cursor, PAGE_RECORDS_MAX).await?;
        if cursor == 0 {
            return Ok(Reply::Array(listing.found));
        }
    }
}

async fn randomkey(tx: &Tx, _: &[Bytes]) -> Result<Reply> {
    tx.need_all_groups()?;
    let place = tx.random() % PLACES;
    let mut found = keys_from(tx, place).await?;
    // The keys of one tag lie together, so nearly every place leads to the first ones of them.
    if let Some(Reply::Bulk(key)) = found.last()
        && tx.has_slots()
        && found.len() >= RANDOM_AMONG as usize
    {
        let slot = slot_of(key);
        if key.contains(&b'{') {
            found.retain(|other| !matches!(other, Reply::Bulk(other) if slot_of(other) == slot));
            found.extend(keys_from(tx, u64::from(slot) * PLACES_OF_SLOT + place % PLACES_OF_SLOT).await?);
        }
    }
    let place = (tx.random() as usize).checked_rem(found.len());
    Ok(place.map_or(Reply::Nil, |place| found.swap_remove(place)))
}

/// A few keys from this place on, or else from the start.
async fn keys_from(tx: &Tx, place: u64) -> Result<Vec<Reply>> {
    let mut listing = Listing::default();
    let mut pages = 0;
    for mut cursor in [place, 0] {
        while listing.found.is_empty() || listing.found.len() < RANDOM_AMONG as usize && pages < RANDOM_PAGES {
            pages += 1;
            cursor = listing.advance(tx, cursor, RANDOM_AMONG).await?;
            if cursor == 0 {
                break;
            }
        }
    }
    Ok(listing.found)
}
