//! The final reads, once faults have stopped and the cluster is *at rest*: every key at one replica, which repairs the
//! others, then at all replicas, then listings. They are sent as clients send them, and retried if they fail: at rest,
//! they must be answered in the end.

use std::collections::BTreeSet;

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::command::{Command, Get, Keys, KeysStart, KeysWant, List, Options};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;

use crate::available::AvailableRun;
use crate::checkers::Violation;
use crate::checkers::listing::{self, Listed};
use crate::excuses::Excuse;
use crate::history::puts::KeyId;
use crate::history::reads::Shown;
use crate::world::membership::Standing;

/// How often a request is tried.
const ASKED_MAX: usize = 12;
pub(super) const TIMEOUT_MS: u32 = 2_000;
/// The keys in a page. Pages are small, because their boundaries are what is tested.
const PAGE: u32 = 2;

impl AvailableRun {
    /// Reads every key at all replicas, and returns what each shows.
    pub(super) fn read_everything(&mut self) -> Result<Vec<Shown>, Violation> {
        // Repairing a damaged record may show its replica that it has lost data. That replica then rebuilds: it copies
        // its partitions from the others again.
        for _ in 0..2 {
            for key in 0..self.history.keys.len() {
                self.read(key, QuorumSize::One)?;
            }
            self.run_for(1_000_000)?;
            self.become_whole()?;
        }
        let mut all = Vec::new();
        for key in 0..self.history.keys.len() {
            all.push(self.read(key, QuorumSize::All)?);
        }
        self.run_for(6_000_000)?;
        Ok(all)
    }

    /// Compares listings with what reads have shown. If they differ and a shown value has expired since it was read,
    /// the keys are read and listed again.
    pub(super) fn check_listings(&mut self, mut shown: Vec<Shown>) -> Result<(), Violation> {
        loop {
            match self.list_everything(&shown) {
                Err(_) if self.has_any_expired(&shown) => {
                    self.world.coverage.excuse(Excuse::ExpiryBeforeListing);
                    shown = self.read_everything()?;
                }
                verdict => return verdict,
            }
        }
    }

    /// True if one of the values has expired by the clock of some member.
    fn has_any_expired(&self, shown: &[Shown]) -> bool {
        let members = self.world.standing(Standing::Wanted);
        let latest = members
            .map(|host| self.world.hosts[host].clock.now(self.world.now_us).wall)
            .max();
        let mut expiries = shown.iter().flat_map(|key| key.expiries.iter().flatten());
        expiries.any(|at| Some(*at) <= latest)
    }

    /// Lists the bucket with siblings in small pages, as a whole and key by key.
    fn list_everything(&mut self, shown: &[Shown]) -> Result<(), Violation> {
        let bucket = self.world.setup.buckets[0].id;
        let options = Options {
            read: Some(QuorumSize::All),
            timeout_ms: Some(TIMEOUT_MS),
            ..Options::default()
        };
        let mut listed: Vec<Listed> = Vec::new();
        let mut start = KeysStart::Beginning;
        loop {
            let want = KeysWant::Records(PAGE);
            let command = Command::Keys(Keys {
                bucket,
                start: start.clone(),
                want,
                options,
            });
            let Outcome::Keys(page) = self.ask(0, &command)? else {
                return Violation::new("listing", "a walk over the keys was answered something else".into());
            };
            listed.extend(page.items.iter().map(|item| (item.key.to_vec(), item.sort.to_vec())));
            match page.next {
                Some(next) => start = KeysStart::At(next),
                None => break,
            }
        }
        listing::check_keys(&self.history, shown, &listed)?;
        listing::check_count(&listed, self.count(bucket, options)?)?;
        let keys = self.history.keys.iter().filter(|key| key.keeps_siblings());
        let names: BTreeSet<Bytes> = keys.map(|key| key.target.key.clone()).collect();
        for key in names {
            self.list(&key, options, shown)?;
        }
        Ok(())
    }

    fn count(&mut self, bucket: BucketId, options: Options) -> Result<u64, Violation> {
        let mut counted = 0;
        let mut next = Some(KeysStart::Beginning);
        while let Some(start) = next {
            let command = Command::Keys(Keys {
                bucket,
                start,
                want: KeysWant::Count { end: None },
                options,
            });
            let Outcome::Keys(page) = self.ask(2, &command)? else {
                return Violation::new("listing", "a count was answered something else".into());
            };
            counted += page.counted;
            next = page.next.map(KeysStart::At);
        }
        Ok(counted)
    }

    fn list(&mut self, key: &Bytes, options: Options, shown: &[Shown]) -> Result<(), Violation> {
        let mut listed: Vec<Listed> = Vec::new();
        let mut start = Bytes::new();
        loop {
            let command = Command::List(List {
                bucket: self.world.setup.buckets[0].id,
                key: key.clone(),
                prefix: Bytes::new(),
                start,
                limit: 1,
                options,
            });
            let Outcome::Listed(page) = self.ask(1, &command)? else {
                return Violation::new("listing", "a listing was answered something else".into());
            };
            listed.extend(page.items.iter().map(|item| (item.key.to_vec(), item.sort.to_vec())));
            match page.next {
                Some(next) => start = next,
                None => break,
            }
        }
        listing::check_sort_keys(&self.history, shown, key, &listed)
    }

    fn read(&mut self, key: KeyId, r: QuorumSize) -> Result<Shown, Violation> {
        let options = Options {
            read: Some(r),
            timeout_ms: Some(TIMEOUT_MS),
            ..Options::default()
        };
        let target = self.history.keys[key].target.clone();
        match self.ask(key, &Command::Get(Get { target, options }))? {
            Outcome::Found(found) => Ok(Shown::of(&found)),
            other => Violation::new("availability", format!("a get was answered {other:?}")),
        }
    }

    /// Asks one host after another, the first chosen by `first`, until one does not fail.
    pub(super) fn ask(&mut self, first: usize, command: &Command) -> Result<Outcome, Violation> {
        let mut last = None;
        for round in 0..ASKED_MAX {
            let members: Vec<usize> = self.world.standing(Standing::Wanted).collect();
            let host = members[(first + round) % members.len()];
            let Some(request) = self.world.request(host, command.clone()) else {
                continue;
            };
            let give_up_us = self.world.now_us + u64::from(TIMEOUT_MS) * 1_500;
            self.check_effects()?;
            while self.world.now_us < give_up_us && self.last_reply.as_ref().is_none_or(|last| last.0 != request) {
                self.run_for(5_000)?;
            }
            match self.last_reply.take() {
                Some((answered, outcome)) if answered == request && !matches!(outcome, Outcome::Failed(_)) => {
                    return Ok(outcome);
                }
                other => last = other,
            }
            self.run_for(500_000)?;
        }
        Violation::new(
            "availability",
            format!("at rest nobody can answer {command:?}: {last:?}"),
        )
    }
}
