//! `torc load` of a running etcd: its keys at one revision, and their leases, into a new etcd bucket.

mod address;
mod rebase;
mod source;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;
use http::Method;
use serde_json::json;
use torc_etcd::limits::{KEY_BYTES_MAX, LEASE_WRITES_BYTES_MAX, LOADED_REVISION_MAX, deletion_bytes};
use torc_etcd::protocol::keys::successor;
use torc_etcd::protocol::messages::kv::KeyValue;
use torc_etcd::protocol::messages::lease::LeaseGrantRequest;
use torc_etcd::protocol::messages::load::LoadRequest;
use torc_frontends::http::api::BucketApi;

use super::rows::quoted;
use super::{LoadArgs, before_anything};
use crate::client::paths::etcd_path;
use crate::failure::{Failure, Intent};
use crate::session::{Session, buckets};
use crate::terminal::note;
use crate::terminal::progress::ProgressMeter;
pub(super) use address::is_named;
use source::Source;

/// The most keys or leases of one part, and the bytes at which a part is full.
const PART_ITEMS_MAX: usize = 1_000;
const PART_BYTES: usize = 1 << 20;

const INCOMPLETE: &str = "the copy is incomplete, so the bucket serves no client; drop it, create it, and load again";

/// The copy as it is sent, in parts.
struct Copy<'a> {
    session: &'a mut Session,
    bucket: &'a str,
    value_bytes_max: usize,
    /// With `--check`, no key or lease is sent.
    is_trial: bool,
    is_begun: bool,
    part: LoadRequest,
    part_bytes: usize,
    /// The TTL with which each lease was granted; `None` for one that has ended since the revision that is copied.
    leases: BTreeMap<i64, Option<i64>>,
    /// What the revocation of each lease with keys would write.
    lease_bytes: BTreeMap<i64, u64>,
}

pub(super) fn load(args: &LoadArgs, bucket: &str, session: &mut Session) -> Result<(), Failure> {
    let settings = buckets::read(bucket, session).map_err(before_anything)?;
    if settings.api != Some(BucketApi::Etcd) {
        let why = format!("bucket '{bucket}' does not serve etcd's API; create one with --api etcd");
        return Err(before_anything(Failure::local("wrong_mode", why)));
    }
    let mut source = Source::open(args).map_err(before_anything)?;
    let (revision, count) = source.revision_and_count().map_err(before_anything)?;
    let mut copy = Copy {
        session,
        bucket,
        value_bytes_max: settings.value_bytes_max as usize,
        is_trial: args.check,
        is_begun: false,
        part: LoadRequest {
            revision,
            ..LoadRequest::default()
        },
        part_bytes: 0,
        leases: BTreeMap::new(),
        lease_bytes: BTreeMap::new(),
    };
    let mut progress = ProgressMeter::new(if args.check { "checked" } else { "loaded" }, Some(count));
    let copied = copy.run(&mut source, &mut progress);
    copied.map_err(|failure| match copy.is_begun {
        true => failure.with_advice(INCOMPLETE),
        false => before_anything(failure),
    })?;
    let records = progress.finish(true);
    let leases = copy.leases.values().flatten().count();
    // The copy is whole, so a source that fails now only leaves this number unknown.
    let later = source.revision_and_count().ok().map(|(now, _)| now - revision);
    let summary = json!({"records": records, "leases": leases, "revision": revision, "later_revisions": later});
    let outcome = if args.check {
        "can be loaded; nothing was written"
    } else {
        "were loaded"
    };
    let words = format!("keys: {records}, leases: {leases}; as of revision {revision} they {outcome}");
    session.tell(&summary, &words);
    if let Some(later) = later.filter(|later| *later > 0 && !args.check && !session.json) {
        note(&format!(
            "note: the source has reached revision {} meanwhile, and the bucket lacks those changes; to move its \
             clients here, stop them before the load",
            revision + later
        ));
    }
    Ok(())
}

impl Copy<'_> {
    fn run(&mut self, source: &mut Source, progress: &mut ProgressMeter) -> Result<(), Failure> {
        // An empty part asks whether the bucket takes a copy. Only its revision can make it a bad request.
        match self.put() {
            Err(why) if why.error["error"] == "bad_request" && self.part.revision > LOADED_REVISION_MAX => {
                self.rebase()?;
            }
            asked => asked?,
        }
        let mut next = Some(Bytes::from_static(b"\0"));
        while let Some(start) = next {
            let page = source.page(start, self.part.revision)?;
            let last = if page.more { page.kvs.last() } else { None };
            next = last.map(|last| successor(&last.key));
            for kv in page.kvs {
                let is_added = self.add(kv, source)?;
                progress.add(is_added.into(), 1);
            }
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
    fn add(&mut self, kv: KeyValue, source: &mut Source) -> Result<bool, Failure> {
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

    fn learn_lease(&mut self, id: i64, source: &mut Source) -> Result<Option<i64>, Failure> {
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
