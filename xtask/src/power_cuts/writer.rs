//! A client that sets and deletes keys of its own, and knows which values each may have after a power cut.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use anyhow::{bail, ensure};
use torc_testkit::resp::{Client, Reply};
use torc_testkit::wire;

use crate::base::draw::Draw;
use crate::base::retry::retry_for;

const KEYS: usize = 2_000;
/// Long keys fill the index of the write-ahead log, and so cause flushes.
const KEY_BYTES: usize = 400;
/// One value in eight is so long that the store keeps it in a value file.
const LONG_VALUE_BYTES: u64 = 8_000;
const PIPELINE_MAX: usize = 100;
const READ_TIME_MAX: Duration = Duration::from_secs(60);

/// What the writers and the one who cuts the power tell each other.
#[derive(Default)]
pub struct Round {
    /// The writers that have had a write acknowledged.
    pub served: AtomicUsize,
    /// Later replies don't count: a file system that is being shut down may report a sync that it has not made.
    pub is_over: AtomicBool,
}

pub struct Writer {
    number: usize,
    bucket: &'static str,
    address: String,
    draw: Draw,
    /// For each key, the seeds of its last acknowledged value and of those sent since. `None` is no value.
    possible: Vec<Vec<Option<u64>>>,
    pub acknowledged: u64,
}

impl Writer {
    pub fn new(number: usize, bucket: &'static str, address: String, seed: u64) -> Self {
        Self {
            number,
            bucket,
            address,
            draw: Draw::new(seed, number as u64),
            possible: vec![vec![None]; KEYS],
            acknowledged: 0,
        }
    }

    pub fn write_during(&mut self, round: &Round) -> anyhow::Result<()> {
        let mut client = self.connect()?;
        let before = self.acknowledged;
        let mut is_served = false;
        while !round.is_over.load(SeqCst) {
            self.write_pipeline(&mut client, round)?;
            if !is_served && self.acknowledged > before {
                is_served = true;
                round.served.fetch_add(1, SeqCst);
            }
        }
        Ok(())
    }

    fn write_pipeline(&mut self, client: &mut Client, round: &Round) -> anyhow::Result<()> {
        let first = self.draw.below(KEYS as u64) as usize;
        let length = self.draw.one_of(&[1, 10, PIPELINE_MAX]);
        let mut writes = Vec::new();
        let mut commands = Vec::new();
        for key in (first..KEYS).take(length) {
            let seed = (self.draw.below(20) > 0).then(|| self.draw.below(u64::MAX));
            self.possible[key].push(seed);
            writes.push((key, seed));
            commands.push(match seed {
                Some(seed) => vec![b"SET".to_vec(), self.name(key), value(seed)],
                None => vec![b"DEL".to_vec(), self.name(key)],
            });
        }
        // A broken connection shows in the replies.
        let _ = client.send_all(&commands);
        for (key, seed) in writes {
            let reply = client.reply();
            if round.is_over.load(SeqCst) {
                break;
            }
            // A `DEL` that answers 0 may have written nothing, so an earlier write of unknown outcome can still show.
            if matches!(reply?, Reply::Simple(_) | Reply::Integer(1)) {
                self.possible[key] = vec![seed];
                self.acknowledged += 1;
            }
        }
        Ok(())
    }

    /// Reads all keys, and names those that have lost an acknowledged write.
    pub fn losses(&self) -> anyhow::Result<Vec<String>> {
        let mut losses = Vec::new();
        for keys in Vec::from_iter(0..KEYS).chunks(PIPELINE_MAX) {
            let values = retry_for(READ_TIME_MAX, || self.read(keys))?;
            for (&key, found) in keys.iter().zip(values) {
                if !self.possible[key].iter().any(|seed| seed.map(value) == found) {
                    losses.push(format!("{}:{key} in {}", self.number, self.bucket));
                }
            }
        }
        Ok(losses)
    }

    fn read(&self, keys: &[usize]) -> anyhow::Result<Vec<Option<Vec<u8>>>> {
        let mut client = self.connect()?;
        let gets = keys.iter().map(|key| vec![b"GET".to_vec(), self.name(*key)]);
        client.send_all(&Vec::from_iter(gets))?;
        let next_value = |_| match client.reply()? {
            Reply::Bulk(value) => Ok(Some(value)),
            Reply::Nil => Ok(None),
            other => bail!("{} can't be read: {}", self.bucket, other.text()),
        };
        keys.iter().map(next_value).collect()
    }

    fn connect(&self) -> anyhow::Result<Client> {
        let mut client = Client::over(wire::tcp(&self.address)?);
        let reply = client.ask(&["TORC.USE", self.bucket])?;
        ensure!(reply == Reply::ok(), "{} is refused: {}", self.bucket, reply.text());
        Ok(client)
    }

    fn name(&self, key: usize) -> Vec<u8> {
        format!("{}:{key:.<KEY_BYTES$}", self.number).into_bytes()
    }
}

/// Random bytes, which compression does not shorten.
fn value(seed: u64) -> Vec<u8> {
    let mut draw = Draw::new(seed, 0);
    let bytes_min = if draw.below(8) == 0 { LONG_VALUE_BYTES } else { 50 };
    let words = (bytes_min + draw.below(bytes_min)) / 8;
    (0..words).flat_map(|_| draw.below(u64::MAX).to_le_bytes()).collect()
}
