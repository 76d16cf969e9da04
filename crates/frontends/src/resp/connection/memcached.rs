//! A connection of the memcached port. It differs from a Redis connection only in what it reads and writes: each
//! command becomes one for the bucket's leader, so pipelines, grants and the bounds on memory are the same.

use std::fmt::Write;

use bytes::{Bytes, BytesMut};
use torc_core::access::Rights;
use torc_core::base::features;
use torc_core::model::bucket::Mode;
use torc_redis::Reply;
use torc_redis::memcached::{self, Answer, words_of};

use super::Connection;
use crate::memcached::errors::write_error;
use crate::memcached::framing::Frame;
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
            && let Some(framer) = &mut self.framer
        {
            match framer.next(input, data_bytes_max) {
                Frame::Command(line, data) => self.run_memcached(&line, data, host),
                Frame::Incomplete => {
                    self.close_if_unauthenticated_beyond_limit(input.len(), host);
                    return;
                }
                Frame::TooLarge(_) if self.close_if_unauthenticated_beyond_limit(usize::MAX, host) => {}
                Frame::TooLarge(bytes) => self.refuse(&Refused::of(format!(
                    "the value has {bytes} bytes, which is above the bucket's value_bytes_max"
                ))),
                Frame::Broken(words) => self.close(words),
            }
        }
    }

    fn run_memcached(&mut self, line: &Bytes, mut data: Bytes, host: &mut dyn Host) {
        let (is_unauthenticated, mut words) = (host.identity().rights == Rights::Unauthenticated, words_of(line));
        let mut say = |text: &str| {
            self.session.steps += LOCAL_STEPS;
            self.answer(|writer| writer.out.extend_from_slice(text.as_bytes()));
        };
        match (words.next().unwrap_or_default(), words.next(), words.next()) {
            (b"quit", ..) => {
                self.close_batch();
                self.is_closing = true;
                return;
            }
            (b"set", ..) if is_unauthenticated => return self.authenticate_memcached(&data, host),
            _ if is_unauthenticated => {}
            (b"version", ..) => return say(&format!("VERSION {VERSION}\r\n")),
            (b"mn", ..) => return say("MN\r\n"),
            (b"verbosity", Some(b"noreply"), None) | (b"verbosity", _, Some(b"noreply")) => return,
            (b"verbosity", Some(_), None) => return say("OK\r\n"),
            (b"stats", Some(b"settings" | b"items" | b"slabs" | b"sizes" | b"conns"), None) => return say("END\r\n"),
            _ if let Err(refused) = self.check_memcached_bucket(host) => return self.refuse(&refused),
            (b"stats", None, _) => data = self.memcached_statistics(host).into(),
            _ => {}
        }
        let name: &[u8] = if memcached::writes(line) {
            b"torc.mcwrite"
        } else {
            b"torc.mcread"
        };
        let owned = OwnedArgs::of_words(&[name, line, &data]);
        self.dispatch(owned.args(), owned.weight(), host);
    }

    fn check_memcached_bucket(&mut self, host: &dyn Host) -> Result<(), Refused> {
        let bucket = self.session.bucket(host.catalog())?;
        if bucket.mode != Mode::Consistent {
            return Err(Refused::of(format!(
                "bucket '{}' is available; set `memcached.bucket` to a consistent one",
                bucket.name
            )));
        }
        let is_served = host.has_feature(features::KEYSPACE);
        is_served
            .then_some(())
            .ok_or(Refused::of("memcached is served once all nodes are upgraded"))
    }

    /// An unauthenticated client authenticates with a `set` whose value is `USER KEY`.
    fn authenticate_memcached(&mut self, data: &[u8], host: &mut dyn Host) {
        let space = data.iter().position(|byte| *byte == b' ');
        if !host.authenticate(space.map(|at| &data[..at]), &data[space.map_or(0, |at| at + 1)..]) {
            return self.close("CLIENT_ERROR authentication failure");
        }
        self.session
            .channels
            .roster
            .note_user(self.session.id, Some(&host.identity().user));
        self.answer(|writer| writer.out.extend_from_slice(b"STORED\r\n"));
    }

    /// The lines of `stats` that are about this node. The leader adds those about the bucket.
    fn memcached_statistics(&mut self, host: &dyn Host) -> String {
        let (facts, total) = (host.facts(), |total| self.session.shared.statistics.total(total));
        let (hits, misses, sets) = (
            total(Total::MemcachedHits),
            total(Total::MemcachedMisses),
            total(Total::MemcachedSets),
        );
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
        self.session.steps += LOCAL_STEPS * (numbers.len() + facts.clients.len());
        let mut text = format!("STAT version {VERSION}\r\nSTAT torc_version {}\r\n", facts.version);
        for (name, number) in numbers {
            let _ = write!(text, "STAT {name} {number}\r\n");
        }
        text
    }

    /// Writes a leader's reply.
    pub(super) fn write_memcached(&mut self, reply: &Reply) {
        match (Answer::read(reply), reply) {
            (Some((bytes, counts)), _) => {
                self.output.extend_from_slice(bytes);
                for (total, count) in [Total::MemcachedHits, Total::MemcachedMisses, Total::MemcachedSets]
                    .into_iter()
                    .zip(counts)
                {
                    self.session.shared.statistics.add(total, count);
                }
            }
            (None, Reply::Error(line)) => write_error(&mut self.output, &String::from_utf8_lossy(line)),
            (None, _) => write_error(
                &mut self.output,
                "the bucket's leader gave an answer that does not fit the command",
            ),
        }
    }
}
