//! Reads of what this node holds of a key, as a replica or in hints, for its own operations and for peers.

use crate::available::coordinator::{Operation, comparison};
use crate::available::replica::Asker;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::model::key::RecordKey;
use crate::model::read::ReadWant;
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::protocol::comparison::CompareReply;
use crate::protocol::message::{HINTS_ATTEMPT, ReadAnswer, ReadReply};
use crate::site::event::Event;

impl Node {
    /// Answers a read, now or later.
    pub(super) fn on_read(&mut self, asker: Asker, want: &ReadWant, cache: &mut dyn CachedRecords) {
        if let Some(answer) = self.read(asker, want, cache) {
            asker.answer(answer, &mut self.site);
        }
    }

    pub(super) fn on_read_reply(&mut self, from: NodeId, ReadReply { op, attempt, answer }: ReadReply) {
        self.site.circuits.on_answer(from, op, attempt, self.site.now.time);
        self.site.notify(op, Event::Read(from, attempt, answer));
    }

    pub(super) fn on_compare_reply(&mut self, from: NodeId, reply: CompareReply) {
        let now = self.site.now.time;
        self.site.circuits.on_answer(from, reply.op, comparison::ATTEMPT, now);
        self.site.notify(reply.op, Event::CompareReply(from, reply));
    }

    /// Returns an answer that needs no waiting. Otherwise the asker is refused, or answered later.
    fn read(&mut self, asker: Asker, want: &ReadWant, cache: &mut dyn CachedRecords) -> Option<ReadAnswer> {
        if !self.site.routing.is_question_in_time(asker.epoch, want) {
            asker.refuse(&mut self.site);
            return None;
        }
        let is_for_hints = asker.attempt == HINTS_ATTEMPT;
        match want {
            ReadWant::Records { keys, .. } if is_for_hints || keys.iter().any(|key| !self.site.routing.is_own(key)) => {
                let answer = ReadAnswer {
                    records: self.hints.read(keys),
                    rebuilding: is_for_hints && keys.first().is_some_and(|key| self.is_about_to_reset(key)),
                    ..ReadAnswer::default()
                };
                Some(answer.within(want.limit()))
            }
            ReadWant::Records { .. } | ReadWant::Range { .. } => {
                self.local_replica.read(asker, want, &mut self.site, cache)
            }
        }
    }

    /// True while an update here has read a key, and may yet take a part of its shares. Only a fold reads a replica's
    /// hints, and it must not go ahead meanwhile.
    fn is_about_to_reset(&mut self, key: &RecordKey) -> bool {
        let holder = self.site.locks.holder(key.group());
        let holder = holder.and_then(|op| self.operations.find(op));
        matches!(holder, Some(Operation::Update(update)) if update.is_about_to_reset())
            && !active(Mutant::FoldPassesReset)
    }
}
