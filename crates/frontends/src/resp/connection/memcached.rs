//! A connection of the memcached port. It differs from a Redis connection only in what it reads and writes: each
//! command becomes one for the bucket's leader, so pipelines, grants and the bounds on memory are the same.
//!
//! Every answer is written as text. For a binary client, `Connection::answer` and `write_memcached` translate it.

use std::fmt::Write;

use bytes::{Bytes, BytesMut};
use torc_core::access::{Need, Rights, allows};
use torc_core::base::features;
use torc_core::model::bucket::Mode;
use torc_redis::Reply;
use torc_redis::memcached::{self, Answer, number, words_of};

use super::Connection;
use super::backlog::Step;
use super::memcached_login::{is_login, user_and_key};
use crate::memcached::binary::responses::Responder;
use crate::memcached::errors::write_error;
use crate::memcached::frame::Frame;
use crate::resp::access;
use crate::resp::consistent::early_replies::MISFIT;
use crate::resp::host::Host;
use crate::resp::session::choice::BucketChoice;
use crate::resp::statistics::Total;
use crate::resp::wire::args::OwnedArgs;
use crate::resp::wire::refused::Refused;

/// The release whose protocol Torc follows. Clients read it as three numbers.
const VERSION: &str = "1.6.21";
/// A command that the connection answers itself counts as this many steps of work. After many steps a connection
/// pauses, so that the others on its thread get to run.
const LOCAL_STEPS: usize = 256;
/// The steps of resetting the counters of all commands.
const RESET_STEPS: usize = 64 * LOCAL_STEPS;
/// Such a command counts at least this many bytes towards an unauthenticated client's limit.
const OWN_ANSWER_BYTES_MIN: usize = 64;
/// This port's counters, in the order of a leader's reply.
const TOTALS: [Total; 3] = [Total::MemcachedHits, Total::MemcachedMisses, Total::MemcachedSets];

impl Connection {
    /// Turns a new connection into one for a memcached client, on the bucket of this name.
    #[must_use]
    pub fn speaking_memcached(mut self, bucket: &str) -> Self {
        self.session.keep_to(BucketChoice::Named(bucket.to_owned()));
        self.framer = Some(Box::default());
        self
    }

    pub(super) fn read_memcached(&mut self, input: &mut BytesMut, data_bytes_max: usize, host: &mut dyn Host) {
        while self.backlog.is_empty()
            && self.wants_input()
            && !self.pauses_memcached()
            && let Some(framer) = &mut self.framer
        {
            let frame = framer.next(input, data_bytes_max);
            let skipped = framer.skipped_bytes();
            match frame {
                Frame::Incomplete => {
                    self.close_if_unauthenticated_beyond_limit(input.len(), host);
                    return;
                }
                Frame::TooEarly => return self.backlog.push_front(Step::Wait),
                Frame::Broken(words) => self.close(words),
                Frame::Command(line, data) => self.run_memcached(&line, data, host),
                _ if !self.admit_own_answer(skipped, host) => {}
                // The leader refuses the command, and deletes the outdated item. An older one would store no bytes.
                Frame::TooLarge(line) if host.has_feature(features::RELEASE_0_6) => {
                    self.run_memcached(&line, Bytes::new(), host);
                }
                Frame::TooLarge(_) => self.refuse(&Refused::of("the value is above the bucket's value_bytes_max")),
                Frame::Refused(words) => self.refuse(&Refused::of(words)),
                // This is the answer of a memcached without SASL.
                Frame::Mechanisms | Frame::Credentials { .. } if access::is_open(host) => self.say("ERROR\r\n"),
                Frame::Mechanisms => self.say("MECHANISMS PLAIN\r\n"),
                Frame::Credentials { user, key } => self.authenticate_memcached(user.as_deref(), &key, host),
            }
            if let Some(responder) = self.responder() {
                responder.end();
            }
        }
    }

    /// Ends the turn if other clients are due. Since this comes before a command is read, `dispatch` never puts one
    /// off: a binary request is answered or passed on to the leader before the next is read.
    fn pauses_memcached(&mut self) -> bool {
        if self.must_pause() {
            self.backlog.push_front(Step::Wait);
        }
        self.must_pause()
    }

    /// Set only for a client of the binary protocol.
    fn responder(&mut self) -> Option<&mut Responder> {
        self.framer.as_mut()?.responder.as_mut()
    }

    /// Counts a command that the connection answers itself, and of which it skips `skipped_bytes`. Returns false if
    /// that has closed the connection, because the client is unauthenticated and has sent too much.
    fn admit_own_answer(&mut self, skipped_bytes: usize, host: &mut dyn Host) -> bool {
        self.session.steps += LOCAL_STEPS;
        self.count_skipped(skipped_bytes.max(OWN_ANSWER_BYTES_MIN), host);
        !self.close_if_unauthenticated_beyond_limit(0, host)
    }

    fn say(&mut self, text: &str) {
        self.answer(|writer| writer.out.extend_from_slice(text.as_bytes()));
    }

    fn run_memcached(&mut self, line: &Bytes, mut data: Bytes, host: &mut dyn Host) {
        self.session.commands += 1;
        let is_unauthenticated = host.identity().rights == Rights::Unauthenticated;
        let mut words = words_of(line);
        let is_binary = self.responder().is_some();
        let mut steps = 0;
        let is_first = (self.framer.as_mut()).is_some_and(|framer| !std::mem::replace(&mut framer.has_run, true));
        // An unauthenticated text client authenticates with a `set` whose value is `USER KEY`. An anonymous one may do
        // so with its first command, and its key must not become an item that everybody may read.
        let may_show_key = is_first && host.identity().rights == Rights::Anonymous;
        if words.clone().next() == Some(b"set") && (is_unauthenticated || may_show_key && is_login(&data, host)) {
            let (user, key) = user_and_key(&data);
            return self.authenticate_memcached(user, key, host);
        }
        let mut say = |text: &str| {
            if self.admit_own_answer(0, host) {
                self.say(text);
            }
        };
        match (words.next().unwrap_or_default(), words.next(), words.next()) {
            (b"quit", ..) => {
                // A binary client gets a response for this empty answer.
                self.say("");
                self.is_closing = true;
                return;
            }
            // memcached tells a binary client its version before SASL.
            (b"version", ..) if is_binary || !is_unauthenticated => return say(&format!("VERSION {VERSION}\r\n")),
            _ if is_unauthenticated => {}
            (b"mn", ..) => return say("MN\r\n"),
            (b"verbosity", Some(b"noreply"), None) | (b"verbosity", _, Some(b"noreply")) => return,
            (b"verbosity", Some(level), None) if number::<u32>(level).is_none() => {
                return say("CLIENT_ERROR bad command line format\r\n");
            }
            (b"verbosity", Some(_), None) => return say("OK\r\n"),
            (b"stats", Some(b"settings" | b"items" | b"slabs" | b"sizes" | b"conns"), None) => return say("END\r\n"),
            _ if let Err(refused) = self.check_memcached_bucket(host) => return self.refuse(&refused),
            (b"stats", Some(b"reset"), None) => return self.reset_memcached_statistics(host),
            (b"stats", None, _) => {
                let (text, work) = self.memcached_statistics(host);
                data = text.into();
                steps = work;
            }
            _ => {}
        }
        let name: &[u8] = if memcached::writes(line) {
            b"torc.mcwrite"
        } else {
            b"torc.mcread"
        };
        let owned = OwnedArgs::of_words(&[name, line, &data]);
        self.dispatch(owned.args(), owned.weight(), host);
        // These count only now, or `dispatch` might put the command off; see `pauses_memcached`.
        self.session.steps += steps;
    }

    fn check_memcached_bucket(&mut self, host: &dyn Host) -> Result<(), Refused> {
        let bucket = self.session.bucket(host.catalog())?;
        if bucket.mode != Mode::Consistent {
            return Err(Refused::of(format!(
                "bucket '{}' is available; set `memcached.bucket` to a consistent one",
                bucket.name
            )));
        }
        Ok(())
    }

    fn authenticate_memcached(&mut self, user: Option<&[u8]>, key: &[u8], host: &mut dyn Host) {
        if !host.authenticate(user, key) {
            return self.close("CLIENT_ERROR authentication failure");
        }
        self.session
            .channels
            .roster
            .record_user(self.session.id, Some(&host.identity().user));
        self.say("STORED\r\n");
    }

    /// The lines of `stats` that are about this node. The leader adds those about the bucket. Also returns the steps of
    /// work that they took.
    fn memcached_statistics(&mut self, host: &dyn Host) -> (String, usize) {
        let facts = host.facts();
        let total = |total| self.session.shared.statistics.total(total);
        let hits = total(Total::MemcachedHits);
        let misses = total(Total::MemcachedMisses);
        let sets = total(Total::MemcachedSets);
        let bytes_max = self
            .session
            .visible_bucket(host)
            .map_or(0, |bucket| bucket.size.bytes_max);
        let numbers = [
            ("pid", facts.process_id.into()),
            ("uptime", facts.uptime_seconds),
            ("time", host.now().0 / 1_000),
            ("pointer_size", usize::BITS.into()),
            ("max_connections", facts.connections_max as u64),
            ("curr_connections", facts.clients.len() as u64),
            ("total_connections", facts.connections),
            ("cmd_get", hits + misses),
            ("cmd_set", sets),
            ("get_hits", hits),
            ("get_misses", misses),
            ("limit_maxbytes", bytes_max),
            ("evictions", facts.evicted_keys),
            ("reclaimed", facts.expired_keys),
        ];
        let steps = LOCAL_STEPS * (numbers.len() + facts.clients.len());
        let mut text = format!("STAT version {VERSION}\r\nSTAT torc_version {}\r\n", facts.version);
        let _ = write!(text, "STAT torc_health {}\r\n", self.session.shared.findings().health());
        for (name, number) in numbers {
            let _ = write!(text, "STAT {name} {number}\r\n");
        }
        (text, steps)
    }

    /// Answers `stats reset`, which is Redis's `CONFIG RESETSTAT`.
    fn reset_memcached_statistics(&mut self, host: &mut dyn Host) {
        if let Err(denied) = allows(&host.identity().rights, Need::Admin) {
            self.session.steps += LOCAL_STEPS;
            host.on_denied("stats reset", &denied);
            return self.refuse(&Refused::of(format!("NOPERM {denied}")));
        }
        self.session.steps += RESET_STEPS;
        self.session.shared.statistics.reset();
        self.say("RESET\r\n");
    }

    /// Writes a leader's reply.
    pub(super) fn write_memcached(&mut self, reply: &Reply) {
        let mut error = BytesMut::new();
        let answer: &[u8] = match (Answer::read(reply), reply) {
            (Some((bytes, counts)), _) => {
                for (total, count) in TOTALS.into_iter().zip(counts) {
                    self.session.shared.statistics.add(total, count);
                }
                bytes
            }
            (None, Reply::Error(line)) => {
                write_error(&mut error, &String::from_utf8_lossy(line));
                &error
            }
            (None, _) => {
                write_error(&mut error, MISFIT);
                &error
            }
        };
        match self.framer.as_mut().and_then(|framer| framer.responder.as_mut()) {
            Some(responder) => responder.on_leaders_answer(answer, &mut self.output),
            None => self.output.extend_from_slice(answer),
        }
    }
}
