//! Checks the requests of etcd's API against the committed history. Some request, or the end of a lease, must explain
//! each revision. Each response must be what the history says at its revision, and that revision must lie within the
//! time of the request. No lease may end before its TTL has passed.

use std::collections::BTreeMap;

use torc_core::base::id::NodeId;
use torc_etcd::protocol::messages::kv::{DeleteRangeResponse, KeyValue, RangeResponse, TxnResponse};
use torc_etcd::protocol::messages::lease::LeaseResponse;
use torc_etcd::protocol::messages::watch::event_kind;
use torc_etcd::{Error, Reply};

use crate::checkers::Violation;
use crate::consistent::checkers::feed_space::has_majority_had_room;
use crate::consistent::checkers::raft::{RaftChecker, voters_of};
use crate::consistent::etcd::history::{Added, History};
use crate::consistent::etcd::request::{Request, call_in, is_in_steps};
use crate::excuses::Excuse;
use crate::setup::consistent::DRIFT_PPM_MAX;
use crate::world::World;

pub(super) struct Sent {
    pub request: Request,
    pub began_us: u64,
    /// The highest revision that any client had been told when it was sent.
    pub revision_min: i64,
    /// Its client was told that it has done nothing.
    is_refused: bool,
    /// The revision that has its puts.
    revision: Option<i64>,
}

pub(super) struct Checker {
    pub history: History,
    pub sent: Vec<Sent>,
    /// The highest revision that any client has been told.
    pub told: i64,
    /// The highest revision at which a client has asked to compact, or at which full disks have made the leader do it.
    pub compacted: i64,
    /// How many entries of the log are in the history.
    entries: usize,
    /// The group's voters as of those entries.
    voters: Vec<NodeId>,
    /// By lease: the time until which acknowledged grants and renewals keep it, in microseconds.
    kept_until_us: BTreeMap<i64, u64>,
    /// By lease: when its end was committed.
    ended_us: BTreeMap<i64, u64>,
}

impl Checker {
    pub(super) fn new() -> Self {
        Self {
            history: History::new(),
            sent: Vec::new(),
            told: 1,
            compacted: 0,
            entries: 0,
            voters: Vec::new(),
            kept_until_us: BTreeMap::new(),
            ended_us: BTreeMap::new(),
        }
    }

    /// Notes a request that is about to be sent, and returns its number.
    pub(super) fn begin(&mut self, request: Request, now_us: u64) -> usize {
        if let Request::Compact(revision) = request {
            self.compacted = self.compacted.max(revision);
        }
        self.sent.push(Sent {
            request,
            began_us: now_us,
            revision_min: self.told,
            is_refused: false,
            revision: None,
        });
        self.sent.len() - 1
    }

    /// The leases that were granted, and have not ended.
    pub(super) fn open_leases(&self) -> Vec<i64> {
        let granted = self.kept_until_us.keys().copied();
        granted.filter(|id| !self.ended_us.contains_key(id)).collect()
    }

    /// Takes in the entries that were committed since the last call.
    pub(super) fn follow(&mut self, raft: &RaftChecker, world: &World) -> Result<(), Violation> {
        for committed in &raft.log[self.entries..] {
            let Added {
                revisions,
                ended_leases,
            } = self.history.add(committed)?;
            if let Some(voters) = voters_of(&committed.entry) {
                self.voters = voters;
            }
            let floor = self.history.floor;
            if floor > self.compacted {
                if has_majority_had_room(&self.voters, world) {
                    let what = format!("nobody has asked for the floor {floor}, and a majority has room");
                    return Violation::new("compaction", what);
                }
                world.coverage.excuse(Excuse::CompactedForSpace);
                self.compacted = floor;
            }
            for revision in revisions {
                self.explain(revision, &ended_leases)?;
            }
            for id in ended_leases {
                self.ended_us.insert(id, committed.at_us);
                self.check_lease(id)?;
            }
            let mut keys = self.history.keys_at(self.history.revision()).values();
            if let Some(kv) = keys.find(|kv| self.ended_us.contains_key(&kv.lease)) {
                return Violation::new("leases", format!("{kv:?} has outlived its lease"));
            }
        }
        self.entries = raft.log.len();
        Ok(())
    }

    fn explain(&mut self, revision: i64, ended_leases: &[i64]) -> Result<(), Violation> {
        let events = self.history.events_at(revision);
        let before = self.history.keys_at(revision - 1);
        let changed = Vec::from_iter(events.iter().filter_map(|event| event.kv.as_ref()));
        let keys = Vec::from_iter(changed.iter().map(|kv| kv.key.clone()));
        let is_explained = if events[0].kind == event_kind::PUT {
            let sent = call_in(&changed[0].value).and_then(|call| self.sent.get_mut(call));
            sent.is_some_and(|sent| {
                let is_first = sent.revision.replace(revision).is_none() && !sent.is_refused;
                let modified_at = before.get(&keys[0]).map_or(0, |kv| kv.mod_revision);
                matches!(&sent.request, Request::Put { keys: asked, lease, if_modified_at }
                    if is_first
                        && *asked == keys
                        && changed.iter().all(|kv| kv.lease == *lease && kv.value == changed[0].value)
                        && if_modified_at.is_none_or(|wanted| wanted == modified_at))
            })
        } else {
            let are_all = |is_meant: &dyn Fn(&KeyValue) -> bool| {
                (before.values().filter(|kv| is_meant(kv)).map(|kv| &kv.key)).eq(&keys)
            };
            let deletes = |sent: &Sent| match &sent.request {
                Request::Delete(range) => !sent.is_refused && are_all(&|kv| range.contains(&kv.key)),
                _ => false,
            };
            ended_leases.iter().any(|id| are_all(&|kv| kv.lease == *id)) || self.sent.iter().any(deletes)
        };
        if is_explained {
            return Ok(());
        }
        Violation::new("revisions", format!("nothing explains revision {revision}: {events:?}"))
    }

    fn check_lease(&self, id: i64) -> Result<(), Violation> {
        let is_revoked = |sent: &Sent| matches!(sent.request, Request::Revoke(own) if own == id) && !sent.is_refused;
        match (self.ended_us.get(&id), self.kept_until_us.get(&id)) {
            (Some(ended_us), Some(until_us)) if ended_us < until_us && !self.sent.iter().any(is_revoked) => {
                let what = format!("lease {id} has ended at {ended_us} µs, and was kept until {until_us}");
                Violation::new("leases", what)
            }
            _ => Ok(()),
        }
    }

    /// A call has done nothing, by what its client was told.
    pub(super) fn on_refused(&mut self, call: usize) -> Result<(), Violation> {
        self.sent[call].is_refused = true;
        match self.sent[call].revision {
            Some(revision) => Violation::new("not applied", format!("call {call} has made revision {revision}")),
            None => Ok(()),
        }
    }

    /// True if an error follows from the requests alone, without any fault.
    pub(super) fn expects(&self, call: usize, error: &Error) -> bool {
        let may_be_gone = |id: &i64| self.ended_us.contains_key(id) || !self.kept_until_us.contains_key(id);
        let is_deleting =
            |(call, sent): (usize, &Sent)| matches!(sent.request, Request::Delete(_)) && is_in_steps(call);
        match &self.sent[call].request {
            Request::Put { .. } | Request::Revoke(_) | Request::Compact(_) | Request::Delete(_)
                if *error == Error::DELETING =>
            {
                self.sent.iter().enumerate().any(is_deleting)
            }
            Request::Put { lease: id, .. } | Request::Revoke(id) => *error == Error::LEASE_NOT_FOUND && may_be_gone(id),
            Request::Range { revision, .. } => *error == Error::COMPACTED && *revision < self.compacted,
            Request::Compact(_) => *error == Error::COMPACTED,
            Request::Delete(_) | Request::Grant { .. } | Request::Renew(_) => false,
        }
    }

    /// Checks a revision that a client is told, for a request that was sent when `revision_min` was known.
    pub(super) fn on_told(&mut self, revision: i64, revision_min: i64) -> Result<(), Violation> {
        if revision > self.history.revision() {
            return Violation::new("durable reads", format!("revision {revision} is not committed"));
        } else if revision < revision_min {
            let what = format!("revision {revision} is told after {revision_min}");
            return Violation::new("linearizable", what);
        }
        self.told = self.told.max(revision);
        Ok(())
    }

    pub(super) fn on_reply(&mut self, call: usize, reply: &Reply) -> Result<(), Violation> {
        let revision = reply.revision;
        self.on_told(revision, self.sent[call].revision_min)?;
        let sent = &self.sent[call];
        let history = &self.history;
        let is_right = match &sent.request {
            Request::Put {
                keys,
                if_modified_at: Some(wanted),
                ..
            } if !decoded::<TxnResponse>(reply).succeeded => {
                let modified_at = history.keys_at(revision).get(&keys[0]).map_or(0, |kv| kv.mod_revision);
                if modified_at != *wanted {
                    return self.on_refused(call);
                }
                false
            }
            Request::Put { .. } => sent.revision == Some(revision) && revision > sent.revision_min,
            Request::Delete(range) => {
                let response: DeleteRangeResponse = decoded(reply);
                let before = history.range_at(revision - i64::from(response.deleted > 0), range);
                history.range_at(revision, range).is_empty()
                    && (response.prev_kvs == before || is_in_steps(call))
                    && response.deleted == before.len() as i64
            }
            Request::Range {
                keys,
                revision: named,
                limit,
            } => {
                let mut kvs = history.range_at(if *named > 0 { *named } else { revision }, keys);
                let count = kvs.len() as i64;
                kvs.truncate(if *limit > 0 { *limit as usize } else { usize::MAX });
                let header = None;
                let more = count > kvs.len() as i64;
                decoded::<RangeResponse>(reply)
                    == RangeResponse {
                        header,
                        kvs,
                        more,
                        count,
                    }
            }
            &(Request::Grant { id, .. } | Request::Renew(id)) => {
                let ttl_us = decoded::<LeaseResponse>(reply).ttl as u64 * (1_000_000 - DRIFT_PPM_MAX);
                if ttl_us > 0 {
                    let until_us = self.kept_until_us.entry(id).or_default();
                    *until_us = (sent.began_us + ttl_us).max(*until_us);
                    return self.check_lease(id);
                }
                self.ended_us.contains_key(&id)
            }
            Request::Revoke(id) => self.ended_us.contains_key(id),
            Request::Compact(_) => true,
        };
        if is_right {
            return Ok(());
        }
        let what = format!("call {call}, {:?}, is answered with {reply:?}", sent.request);
        Violation::new("linearizable", what)
    }
}

fn decoded<T: prost::Message + Default>(reply: &Reply) -> T {
    reply.decode().expect("a response can be read")
}
