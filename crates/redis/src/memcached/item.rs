//! An item of memcached: a string whose CAS value is its revision. Its other metadata is kept in its content type.
//!
//! ```text
//! application/x-memcached [; flags=N] [; cas=N; revision=N] [; stale=1] [; claimed=1]
//! ```

use bytes::Bytes;
use torc_txn::{Expiry, Head, Kind};

use crate::execution::tx::Tx;
use crate::memcached::number;
use crate::protocol::error::{Error, Result};

const CONTENT_TYPE: &str = "application/x-memcached";
/// memcached takes a larger `exptime` as a date, in seconds since 1970.
const TTL_SECONDS_MAX: i64 = 30 * 86_400;
pub(super) const NOT_A_NUMBER: &str = "CLIENT_ERROR cannot increment or decrement non-numeric value";

#[derive(Clone)]
pub(super) struct Item {
    pub head: Head,
    pub flags: u64,
    /// A CAS value that a client has chosen. It holds until the key's revision changes.
    pub chosen_cas: Option<u64>,
    /// A client has invalidated the item, with the meta flag `I`.
    pub is_stale: bool,
    /// One client was told to recompute the item (the meta flag `W`), so others need not.
    pub is_claimed: bool,
    /// The item's expiry is in the past, so writing the item deletes it.
    is_over: bool,
}

/// How a value is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Set,
    Add,
    Replace,
    Append,
    Prepend,
}

/// What a storage command asks for.
pub(super) struct Store<'a> {
    pub mode: Mode,
    pub data: &'a Bytes,
    /// The length that the command's line gives. The client's node leaves out data that is too long for any bucket.
    pub data_bytes: usize,
    /// If the value finds no room, the old item is deleted, as in memcached, so that it is not served in its place.
    pub drops_outdated: bool,
    pub flags: u64,
    pub time: i64,
    pub compare: Option<u64>,
    /// If `compare` is older than the item's CAS value, the new value is stored all the same, and marked as stale.
    pub may_be_stale: bool,
    /// An append or prepend to a missing item creates it, with this `exptime`.
    pub time_if_absent: Option<i64>,
    pub chosen_cas: Option<u64>,
}

/// Why nothing was written.
pub(super) enum NotWritten {
    /// The value is too large, or the bucket or the disk is full. This is no error of the operation, which would roll
    /// back the deletion of the old item.
    NoRoom(Error),
    NotStored,
    Exists,
    NotFound,
}

impl Item {
    pub(super) fn new(tx: &Tx, data: Bytes, time: i64) -> Result<Self> {
        tx.check_room()?;
        let mut item = Self::of(tx.new_string(data)?);
        item.set_time(tx, time);
        Ok(item)
    }

    /// Reads an item. A key of another type is a miss.
    pub(super) async fn find(tx: &Tx, key: &[u8]) -> Result<Option<Self>> {
        match tx.head(key).await? {
            Some(head) if head.kind == Kind::String => Ok(Some(Self::of(tx.joined(head).await?))),
            Some(_) | None => Ok(None),
        }
    }

    fn of(head: Head) -> Self {
        let parameters = head
            .content_type
            .strip_prefix(CONTENT_TYPE.as_bytes())
            .unwrap_or_default();
        let value = |name: &str| -> Option<u64> {
            let mut all = parameters.split(|byte| *byte == b';');
            all.find_map(|one| number(one.trim_ascii().strip_prefix(name.as_bytes())?))
        };
        let is_current = value("revision=").is_none_or(|revision| revision == head.revision);
        Self {
            flags: value("flags=").unwrap_or(0),
            chosen_cas: if is_current { value("cas=") } else { None },
            is_stale: value("stale=").is_some(),
            is_claimed: value("claimed=").is_some(),
            is_over: false,
            head,
        }
    }

    pub(super) fn cas(&self) -> u64 {
        self.chosen_cas.unwrap_or(self.head.revision)
    }

    /// The seconds until the item expires, rounded up; -1 if it never does.
    pub(super) fn ttl_seconds(&self, tx: &Tx) -> i64 {
        let left = |expiry: Expiry| expiry.at_ms.saturating_sub(tx.context().time_ms).div_ceil(1_000) as i64;
        self.head.expiry.map_or(-1, left)
    }

    /// Takes memcached's `exptime`: 0 for none, seconds from now, or a date.
    pub(super) fn set_time(&mut self, tx: &Tx, time: i64) {
        let ttl_ms = match time {
            0 => tx.context().default_ttl_ms.map(u64::cast_signed),
            _ => Some(ms_until(tx, time)),
        };
        self.is_over = ttl_ms.is_some_and(|ms| ms <= 0);
        self.head.expiry = ttl_ms.map(|ms| tx.expiry_in(ms.max(0) as u64));
    }

    /// Writes the item with a new CAS value.
    pub(super) async fn write(&mut self, tx: &Tx, key: &[u8], chosen_cas: Option<u64>) -> Result<()> {
        tx.check_value(self.head.body.len())?;
        self.chosen_cas = chosen_cas;
        self.head.revision = tx.revision();
        self.describe();
        if self.is_over {
            return Ok(tx.remove(key).await.map(drop)?);
        }
        Ok(tx.put_head(key, &self.head).await?)
    }

    /// Writes the item, and keeps its CAS value.
    pub(super) async fn amend(&mut self, tx: &Tx, key: &[u8]) -> Result<()> {
        self.describe();
        match tx.head(key).await? {
            Some(old) if !self.is_over => tx.amend(key, &old, &self.head),
            _ => _ = tx.remove(key).await?,
        }
        Ok(())
    }

    fn describe(&mut self) {
        let parameters = [
            ("flags", Some(self.flags).filter(|flags| *flags > 0)),
            ("cas", self.chosen_cas),
            ("revision", self.chosen_cas.map(|_| self.head.revision)),
            ("stale", self.is_stale.then_some(1)),
            ("claimed", self.is_claimed.then_some(1)),
        ];
        let given = parameters
            .into_iter()
            .filter_map(|(name, value)| Some(format!("; {name}={}", value?)));
        let text = String::from_iter(given);
        if !text.is_empty() {
            self.head.content_type = format!("{CONTENT_TYPE}{text}").into();
        } else if self.head.content_type.starts_with(CONTENT_TYPE.as_bytes()) {
            self.head.content_type = Bytes::new();
        }
    }

    /// Increments or decrements the value. A sum wraps at 64 bits, and a difference stops at 0.
    pub(super) fn count(&mut self, is_up: bool, step: u64) -> Result<()> {
        let old: u64 = number(self.head.body.trim_ascii()).ok_or(Error::fixed(NOT_A_NUMBER))?;
        let new = if is_up {
            old.wrapping_add(step)
        } else {
            old.saturating_sub(step)
        };
        self.head.body = new.to_string().into();
        Ok(())
    }
}

impl Store<'_> {
    pub(super) async fn run(&self, tx: &Tx, key: &[u8]) -> Result<std::result::Result<Item, NotWritten>> {
        let error = match self.store(tx, key).await {
            Err(error) if error != Error::DAMAGED => error,
            stored => return stored,
        };
        if self.drops_outdated && tx.head_front(key).await?.is_some_and(|head| head.kind == Kind::String) {
            tx.remove(key).await?;
        }
        Ok(Err(NotWritten::NoRoom(error)))
    }

    /// Fails only before it has written anything.
    async fn store(&self, tx: &Tx, key: &[u8]) -> Result<std::result::Result<Item, NotWritten>> {
        if self.data.is_empty() && self.data_bytes > 0 {
            let bytes = self.data_bytes;
            let bytes_max = tx.context().value_bytes_max;
            return Err(torc_txn::Error::ValueTooLong { bytes, bytes_max }.into());
        }
        let is_blind = self.mode == Mode::Set && self.compare.is_none();
        let old = match if is_blind { None } else { tx.head(key).await? } {
            Some(head) if head.kind != Kind::String => {
                return Ok(Err(self.compare.map_or(NotWritten::NotStored, |_| NotWritten::Exists)));
            }
            Some(head) => Some(Item::of(tx.joined(head).await?)),
            None => None,
        };
        let mut item = Item::new(tx, self.data.clone(), self.time)?;
        item.flags = self.flags;
        let is_addition = matches!(self.mode, Mode::Append | Mode::Prepend);
        match (old, self.compare, self.mode) {
            (Some(_), _, Mode::Add) => return Ok(Err(NotWritten::NotStored)),
            (Some(old), Some(compare), _) if compare < old.cas() && self.may_be_stale && !is_addition => {
                item.is_stale = true;
                item.is_claimed = old.is_claimed;
                item.head.expiry = old.head.expiry;
            }
            (Some(old), Some(compare), _) if compare != old.cas() => return Ok(Err(NotWritten::Exists)),
            (Some(old), _, Mode::Append | Mode::Prepend) => {
                let (front, back) = if self.mode == Mode::Append {
                    (&old.head.body, self.data)
                } else {
                    (self.data, &old.head.body)
                };
                let body = [&front[..], back].concat().into();
                item = Item {
                    is_stale: false,
                    is_claimed: false,
                    ..old
                };
                item.head.body = body;
            }
            (None, Some(_), Mode::Set | Mode::Replace) => return Ok(Err(NotWritten::NotFound)),
            (None, _, Mode::Append | Mode::Prepend) if let Some(time) = self.time_if_absent => item.set_time(tx, time),
            (None, _, Mode::Replace | Mode::Append | Mode::Prepend) => return Ok(Err(NotWritten::NotStored)),
            (_, _, Mode::Set | Mode::Add | Mode::Replace) => {}
        }
        item.write(tx, key, self.chosen_cas).await?;
        Ok(Ok(item))
    }
}

/// The milliseconds until one of memcached's times, which is a date if it lies above 30 days.
pub(super) fn ms_until(tx: &Tx, time: i64) -> i64 {
    let ms = time.saturating_mul(1_000);
    match time {
        ..=TTL_SECONDS_MAX => ms,
        _ => ms.saturating_sub_unsigned(tx.context().wall_ms),
    }
}
