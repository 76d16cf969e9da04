//! The host that a program's commands see. They only ask it for the time and the buckets.

use std::sync::{Arc, LazyLock};

use torc_core::access::{Identity, Rights};
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::model::bucket::Catalog;
use torc_core::model::command::{Command, Options};
use torc_core::model::keyspace::program::ProgramCall;
use torc_core::model::outcome::Outcome;
use torc_core::model::seal::Seals;

use crate::resp::host::request::HostRequest;
use crate::resp::host::{Host, ServerFacts, Ticket};

pub(super) struct KeyHost<'a>(pub &'a ProgramCall);

impl Host for KeyHost<'_> {
    fn submit(&mut self, _: Ticket, _: Command) {
        unreachable!("only a connection submits commands");
    }

    fn send(&mut self, _: Ticket, _: HostRequest) {
        unreachable!("only a connection sends requests");
    }

    fn answer_now(&mut self, _: &Command) -> Option<Outcome> {
        None
    }

    fn show_now(&mut self, _: BucketId, _: &[u8], _: &Options, _: &mut dyn FnMut(Option<&[u8]>)) -> bool {
        false
    }

    fn catalog(&self) -> &Arc<Catalog> {
        &self.0.catalog
    }

    fn seals(&self) -> &Seals {
        unreachable!("no command of a program has a causal context");
    }

    fn now(&self) -> Wall {
        self.0.now
    }

    fn facts(&self) -> ServerFacts {
        ServerFacts::default()
    }

    fn random(&mut self) -> u64 {
        self.0.now.0
    }

    /// The client's node has checked its grants. Without any here, no error names a bucket that the client may not see.
    fn identity(&self) -> &Identity {
        static NOBODY: LazyLock<Identity> = LazyLock::new(|| Identity::keyless(Rights::Unauthenticated));
        &NOBODY
    }
}
