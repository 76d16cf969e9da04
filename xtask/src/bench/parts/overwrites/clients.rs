//! The clients of the part `overwrites`. Each has keys of its own, and so knows their latest versions.

use std::time::Duration;

use anyhow::ensure;

use super::documents::Documents;
use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::bench::entrants::Entrant;
use crate::bench::measuring::connection::Connection;

pub const CLIENTS: u64 = 4;
/// The keys that a client writes or reads at once.
const PIPELINE: usize = 50;
const RETRY_TIME_MAX: Duration = Duration::from_secs(300);

pub struct Client<'a> {
    number: u64,
    connection: Connection,
    documents: &'a Documents,
    /// Kvrocks would sync each command of a pipeline by itself.
    uses_mset: bool,
    versions: Vec<u32>,
    draw: Draw,
    /// Writes that were refused, and sent again.
    pub refused: u64,
}

impl<'a> Client<'a> {
    pub fn new(
        number: u64,
        keys: u64,
        entrant: &Entrant,
        uses_mset: bool,
        documents: &'a Documents,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            number,
            connection: entrant.connect()?,
            documents,
            uses_mset,
            versions: vec![0; (keys / CLIENTS) as usize],
            draw: Draw::new(2, number),
            refused: 0,
        })
    }

    /// Writes each key once.
    pub fn load(&mut self) -> anyhow::Result<()> {
        Vec::from_iter(0..self.versions.len())
            .chunks(PIPELINE)
            .try_for_each(|keys| self.write(keys))
    }

    /// Overwrites as many random keys as one of so many parts of all.
    pub fn overwrite(&mut self, parts: usize) -> anyhow::Result<()> {
        let count = self.versions.len() as u64;
        let keys = Vec::from_iter((0..self.versions.len() / parts).map(|_| self.draw.below(count) as usize));
        keys.chunks(PIPELINE).try_for_each(|keys| self.write(keys))
    }

    /// Each key must have its latest version.
    pub fn check(&mut self) -> anyhow::Result<()> {
        for keys in Vec::from_iter(0..self.versions.len()).chunks(PIPELINE) {
            let names = Vec::from_iter(keys.iter().map(|key| self.name(*key)));
            let values = retry_for(RETRY_TIME_MAX, || self.connection.get_all(&names))?;
            for (&key, value) in keys.iter().zip(values) {
                let name = self.name(key);
                ensure!(value == self.value(key).as_bytes(), "{name} lacks its latest version");
            }
        }
        Ok(())
    }

    fn write(&mut self, keys: &[usize]) -> anyhow::Result<()> {
        keys.iter().for_each(|key| self.versions[*key] += 1);
        let pairs = Vec::from_iter(keys.iter().map(|key| [self.name(*key), self.value(*key)]));
        let commands = match self.uses_mset {
            true => vec![Vec::from_iter(
                ["MSET"].into_iter().chain(pairs.iter().flatten().map(String::as_str)),
            )],
            false => Vec::from_iter(pairs.iter().map(|[name, value]| vec!["SET", name, value])),
        };
        retry_for(RETRY_TIME_MAX, || {
            let failed = self.connection.ask_all(&commands)?;
            self.refused += failed;
            ensure!(failed == 0, "writes are refused");
            Ok(())
        })
    }

    fn id(&self, key: usize) -> u64 {
        key as u64 * CLIENTS + self.number
    }

    /// Keys arrive in no order, as hashes and UUIDs do.
    fn name(&self, key: usize) -> String {
        format!("{:016x}", self.id(key).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    fn value(&self, key: usize) -> String {
        self.documents.value(self.id(key), self.versions[key])
    }
}
