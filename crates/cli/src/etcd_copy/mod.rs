//! Fills a new etcd bucket with the keys of another store at one revision, and with their leases. `torc load` and
//! `torc import` both do that.

mod rebase;
pub(crate) mod snapshot;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use http::Method;
use torc_etcd::limits::{KEY_BYTES_MAX, LEASE_WRITES_BYTES_MAX, LOADED_REVISION_MAX, deletion_bytes};
use torc_etcd::protocol::messages::kv::KeyValue;
use torc_etcd::protocol::messages::lease::LeaseGrantRequest;
use torc_etcd::protocol::messages::load::LoadRequest;
use torc_frontends::http::api::{BucketApi, BucketView};

use crate::client::paths::etcd_path;
use crate::failure::{Failure, Intent};
use crate::session::{Session, buckets};
use crate::terminal::quoted;

/// The most keys or leases of one part, and the bytes at which a part is full.
const PART_ITEMS_MAX: usize = 1_000;
const PART_BYTES: usize = 1 << 20;

const INCOMPLETE: &str = "the copy is incomplete, so the bucket serves no client; drop it, create it, and load again";

/// A store at one revision.
pub(crate) trait Source {
    fn next_key(&mut self) -> Result<Option<KeyValue>, Failure>;
    fn leases(&mut self) -> Result<Vec<i64>, Failure>;
    /// The TTL with which a lease was granted; `None` if it has ended.
    fn granted_ttl(&mut self, id: i64) -> Result<Option<i64>, Failure>;
}

/// The copy as it is sent, in parts.
pub(crate) struct Copy<'a> {
    session: &'a mut Session,
    bucket: &'a str,
    value_bytes_max: usize,
    is_trial: bool,
    is_begun: bool,
    part: LoadRequest,
    part_bytes: usize,
    /// The TTL with which each lease was granted; `None` for one that has ended since the revision that is copied.
    leases: BTreeMap<i64, Option<i64>>,
    /// What the revocation of each lease with keys would write.
    lease_bytes: BTreeMap<i64, u64>,
}

/// The settings of a bucket, which must serve etcd's API.
pub(crate) fn settings_of(bucket: &str, session: &mut Session) -> Result<BucketView, Failure> {
    let settings = buckets::read(bucket, session)?;
    if settings.api != Some(BucketApi::Etcd) {
        let why = format!("bucket '{bucket}' does not serve etcd's API; create one with --api etcd");
        return Err(Failure::local("wrong_mode", why));
    }
    Ok(settings)
}

impl<'a> Copy<'a> {
    /// A copy of a store at this revision. A trial sends no key or lease.
    pub(crate) fn new(
        bucket: &'a str,
        revision: i64,
        is_trial: bool,
        session: &'a mut Session,
    ) -> Result<Self, Failure> {
        let value_bytes_max = settings_of(bucket, session)?.value_bytes_max as usize;
        Ok(Self {
            session,
            bucket,
            value_bytes_max,
            is_trial,
            is_begun: false,
            part: LoadRequest {
                revision,
                ..LoadRequest::default()
            },
            part_bytes: 0,
            leases: BTreeMap::new(),
            lease_bytes: BTreeMap::new(),
        })
    }

    /// Sends all keys and leases, and returns the number of leases. `added` is told of each key whether its lease has
    /// lasted. `untouched` rewords a failure before the first write.
    pub(crate) fn send_all(
        mut self,
        source: &mut dyn Source,
        added: &mut dyn FnMut(bool),
        untouched: fn(Failure) -> Failure,
    ) -> Result<usize, Failure> {
        match self.run(source, added) {
            Ok(()) => Ok(self.leases.values().flatten().count()),
            Err(failure) if self.is_begun => Err(failure.with_advice(INCOMPLETE)),
            Err(failure) => Err(untouched(failure)),
        }
    }

    fn run(&mut self, source: &mut dyn Source, added: &mut dyn FnMut(bool)) -> Result<(), Failure> {
        // An empty part asks whether the bucket takes a copy. Only its revision can make it a bad request.
        match self.put() {
            Err(why) if why.error["error"] == "bad_request" && self.part.revision > LOADED_REVISION_MAX => {
                self.rebase()?;
            }
            asked => asked?,
        }
        while let Some(kv) = source.next_key()? {
            let is_added = self.add(kv, source)?;
            added(is_added);
        }
        // These are the leases without keys. Their clients may still renew them, and attach keys later.
        for id in source.leases()? {
            self.learn_lease(id, source)?;
        }
        // Every lease is granted or renewed at the end, so that its client has a whole TTL to find the bucket.
        let leases = (self.leases.iter()).filter_map(|(&id, &ttl)| Some(LeaseGrantRequest { ttl: ttl?, id }));
        for leases in Vec::from_iter(leases).chunks(PART_ITEMS_MAX) {
            self.send()?;
            self.part.leases = leases.to_vec();
        }
        self.send()?;
        self.part.is_last = true;
        self.send()
    }

    /// Adds a key to the part, unless its lease has ended.
    fn add(&mut self, kv: KeyValue, source: &mut dyn Source) -> Result<bool, Failure> {
        self.check(&kv)?;
        let bytes = kv.key.len() + kv.value.len();
        if self.part.kvs.len() == PART_ITEMS_MAX || self.part_bytes + bytes > PART_BYTES {
            self.send()?;
        }
        if kv.lease != 0 {
            let id = kv.lease;
            let is_known = self.leases.contains_key(&kv.lease);
            let Some(ttl) = self.learn_lease(id, source)? else {
                return Ok(false);
            };
            self.part
                .leases
                .extend((!is_known).then_some(LeaseGrantRequest { ttl, id }));
        }
        self.part_bytes += bytes;
        self.part.kvs.push(kv);
        Ok(true)
    }

    fn learn_lease(&mut self, id: i64, source: &mut dyn Source) -> Result<Option<i64>, Failure> {
        Ok(match self.leases.entry(id) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(vacant) => *vacant.insert(source.granted_ttl(id)?),
        })
    }

    /// Fails for a key that the bucket would refuse.
    fn check(&mut self, KeyValue { key, value, lease, .. }: &KeyValue) -> Result<(), Failure> {
        let lease_bytes = self.lease_bytes.entry(*lease).or_default();
        *lease_bytes += deletion_bytes(key);
        let why = if *lease != 0 && *lease_bytes > LEASE_WRITES_BYTES_MAX {
            let keys_max = LEASE_WRITES_BYTES_MAX / deletion_bytes(key);
            format!("its lease {lease:x} may have {keys_max} keys of this length; give some of them another lease")
        } else if key.len() > KEY_BYTES_MAX {
            format!("it has {} bytes, and may have {KEY_BYTES_MAX}", key.len())
        } else if value.len() > self.value_bytes_max {
            format!(
                "its value has {} bytes, and may have {}; `torc bucket set --value-bytes-max` raises that",
                value.len(),
                self.value_bytes_max
            )
        } else {
            return Ok(());
        };
        let key = quoted(&String::from_utf8_lossy(key));
        Err(Failure::local("too_large", format!("key {key}: {why}")))
    }

    /// Sends the part, unless it would do nothing, and begins the next.
    fn send(&mut self) -> Result<(), Failure> {
        // The node checks the same, but sees nothing of a trial.
        (self.part.check_items()).map_err(|error| Failure::local("bad_request", error.message))?;
        if !self.part.is_empty() && !self.is_trial {
            let sent = self.put();
            self.is_begun |= !sent.as_ref().is_err_and(|why| why.error["outcome"] == "not_applied");
            sent?;
        }
        self.part.kvs = Vec::new();
        self.part.leases = Vec::new();
        self.part_bytes = 0;
        Ok(())
    }

    fn put(&mut self) -> Result<(), Failure> {
        put_part(&self.part, self.bucket, self.session)
    }
}

fn put_part(part: &LoadRequest, bucket: &str, session: &mut Session) -> Result<(), Failure> {
    let path = etcd_path(bucket);
    let body = part.as_json();
    let put = |session: &mut Session| session.send(Intent::Write, Method::PUT, &path, &[], &body);
    session.with_retries(put).map(drop)
}
