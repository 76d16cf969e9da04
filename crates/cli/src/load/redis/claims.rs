//! Keys in the target bucket that say which load follows each primary of a Redis Cluster.
//!
//! One load follows all primaries. If a script starts a load for each, they would all apply every write, so only the
//! first may run. Loads with `--one-shard` claim one primary each, and run side by side.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use torc_redis::Reply;

use super::connection::{Command, Connection, ask, command, error_in};

pub(crate) const PREFIX: &[u8] = b"\xfftorc-import:primary-";

pub(crate) struct Claims {
    /// The database whose bucket has the keys.
    pub database: u64,
    /// The value of this load's keys.
    holder: Bytes,
    /// In the order of the primaries' ids, so that loads which start at once meet at the first.
    own: Vec<Bytes>,
    others: Vec<Bytes>,
}

impl Claims {
    /// `primaries` has the id of each primary, and whether this load follows it.
    pub(crate) fn new<'a>(database: u64, holder: Bytes, primaries: impl Iterator<Item = (&'a str, bool)>) -> Self {
        let mut own = Vec::new();
        let mut others = Vec::new();
        for (id, is_followed) in primaries {
            let keys = if is_followed { &mut own } else { &mut others };
            keys.push(Bytes::from([PREFIX, id.as_bytes()].concat()));
        }
        Self {
            database,
            holder,
            own,
            others,
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.own.len()
    }

    /// Takes all claims or none. The inner error says why not. The claims of a load that is killed expire after
    /// `lifetime`, but not while another shard's load holds expiry in the bucket.
    pub(crate) fn take(&self, lifetime: Duration, connection: &mut Connection) -> io::Result<Result<(), String>> {
        for (taken, key) in self.own.iter().enumerate() {
            let mut set = self.set(key, lifetime);
            set.push("NX".into());
            if let Err(why) = self.check(&ask(connection, &set)?) {
                ask_about("DEL", &self.own[..taken], connection)?;
                return Ok(Err(why));
            }
        }
        Ok(Ok(()))
    }

    /// Fails if another load has taken a claim, as it can after the bucket was emptied. The claim is overwritten, so
    /// that the other load fails too.
    pub(crate) fn renew(&self, lifetime: Duration, connection: &mut Connection) -> io::Result<Result<(), String>> {
        for key in &self.own {
            if let Err(why) = self.check(&ask(connection, &self.set(key, lifetime))?) {
                return Ok(Err(why));
            }
        }
        Ok(Ok(()))
    }

    /// Returns true if no load follows another primary of the cluster.
    pub(crate) fn release(&self, connection: &mut Connection) -> io::Result<bool> {
        ask_about("DEL", &self.own, connection)?;
        Ok(ask_about("EXISTS", &self.others, connection)? == Reply::Integer(0))
    }

    fn set(&self, key: &Bytes, lifetime: Duration) -> Command {
        let lifetime = lifetime.as_millis().to_string();
        command([&"SET", key, &self.holder, &"GET", &"PX", &lifetime])
    }

    fn check(&self, holder: &Reply) -> Result<(), String> {
        if *holder == Reply::Nil || *holder == Reply::bulk(self.holder.clone()) {
            return Ok(());
        }
        Err(error_in(holder).unwrap_or_else(|| {
            "another load follows the same primary into this bucket; one load copies all primaries of a cluster, \
             unless each has --one-shard. If the other was killed, empty the bucket"
                .into()
        }))
    }
}

/// Runs a command that counts keys, of which there may be none.
fn ask_about(name: &'static str, keys: &[Bytes], connection: &mut Connection) -> io::Result<Reply> {
    if keys.is_empty() {
        return Ok(Reply::Integer(0));
    }
    ask(connection, &[&[name.into()], keys].concat())
}
