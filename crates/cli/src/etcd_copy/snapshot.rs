//! A file with a snapshot of etcd, as the source of a copy.

use std::fs::File;
use std::io;

use torc_etcd::protocol::messages::kv::KeyValue;
use torc_etcd::snapshot::{Checksum, Reader};

use super::{Copy, Source};
use crate::failure::Failure;
use crate::input::rereadable::Rereadable;
use crate::input::unreadable;
use crate::session::Session;

pub(crate) struct Snapshot {
    /// What errors call it.
    pub name: String,
    /// How many keys it has.
    pub keys: u64,
    reader: Reader<File>,
}

impl Snapshot {
    /// Reads the whole file once, so that a damaged one is refused before anything is written.
    pub(crate) fn open(input: &Rereadable) -> Result<Self, Failure> {
        let file = input.plain_file()?;
        let name = input.name.clone();
        let reader = Reader::open(file).map_err(|error| unreadable(&name, &error))?;
        let mut snapshot = Self { name, keys: 0, reader };
        while snapshot.next_key()?.is_some() {
            snapshot.keys += 1;
        }
        Ok(snapshot)
    }

    pub(crate) fn revision(&self) -> i64 {
        self.reader.revision
    }

    pub(crate) fn checksum(&self) -> Option<Checksum> {
        self.reader.checksum
    }

    /// Copies the snapshot into a bucket, or only tries that. See [`Copy::send_all`].
    pub(crate) fn copy(
        &mut self,
        bucket: &str,
        is_trial: bool,
        session: &mut Session,
        added: &mut dyn FnMut(bool),
        untouched: fn(Failure) -> Failure,
    ) -> Result<usize, Failure> {
        self.reader
            .rewind()
            .map_err(|error| untouched(self.unreadable(&error)))?;
        let copy = Copy::new(bucket, self.revision(), is_trial, session).map_err(untouched)?;
        copy.send_all(self, added, untouched)
    }

    fn unreadable(&self, error: &io::Error) -> Failure {
        unreadable(&self.name, error)
    }
}

impl Source for Snapshot {
    fn next_key(&mut self) -> Result<Option<KeyValue>, Failure> {
        let mut next = self.reader.next_key().map_err(|error| self.unreadable(&error))?;
        // etcd keeps a key whose lease its file lacks.
        if let Some(kv) = next.as_mut().filter(|kv| !self.reader.leases.contains_key(&kv.lease)) {
            kv.lease = 0;
        }
        Ok(next)
    }

    fn leases(&mut self) -> Result<Vec<i64>, Failure> {
        Ok(self.reader.leases.keys().copied().collect())
    }

    fn granted_ttl(&mut self, id: i64) -> Result<Option<i64>, Failure> {
        Ok(self.reader.leases.get(&id).copied())
    }
}
