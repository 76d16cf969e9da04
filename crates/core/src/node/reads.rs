//! Reads of what this node holds of a key, as a replica or in hints, for its own operations and for peers.

use crate::available::replica::Asker;
use crate::base::id::NodeId;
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
        let answer = self.read(asker, None, &want, cache);
        let digest = answer.as_ref().and_then(ReadAnswer::digest);
        self.site.ask_peers_to_read(peers, attempt, want, digest);
        if let Some(answer) = answer {
            asker.answer(answer, None, &mut self.site);
        }
    }

    pub(super) fn on_read_reply(&mut self, from: NodeId, ReadReply { op, attempt, answer }: ReadReply) {
        self.site.circuits.on_answer(from, op, attempt, self.site.now.time);
        self.site.notify(op, Event::Read(from, attempt, answer));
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
