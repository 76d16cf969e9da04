//! Reads commands from a connection's input and dispatches them. It parses several at a time into `Connection::parsed`,
//! and splits their bytes off the input as one *frame*, which their arguments share.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use torc_core::base::limits::VALUE_BYTES_MAX;
use torc_core::model::bucket::Catalog;

use super::Connection;
use crate::resp::host::Host;
use crate::resp::wire::args::{Args, OwnedArgs};
use crate::resp::wire::inline;
use crate::resp::wire::parser::Parsed;

/// Most commands taken from the input at once.
const TURN_COMMANDS_MAX: usize = 64;
/// For fewer commands it does not pay to prefetch their keys.
const LOOK_AHEAD_COMMANDS_MIN: usize = 4;
/// After a frame of this length, the rest of the input is copied to a new buffer. Otherwise it would keep the whole old
/// one in memory.
const LARGE_BYTES: usize = 256 << 10;
/// A bulk string may be this much longer than the longest value: it need not be a value. A longer one is not kept.
const BULK_SLACK_BYTES: usize = 1 << 20;

/// The size of a whole command that the parser has found in the input.
#[derive(Clone, Copy, Debug)]
pub(super) struct CommandSize {
    bytes: usize,
    arguments: usize,
}

impl Connection {
    pub(super) fn read_commands(&mut self, input: &mut BytesMut, host: &mut dyn Host) {
        let bulk_bytes_max = self.bulk_bytes_max(host.catalog());
        if self.framer.is_some() {
            return self.read_memcached(input, bulk_bytes_max, host);
        }
        if self.is_refusing() {
            return self.drop_commands(input, bulk_bytes_max);
        }
        while self.backlog.is_empty() && self.wants_input() {
            let room = self.room().min(TURN_COMMANDS_MAX);
            let mut read = 0;
            self.parsed.clear();
            let end = loop {
                let parsed = self.parser.next(&input[read..], bulk_bytes_max);
                match parsed {
                    Parsed::Command { bytes, arguments } => {
                        self.parsed.push(CommandSize { bytes, arguments });
                        read += bytes;
                        if self.parsed.len() >= room {
                            break None;
                        }
                    }
                    Parsed::Nothing { bytes } if self.parsed.is_empty() => {
                        drop(input.split_to(bytes));
                        self.count_skipped(bytes, host);
                    }
                    Parsed::Incomplete if self.parsed.is_empty() => {
                        self.close_if_unauthenticated_beyond_limit(input.len(), host);
                        return;
                    }
                    end => break Some(end),
                }
            };
            if self.parsed.is_empty() {
                self.inline(end, input, host);
            } else {
                let frame = input.split_to(read).freeze();
                if read >= LARGE_BYTES {
                    *input = BytesMut::from(&input[..]);
                }
                self.run_turn(&frame, host);
            }
        }
    }

    /// The longest bulk string that is read at all.
    fn bulk_bytes_max(&mut self, catalog: &Arc<Catalog>) -> usize {
        if !self.catalog.as_ref().is_some_and(|known| Arc::ptr_eq(known, catalog)) {
            let longest = catalog
                .iter()
                .chain(catalog.unused())
                .map(|bucket| bucket.value_bytes_max)
                .max();
            self.bulk_bytes_max = longest.unwrap_or(VALUE_BYTES_MAX) as usize + BULK_SLACK_BYTES;
            self.catalog = Some(Arc::clone(catalog));
        }
        self.bulk_bytes_max
    }

    /// Runs the commands found in `frame`.
    fn run_turn(&mut self, frame: &Bytes, host: &mut dyn Host) {
        let spans = self.parser.lend();
        let parsed = std::mem::take(&mut self.parsed);
        let commands = parsed
            .iter()
            .scan((0, 0), |(base, used), &CommandSize { bytes, arguments }| {
                let args = Args::new(frame, *base, &spans[*used..][..arguments]);
                *base += bytes;
                *used += arguments;
                Some((args, bytes))
            });
        self.session.commands += parsed.len() as u64;
        if parsed.len() >= LOOK_AHEAD_COMMANDS_MIN {
            self.look_ahead(commands.clone().map(|(args, _)| args), host);
        }
        for (args, bytes) in commands {
            if !self.backlog.is_empty() {
                self.backlog.push(args.to_owned());
            } else if !self.is_closing {
                self.dispatch(args, bytes, host);
            }
        }
        let used = parsed.iter().map(|command| command.arguments).sum();
        self.parsed = parsed;
        self.parser.give_back(spans, used);
        self.run_backlog(host);
    }

    /// Handles input that is not an array of bulk strings: an inline command, one that is too long, or a protocol
    /// error.
    fn inline(&mut self, found: Option<Parsed>, input: &mut BytesMut, host: &mut dyn Host) {
        match found {
            Some(Parsed::Inline { arguments, .. }) if inline::is_http(&arguments) => {
                // A web page may have sent this request through a browser, and its body would be run as commands.
                self.speaks_http = true;
                self.close("ERR this is HTTP, and this port speaks the Redis protocol");
            }
            Some(Parsed::Inline { bytes, arguments }) => {
                drop(input.split_to(bytes));
                self.session.commands += 1;
                let owned = OwnedArgs::of_words(&arguments);
                self.dispatch(owned.args(), bytes, host);
                self.run_backlog(host);
            }
            Some(Parsed::TooLong(too_long)) => self.refuse_too_long(too_long, host),
            Some(Parsed::Broken(words)) => {
                self.close(format!("ERR Protocol error: {words}"));
            }
            Some(Parsed::Command { .. } | Parsed::Nothing { .. } | Parsed::Incomplete) | None => {}
        }
    }
}
