//! A language's access to keys: reading, writing and deleting their *heads*. A head is a key's main record; a
//! collection's elements are further records under the *id* in its head.

use bytes::Bytes;

use crate::model::error::{Error, Result};
use crate::model::events::KeyChange;
use crate::model::head::{Expiry, Head, Kind};
use crate::model::limits::KEY_BYTES_MAX;
use crate::model::names::{self, Name};
use crate::model::root::GENERATIONS;
use crate::model::slots::slot_of;
use crate::state::job::write_set::{Traces, cost};
use crate::tx::Tx;

impl Tx {
    /// The head of a key. A key that has expired is deleted first.
    pub async fn head(&self, key: &[u8]) -> Result<Option<Head>> {
        match self.head_record(key).await {
            Some(record) => self.meet(key, &record),
            None => Ok(None),
        }
    }

    /// The head of a key that must be absent or of this kind.
    pub async fn head_of(&self, key: &[u8], kind: Kind) -> Result<Option<Head>> {
        match self.head(key).await? {
            Some(head) if head.kind != kind => Err(Error::WrongKind),
            head => Ok(head),
        }
    }

    /// Like [`Self::head`], for a record that a scan has found.
    pub fn meet(&self, key: &[u8], record: &Bytes) -> Result<Option<Head>> {
        let head = Head::decode(record).ok_or(Error::Damaged)?;
        let time_ms = self.state().context.time_ms;
        if head.is_expired(time_ms) && !self.keeps_expired() {
            self.state().expire(Bytes::copy_from_slice(key), Traces::of(&head));
            return Ok(None);
        }
        Ok(Some(head))
    }

    /// True if expired keys must not be deleted now.
    pub fn keeps_expired(&self) -> bool {
        let state = self.state();
        state.context.keeps_expired || state.context.time_ms < state.root.expiry_held_until_ms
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
        self.replace_head(key, old.as_ref(), head)
    }

    /// `put_head` for an operation that has just read `old`.
    pub fn replace_head(&self, key: &[u8], old: Option<&Head>, head: &Head) -> Result<()> {
        if key.len() > KEY_BYTES_MAX {
            return Err(Error::KeyTooLong { bytes: key.len() });
        }
        let record = head.encode(self.revision(), None);
        // A key may always shrink, even if it stays above its group's share.
        if old.is_none_or(|old| old.body.len() < head.body.len()) {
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
        self.write_head(key, Some(old), head, head.encode(old.revision, Some(self.revision())));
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
            let (flushes, revision) = (state.root.flushes + 1, state.revision());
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

    /// A new id, without records, for this key and others that [share ids](Tx::shares_ids) with it.
    pub fn new_id(&self, key: &[u8]) -> u64 {
        let root = &mut self.state().root;
        if root.is_split {
            root.revision += 1;
            return names::id_in(slot_of(key), root.revision);
        }
        root.id += 1;
        root.id
    }

    /// True if one key can take over the records under another one's id.
    pub fn shares_ids(&self, key: &[u8], other: &[u8]) -> bool {
        !self.is_split() || slot_of(key) == slot_of(other)
    }

    /// The name of a record under an id.
    pub fn name(&self, id: u64, parts: &[&[u8]]) -> Name {
        names::element(self.state().root.generation(), id, parts)
    }

    fn write_head(&self, key: &[u8], old: Option<&Head>, head: &Head, record: Bytes) {
        let mut state = self.state();
        state.root.keys += u64::from(old.is_none());
        let change = if old.is_some() {
            KeyChange::Written
        } else {
            KeyChange::Created
        };
        state.note_event(
            key,
            change,
            head.expiry.is_some() && head.expiry != old.and_then(|old| old.expiry),
        );
        state.write_head(key, Some(record));
        state.replace_traces(key, old.map(Traces::of).unwrap_or_default(), Traces::of(head));
    }

    async fn head_record(&self, key: &[u8]) -> Option<Bytes> {
        self.work(1).await;
        if key.len() > KEY_BYTES_MAX {
            return None;
        }
        let name = {
            let state = self.state();
            let name = state.root.head_name(key);
            if let Some(record) = state.write_set.writes.get(&name) {
                return record.cloned();
            }
            if let Some((_, record)) = state.write_set.heads.iter().find(|(known, _)| known[..] == name[..]) {
                return record.clone();
            }
            Bytes::copy_from_slice(&name)
        };
        let record = self.load(name.clone()).await;
        if record.is_some() {
            self.note_use(key);
        }
        let write_set = &mut self.state().write_set;
        write_set.work += cost(record.as_ref());
        write_set.heads.swap(0, 1);
        write_set.heads[0] = (name, record.clone());
        record
    }
}
