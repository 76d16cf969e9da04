//! A language's access to keys: reading, writing and deleting their *heads*. A head is a key's main record; a
//! collection's elements are further records under the *id* in its head.

use bytes::Bytes;

use crate::model::error::{Error, Result};
use crate::model::events::KeyChange;
use crate::model::head::{Expiry, Head, Kind};
use crate::model::limits::{FRONT_BYTES, KEY_BYTES_MAX};
use crate::model::names::{self, ELEMENT_PREFIX_BYTES, Name};
use crate::model::root::{GENERATIONS, Guarantee};
use crate::model::slots::slot_of;
use crate::mutants::{Mutant, active};
use crate::state::job::work::cost;
use crate::state::job::write_set::Traces;
use crate::tx::Tx;

impl Tx {
    /// The head of a key. A key that has expired is deleted first. For eviction, this is a use of the key.
    pub async fn head(&self, key: &[u8]) -> Result<Option<Head>> {
        self.work(1).await;
        self.sample_head(key);
        let record = match self.find_head(key) {
            Some(record) => record,
            None => Box::pin(self.load_head(key)).await,
        };
        let Some(record) = record else { return Ok(None) };
        self.record_use(key);
        self.meet(key, &record)
    }

    /// Like [`Self::head`], but it is no use of the key, and the store need not read a long string. The head's body may
    /// be cut.
    pub async fn head_front(&self, key: &[u8]) -> Result<Option<Head>> {
        self.work(1).await;
        self.sample_head(key);
        let record = match self.find_head(key) {
            Some(record) => record,
            None if self.is_coordinated() => Box::pin(self.load_head(key)).await,
            None => return Box::pin(self.load_head_front(key)).await,
        };
        record.map_or(Ok(None), |record| self.meet(key, &record))
    }

    /// The head of a key that must be absent or of this kind.
    pub async fn head_of(&self, key: &[u8], kind: Kind) -> Result<Option<Head>> {
        match self.head(key).await? {
            Some(head) if head.kind != kind => Err(Error::WrongKind),
            head => Ok(head),
        }
    }

    /// Like [`Self::head`], for a record that a scan has found.
    #[inline]
    pub fn meet(&self, key: &[u8], record: &Bytes) -> Result<Option<Head>> {
        let head = Head::decode(record).ok_or(Error::Damaged)?;
        let time_ms = self.state().context.time_ms;
        if head.is_expired(time_ms) && !self.keeps_expired() {
            self.state().expire(Bytes::copy_from_slice(key), Traces::of(&head));
            return Ok(None);
        }
        Ok(Some(head))
    }

    /// Like [`Self::meet`], for a record of [`Self::scan_fronts`]. The head's body may be cut.
    pub async fn meet_front(&self, key: &[u8], front: &Bytes) -> Result<Option<Head>> {
        let time_ms = self.state().context.time_ms;
        match Head::decode(front) {
            Some(head) if !head.is_expired(time_ms) => Ok(Some(head)),
            // The deletion of an expired key needs the length of its record.
            _ if front.len() == FRONT_BYTES && !self.is_coordinated() => {
                let name = Name::copy_from_slice(&self.state().root.head_name(key));
                let record = Box::pin(self.get(&name)).await;
                record.map_or(Ok(None), |record| self.meet(key, &record))
            }
            _ => self.meet(key, front),
        }
    }

    /// True if expired keys must not be deleted now.
    pub fn keeps_expired(&self) -> bool {
        let is_passing = self.is_passing();
        let state = self.state();
        is_passing || state.context.time_ms < state.root.expiry_held_until_ms
    }

    /// Suspends all expiry for `for_ms`; 0 resumes it. While a bucket copies another server with some lag, only that
    /// server knows whether a ttl was extended in time.
    pub fn hold_expiry(&self, for_ms: u64) -> Result<()> {
        self.need_bucket()?;
        let until_ms = self.context().time_ms.saturating_add(for_ms);
        self.state().root.expiry_held_until_ms = if for_ms > 0 { until_ms } else { 0 };
        Ok(())
    }

    /// A head for a new key, with the bucket's default ttl.
    pub fn new_head(&self, kind: Kind, body: Bytes) -> Head {
        let expiry = self.context().default_ttl_ms.map(|ttl_ms| self.expiry_in(ttl_ms));
        Head {
            kind,
            revision: 0,
            renewal: None,
            expiry,
            content_type: Bytes::new(),
            id: None,
            body,
        }
    }

    /// Writes the head with the operation's revision. Each change of a key ends with this. If the old head had another
    /// id, its records are discarded.
    pub async fn put_head(&self, key: &[u8], head: &Head) -> Result<()> {
        let old = self.head(key).await?;
        if head.is_chunked() && !self.may_chunk() {
            return Box::pin(self.put_joined(key, old.as_ref(), head)).await;
        }
        self.replace_head(key, old.as_ref(), head)
    }

    /// `put_head` for an operation that has just read `old`.
    pub fn replace_head(&self, key: &[u8], old: Option<&Head>, head: &Head) -> Result<()> {
        if key.len() > KEY_BYTES_MAX {
            return Err(Error::KeyTooLong { bytes: key.len() });
        }
        let revision = self.revision();
        let record = self.state().encode_head(head, revision, None);
        // A key may always shrink, even if it stays above its group's share.
        if old.is_none_or(|old| old.value_bytes() < head.value_bytes()) {
            self.check_share(key, record.len())?;
        }
        self.write_head(key, old, head, record);
        Ok(())
    }

    /// Gives a key that was just read another expiry, and keeps its revision.
    pub fn renew(&self, key: &[u8], old: &Head, expiry: Expiry) {
        let head = Head {
            expiry: Some(expiry),
            ..old.clone()
        };
        self.amend(key, old, &head);
    }

    /// Changes a key that was just read, and keeps its revision.
    pub fn amend(&self, key: &[u8], old: &Head, head: &Head) {
        let renewal = Some(self.revision());
        let record = self.state().encode_head(head, old.revision, renewal);
        self.write_head(key, Some(old), head, record);
    }

    /// Deletes a key; false if there was none.
    pub async fn remove(&self, key: &[u8]) -> Result<bool> {
        let head = self.head(key).await?;
        Ok(head
            .inspect(|head| self.state().remove(key, Traces::of(head), KeyChange::Removed))
            .is_some())
    }

    /// Deletes a head that was just read, but not the records under its id: another key takes them over.
    pub fn detach(&self, key: &[u8], head: &Head) {
        self.state().remove(
            key,
            Traces {
                id: None,
                ..Traces::of(head)
            },
            KeyChange::Removed,
        );
    }

    /// Deletes all keys.
    pub fn flush(&self) -> Result<()> {
        self.need_bucket()?;
        let mut state = self.state();
        if state.root.flushes + 1 >= state.root.flushes_swept + GENERATIONS {
            return Err(Error::FlushesPending { count: GENERATIONS - 1 });
        }
        if state.root.keys > 0 {
            state.discard(None);
            let flushes = state.root.flushes + 1;
            let revision = state.revision();
            state.flush_to(flushes, revision);
        }
        Ok(())
    }

    /// The revision of what the running operation writes.
    pub fn revision(&self) -> u64 {
        self.state().revision()
    }

    /// The last revision that was given out.
    pub fn last_revision(&self) -> u64 {
        self.state().root.revision
    }

    /// No revision up to this is given out any more: a rescue or a restore may have lost them. It is 0 until then.
    pub fn revision_min(&self) -> u64 {
        self.state().revision_min()
    }

    /// How many keys there are, including expired ones that are not deleted yet.
    pub fn key_count(&self) -> Result<u64> {
        self.need_all_groups()?;
        Ok(self.state().own_keys())
    }

    /// The start and the end of the heads from a place on. [`names::split_head`] reads their names.
    pub fn heads_from(&self, place: u64) -> (Name, Name) {
        let heads = names::heads_from(self.state().root.generation(), place);
        (heads.start, heads.end)
    }

    /// The end of a ttl that begins now.
    pub fn expiry_in(&self, ttl_ms: u64) -> Expiry {
        let context = self.context();
        Expiry {
            at_ms: context.time_ms.saturating_add(ttl_ms),
            wall_ms: context.wall_ms.saturating_add(ttl_ms),
        }
    }

    /// A new id, without records, for this key.
    pub fn new_id(&self, key: &[u8]) -> u64 {
        let root = &mut self.state().root;
        if root.has_slots() {
            root.revision += 1;
            return names::id_in(slot_of(key), root.revision);
        }
        root.id += 1;
        root.id
    }

    /// True if the key `to` can take over this head of the key `from`, with the records under its id. Otherwise the
    /// value must be copied.
    pub fn may_take_over(&self, head: &Head, from: &[u8], to: &[u8]) -> bool {
        if !self.has_slots() || from == to {
            return true;
        }
        let slot = slot_of(to);
        let is_stray = head.id.is_some_and(|id| names::slot_of_id(id) != slot);
        if !is_stray && slot_of(from) == slot {
            return true;
        }
        let state = &mut *self.state();
        let is_splitting = state.strays.are_unwanted && !active(Mutant::StrayMadeDuringSplit);
        if !state.context.keeps_guarantees() || !state.scope.has_all_slots() || is_splitting {
            return false;
        }
        state.root.has_strays |= is_stray;
        if head.kind != Kind::String || head.id.is_some() {
            state.root.guarantees |= Guarantee::Rename as u8;
        }
        true
    }

    /// The name of a record under an id.
    #[inline]
    pub fn name(&self, id: u64, parts: &[&[u8]]) -> Name {
        let mut state = self.state();
        let prefix = names::element_prefix(state.root.generation(), id);
        let write_front = |name: &mut Vec<u8>| {
            name.extend_from_slice(&prefix);
            parts.iter().for_each(|part| name.extend_from_slice(part));
        };
        state.scratch.encode(write_front, &[])
    }

    /// What [`Self::name`] begins with. It stays the same until the bucket is flushed.
    pub fn name_prefix(&self, id: u64) -> [u8; ELEMENT_PREFIX_BYTES] {
        names::element_prefix(self.state().root.generation(), id)
    }

    fn write_head(&self, key: &[u8], old: Option<&Head>, head: &Head, record: Bytes) {
        if let Some(old) = old {
            self.record_rewrite(key, old);
        }
        let mut state = self.state();
        state.root.keys += u64::from(old.is_none());
        let change = if old.is_some() {
            KeyChange::Written
        } else {
            KeyChange::Created
        };
        state.record_event(
            key,
            change,
            head.expiry.is_some() && head.expiry != old.and_then(|old| old.expiry),
        );
        state.write_head(key, Some(record));
        state.replace_traces(key, old.map(Traces::of).unwrap_or_default(), Traces::of(head));
    }

    /// The record of a key's head, or `Some(None)` if there is none. `None` means that the driver must be asked.
    fn find_head(&self, key: &[u8]) -> Option<Option<Bytes>> {
        if key.len() > KEY_BYTES_MAX {
            return Some(None);
        }
        let mut state = self.state();
        let name = if state.is_last_head(key) {
            std::mem::take(&mut state.write_set.last_head_name)
        } else {
            state.root.head_name(key)
        };
        let record = state.find_head(&name);
        state.write_set.last_head_name = name;
        record
    }

    async fn load_head(&self, key: &[u8]) -> Option<Bytes> {
        let name = Name::copy_from_slice(&self.state().root.head_name(key));
        let record = self.load(&name).await;
        self.state().write_set.work.done += cost(record.as_ref());
        let heads = &mut self.state().write_set.heads;
        heads.swap(0, 1);
        heads[0] = (name, record.clone());
        record
    }

    async fn load_head_front(&self, key: &[u8]) -> Result<Option<Head>> {
        let name = Name::copy_from_slice(&self.state().root.head_name(key));
        let front = self.load_front(&name).await;
        self.state().write_set.work.done += cost(front.as_ref());
        match front {
            Some(front) => self.meet_front(key, &front).await,
            None => Ok(None),
        }
    }
}
