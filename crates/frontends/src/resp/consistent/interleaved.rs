//! What a connection answers itself between the commands of a pipeline's job: `MULTI`, `PING` and the like. It waits
//! here for the replies before it, so that the commands on both sides can share the job and its sync.

use std::collections::VecDeque;

use crate::resp::table::CommandSpec;
use crate::resp::wire::args::OwnedArgs;

#[derive(Debug)]
pub(crate) enum Own {
    /// Encoded replies.
    Replies(Vec<u8>),
    /// A message. Its subscribers must be able to read what the commands before it have written.
    Publish(&'static CommandSpec, OwnedArgs),
}

#[derive(Debug, Default)]
pub(crate) struct Interleaved {
    /// Each comes after so many replies of the job.
    parts: VecDeque<(usize, Own)>,
    /// How many replies of the job are written.
    written: usize,
    /// The memory of all parts, including those that are taken.
    pub bytes: usize,
    pub messages: usize,
}

impl Interleaved {
    pub(crate) fn push_reply(&mut self, after: usize, reply: &[u8]) {
        self.bytes += reply.len();
        match self.parts.back_mut() {
            Some((position, Own::Replies(replies))) if *position == after => replies.extend_from_slice(reply),
            _ => self.push(after, Own::Replies(reply.to_vec())),
        }
    }

    pub(crate) fn push_message(&mut self, after: usize, spec: &'static CommandSpec, command: OwnedArgs) {
        self.bytes += command.weight();
        self.messages += 1;
        self.push(after, Own::Publish(spec, command));
    }

    fn push(&mut self, after: usize, own: Own) {
        self.bytes += size_of::<(usize, Own)>();
        self.parts.push_back((after, own));
    }

    /// Records that the job's next reply is written.
    #[inline]
    pub(crate) fn on_reply(&mut self) {
        self.written += 1;
    }

    /// Takes the next part, if the replies before it are written.
    #[inline]
    pub(crate) fn take_due(&mut self) -> Option<Own> {
        let (_, own) = self.parts.pop_front_if(|(after, _)| *after <= self.written)?;
        Some(own)
    }
}
