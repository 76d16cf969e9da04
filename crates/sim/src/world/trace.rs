//! The trace of a run: one hash to compare two runs by and, for `repro`, the last steps of each node as text.

use std::collections::VecDeque;

use torc_core::protocol::effect::{Effect, Input};
use torc_core::protocol::message::Message;

#[derive(Debug)]
pub(crate) struct Trace {
    hash: u64,
    steps: u64,
    kept: Option<Vec<VecDeque<String>>>,
    incidents: Vec<String>,
    steps_kept: usize,
}

impl Trace {
    /// Keeps the last `steps_kept` steps of each node as text; with 0, no text at all. A step is one input to a node.
    #[must_use]
    pub(crate) fn new(hosts: usize, steps_kept: usize) -> Self {
        Self {
            hash: 0xcbf2_9ce4_8422_2325,
            steps: 0,
            kept: (steps_kept > 0).then(|| vec![VecDeque::new(); hosts]),
            incidents: Vec::new(),
            steps_kept,
        }
    }

    /// Records the input with which a step begins.
    pub(crate) fn input(&mut self, at_us: u64, host: usize, input: &Input) {
        self.steps += 1;
        self.fold(at_us);
        self.fold(host as u64);
        self.fold(digest_of_input(input));
        if self.kept.is_some() {
            self.say(at_us, host, || format!("◀ {}", shorten(&format!("{input:?}"))));
        }
    }

    /// Records an effect of a step.
    pub(crate) fn effect(&mut self, at_us: u64, host: usize, effect: &Effect) {
        self.fold(digest_of_effect(effect));
        if self.kept.is_some() {
            if let Effect::Notice(notice) = effect {
                self.note_incident(at_us, host, &shorten(&format!("{notice:?}")));
            }
            self.say(at_us, host, || format!("▶ {}", shorten(&format!("{effect:?}"))));
        }
    }

    /// Records something that happens to a host. The hash covers its time and its host, but not its text.
    pub(crate) fn event(&mut self, at_us: u64, host: usize, words: impl FnOnce() -> String) {
        self.fold(at_us ^ ((host as u64) << 48));
        if self.kept.is_some() {
            let words = words();
            self.note_incident(at_us, host, &words);
            self.say(at_us, host, || format!("! {words}"));
        }
    }

    /// Every event at a host, such as a crash, and every notice that a node gave its operator, since the run began.
    #[must_use]
    pub(crate) fn incidents(&self) -> &[String] {
        &self.incidents
    }

    fn note_incident(&mut self, at_us: u64, host: usize, words: &str) {
        self.incidents
            .push(format!("{:>12.6} host {host}: {words}", at_us as f64 / 1e6));
    }

    /// Mixes a number into the hash.
    pub(crate) fn fold(&mut self, word: u64) {
        self.hash = (self.hash ^ word).wrapping_mul(0x0100_0000_01b3).rotate_left(17);
    }

    /// The hash of everything so far.
    #[must_use]
    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// Steps so far.
    #[must_use]
    pub(crate) fn steps(&self) -> u64 {
        self.steps
    }

    /// The last steps of one node.
    #[must_use]
    pub(crate) fn last_steps(&self, host: usize) -> Vec<String> {
        let kept = self.kept.as_ref().map(|kept| kept[host].iter().cloned().collect());
        kept.unwrap_or_default()
    }

    fn say(&mut self, at_us: u64, host: usize, words: impl FnOnce() -> String) {
        if let Some(kept) = &mut self.kept {
            let kept = &mut kept[host];
            if kept.len() == self.steps_kept {
                kept.pop_front();
            }
            kept.push_back(format!("{:>12.6} {}", at_us as f64 / 1e6, words()));
        }
    }
}

fn shorten(words: &str) -> String {
    const CHARS_MAX: usize = 700;
    words.chars().take(CHARS_MAX).collect()
}

/// A number for the trace's hash. The constants here and below are arbitrary, and only tell the cases apart.
fn digest_of_input(input: &Input) -> u64 {
    match input {
        Input::Request(request) => 1 ^ (request.id.0 << 8),
        Input::Message { from, envelope } => {
            2 ^ (u64::from(from.0) << 16) ^ (kind_of(&envelope.message) << 8) ^ envelope.hlc.0.rotate_left(32)
        }
        Input::Stored { token, .. } => 3 ^ (token.0 << 8),
        Input::Peer { node, up } => 4 ^ (u64::from(node.0) << 8) ^ (u64::from(*up) << 50),
        Input::Unsent { node, op, .. } => 8 ^ (u64::from(node.0) << 8) ^ op.0.rotate_left(32),
        Input::Unanswered { node, op, .. } => 9 ^ (u64::from(node.0) << 8) ^ op.0.rotate_left(32),
        Input::StoreHealth(health) => 5 ^ ((health.space as u64) << 10) ^ (u64::from(health.slow) << 9),
        Input::Control { work, change } => 7 ^ ((*work as u64) << 8) ^ (u64::from(change.run_now) << 16),
        Input::Arriving { from } => 15 ^ (u64::from(from.0) << 8),
        Input::Leave => 10,
        Input::Abandon(_)
        | Input::Publish { .. }
        | Input::PollGroups
        | Input::PollWrites(_)
        | Input::DropLost
        | Input::Presence(_)
        | Input::Withdraw
        | Input::CheckClients => 30,
        Input::Propose(_) => 13,
        Input::Snapshot(snapshot) => 12 ^ (snapshot.cluster.epoch() << 8),
        Input::Rescue(_) => 14,
        Input::Tick => 6,
    }
}

fn digest_of_effect(effect: &Effect) -> u64 {
    match effect {
        Effect::Send { to, envelope } => {
            let to = to
                .iter()
                .fold(0, |sum: u64, node| sum.rotate_left(5) ^ u64::from(node.0));
            11 ^ (kind_of(&envelope.message) << 8) ^ (to << 16) ^ envelope.hlc.0.rotate_left(40)
        }
        Effect::Store { token, .. } => 12 ^ (token.0 << 8),
        Effect::Reply { request, .. } => 13 ^ (request.0 << 8),
        Effect::Notice(_) => 14,
        Effect::Ring(ring) => 16 ^ (ring.epoch().number << 8),
        Effect::Published(_) | Effect::MessagesMissed | Effect::Presence(_) | Effect::Topology(_) => 31,
        Effect::Reconnect { node } => 15 ^ (u64::from(node.0) << 8),
    }
}

fn kind_of(message: &Message) -> u64 {
    match message {
        Message::Bundle(items) => items
            .iter()
            .fold(20, |kinds, item| kinds.rotate_left(1) ^ kind_of(item)),
        Message::Compare(compare) => 1 ^ (compare.op.0 << 4),
        Message::CompareReply(reply) => 2 ^ (reply.op.0 << 4),
        Message::Read(read) => 1 ^ (read.op.0 << 4),
        Message::ReadReply(reply) => 2 ^ (reply.op.0 << 4),
        Message::Write(write) | Message::RelayWrite(write) | Message::RelayedWrite(_, write) => {
            3 ^ (write.op.map_or(0, |op| op.0) << 4)
        }
        Message::WriteReply(reply) => 4 ^ (reply.op.0 << 4),
        Message::Forward(forward) => 5 ^ (forward.op.0 << 4),
        Message::ForwardReply(reply) => 6 ^ (reply.op.0 << 4),
        Message::Refused(refused) => 7 ^ (refused.op.map_or(0, |op| op.0) << 4),
        Message::Boot(boot) => 8 ^ (boot.nonce << 4),
        Message::BootReply(reply) => 9 ^ (reply.nonce << 4),
        Message::Pull(pull) => 10 ^ (pull.op.0 << 4),
        Message::PullReply(reply) => 11 ^ (reply.op.0 << 4),
        Message::Pulse => 12,
        Message::Gossip(_) => 13,
        Message::AntiEntropy(_) => 14,
        Message::TombstoneGc(_) => 15,
        Message::Raft(group, _) => 16 ^ (group.0 << 8),
        Message::Cluster(_) => 17,
        Message::Consistent(_) => 18,
        Message::Presence(_) => 19,
        Message::StepAside(_) => 21,
        Message::Quotas(_) => 22,
        Message::Closing(_) => 23,
    }
}
