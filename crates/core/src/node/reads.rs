//! Reads of what this node holds of a key, as a replica or in hints, for its own operations and for peers.

use crate::available::replica::{Asker, is_known};
use crate::base::id::NodeId;
use crate::model::digest::Digest;
use crate::model::read::ReadWant;
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::protocol::message::{Attempt, HINTS_ATTEMPT, ReadAnswer, ReadReply};
use crate::site::event::Event;

impl Node {
    /// Answers a read, now or later. If it is conditional, `known` is the digest of the asker's own answer.
    pub(super) fn on_read(
        &mut self,
        asker: Asker,
        known: Option<u128>,
        want: &ReadWant,
        cache: &mut dyn CachedRecords,
    ) {
        if self.may_read_cache(asker, want) {
            let replica = &self.local_replica;
            if known.is_some() && is_known(replica.cached_digest(want, &self.site, cache), known) {
                return asker.answer_not_modified(&mut self.site);
            }
            if let Some(answer) = replica.cached_answer(want, None, &self.site, cache) {
                return asker.answer(answer, None, &mut self.site);
            }
        }
        if let Some(answer) = self.read(asker, known, want, cache) {
            asker.answer(answer, known, &mut self.site);
        }
    }

    /// Reads for a local operation, and asks its peers. They never wait for the local disk: their read is conditional
    /// only if the local answer is there at once.
    pub(super) fn read_and_compare(
        &mut self,
        attempt: Attempt,
        want: ReadWant,
        peers: &[NodeId],
        cache: &mut dyn CachedRecords,
    ) {
        let asker = Asker::new(self.site.id, attempt);
        let mut digest = Digest::default();
        let cached = if self.may_read_cache(asker, &want) {
            (self.local_replica).cached_answer(&want, Some(&mut digest), &self.site, cache)
        } else {
            None
        };
        let (digest, answer) = match cached {
            Some(answer) => (answer.is_plain().then_some(digest.0), Some(answer)),
            None => {
                let answer = self.read(asker, None, &want, cache);
                (answer.as_ref().and_then(ReadAnswer::digest), answer)
            }
        };
        self.site.ask_peers_to_read(peers, attempt, want, digest);
        if let Some(answer) = answer {
            asker.answer(answer, None, &mut self.site);
        }
    }

    pub(super) fn on_read_reply(&mut self, from: NodeId, ReadReply { op, attempt, answer }: ReadReply) {
        self.site.circuits.on_answer(from, op, attempt, self.site.now.time);
        self.site.notify(op, Event::Read(from, attempt, answer));
    }

    fn may_read_cache(&self, asker: Asker, want: &ReadWant) -> bool {
        asker.attempt != HINTS_ATTEMPT && self.site.routing.is_question_in_time(asker.epoch, want)
    }

    /// Returns an answer that needs no waiting. Otherwise the asker is refused, or answered later.
    fn read(
        &mut self,
        asker: Asker,
        known: Option<u128>,
        want: &ReadWant,
        cache: &mut dyn CachedRecords,
    ) -> Option<ReadAnswer> {
        if !self.site.routing.is_question_in_time(asker.epoch, want) {
            asker.refuse(&mut self.site);
            return None;
        }
        let is_for_hints = asker.attempt == HINTS_ATTEMPT;
        match want {
            ReadWant::Records { keys, .. } if is_for_hints || keys.iter().any(|key| !self.site.routing.is_own(key)) => {
                let answer = ReadAnswer {
                    records: self.hints.read(keys),
                    ..ReadAnswer::default()
                };
                Some(answer.within(want.limit()))
            }
            ReadWant::Records { .. } | ReadWant::Range { .. } => {
                self.local_replica.read((asker, known), want, &mut self.site, cache)
            }
        }
    }
}
