//! Restores the order of a pipeline's replies. The pipeline goes to a consistent bucket as one *job*. If the bucket is
//! split into several Raft groups that run it in parallel, one may stop early while another has run later commands.
//! Those replies wait here, and only the commands without one are sent again.

use std::collections::VecDeque;

use torc_core::model::outcome::Outcome;
use torc_redis::{Job, RedisJob, RedisReplies, Reply};

use crate::resp::wire::refused::of_failure;

pub(crate) const MISFIT: &str = "UNKNOWN the bucket's leader gave an answer that does not fit the command";

#[derive(Debug, Default)]
pub struct EarlyReplies {
    /// One entry for each command whose reply is not taken yet; empty if no reply waits.
    replies: VecDeque<Option<Reply>>,
    /// The size of the outcomes that the waiting replies are slices of.
    bytes: usize,
}

impl EarlyReplies {
    /// The job that is to run next, given the commands whose replies are not taken yet.
    pub fn unanswered(&self, job: &Job) -> Job {
        if self.replies.is_empty() {
            return job.clone();
        }
        let mut rest = job.only(|index| self.replies[index].is_none());
        rest.limit_replies(job.replies_bytes_max());
        rest
    }

    /// Adds the outcome of the job from [`Self::unanswered`], and takes as many of the `due` replies as follow without
    /// a gap.
    pub fn take(&mut self, outcome: Outcome, due: usize) -> Vec<Reply> {
        if self.replies.is_empty() && !matches!(outcome, Outcome::Parts(_)) {
            return replies_in(&outcome, due);
        }
        self.bytes += outcome.found_bytes();
        self.replies.resize(due, None);
        let sent = Vec::from_iter((0..due).filter(|index| self.replies[*index].is_none()));
        let parts = match outcome {
            Outcome::Parts(parts) => parts,
            whole => vec![((0..sent.len()).collect(), whole)],
        };
        for (indexes, outcome) in parts {
            for (index, reply) in indexes.iter().zip(replies_in(&outcome, indexes.len())) {
                self.replies[sent[*index]] = Some(reply);
            }
        }
        self.take_leading()
    }

    /// As [`Self::take`], when the connection has refused the first command itself with the reply `first`.
    pub(crate) fn take_with_first(&mut self, first: Reply) -> Vec<Reply> {
        self.replies.pop_front();
        [first].into_iter().chain(self.take_leading()).collect()
    }

    fn take_leading(&mut self) -> Vec<Reply> {
        let taken = std::iter::from_fn(|| self.replies.pop_front_if(|reply| reply.is_some())?).collect();
        if self.replies.iter().all(Option::is_none) {
            *self = Self::default();
        }
        taken
    }

    /// The memory of the waiting replies.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.replies.len() * size_of::<Reply>()
    }
}

/// The replies in an outcome, at most `due` of them. A failure becomes the reply to every command of the job.
fn replies_in(outcome: &Outcome, due: usize) -> Vec<Reply> {
    let replies = match outcome {
        Outcome::Failed(failure) => return vec![Reply::error(of_failure(failure)); due],
        Outcome::Replies(encoded, _) => encoded.decode().filter(|replies| replies.len() <= due),
        _ => None,
    };
    replies.unwrap_or_else(|| vec![Reply::error(MISFIT); due])
}
