//! The commands that are measured, each with the data that it works on. The names of keys are `valkey-benchmark`'s.

use anyhow::Context;

use super::entrants::Entrant;
use super::measuring::cpu::Reading;
use crate::base::draw::Draw;

/// A rate limiter with fixed windows.
const LIMITER: &str = "local count = redis.call('INCR', KEYS[1]) \
                       if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end \
                       return count";
const BEGIN_WINDOWS: &str = "for at = 2, #ARGV do redis.call('SET', ARGV[at], 1, 'PX', ARGV[1]) end return 0";
/// The limiter's window, which outlasts the runs. Otherwise a slower server would begin more windows for each call.
const WINDOW_MS: u64 = 3_600_000;

/// Elements of one command while filling. Kvrocks syncs each command of a pipeline by itself, so they are large.
const BATCH_ELEMENTS: u64 = 250;
const FILLERS: u64 = 4;
/// A prime above any number of keys. Steps of it write all keys out of order, which a sorted store would find too easy.
const STRIDE: u64 = 2_654_435_761;
/// Values are slices of random letters, as those of `torc bench`, so that compression gains little.
const POOL_BYTES: usize = 1 << 20;
const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    Get,
    Set,
    /// `HSET` of the fields of one hash.
    Hset,
    Incr,
    /// `LPUSH` to one list, which grows.
    Lpush,
    /// New scores for the members of one sorted set.
    Zadd,
    /// [`LIMITER`], by `EVALSHA`. Each key has begun its window.
    Limiter,
}

impl Workload {
    pub fn name(self) -> String {
        match self {
            Self::Limiter => "a rate limiter's script".to_owned(),
            _ => format!("{self:?}").to_uppercase(),
        }
    }

    /// Gives a server `count` keys or elements, and says which arguments make `valkey-benchmark` work on them.
    pub fn prepare(self, entrant: &Entrant, count: u64, value_bytes: usize) -> anyhow::Result<String> {
        let mut draw = Draw::new(0, 0);
        let pool = String::from_iter((0..POOL_BYTES + value_bytes).map(|_| char::from(draw.one_of(LETTERS))));
        let value = |draw: &mut Draw| pool[draw.below(POOL_BYTES as u64) as usize..][..value_bytes].to_owned();
        let fill =
            |command: &str, element: &Element| write_all(entrant, &Vec::from_iter(command.split(' ')), count, element);
        match self {
            Self::Get | Self::Set => fill("MSET", &|number, draw| vec![format!("key:{number:012}"), value(draw)]),
            Self::Incr => fill("MSET", &|number, _| {
                vec![format!("counter:{number:012}"), "1".to_owned()]
            }),
            Self::Lpush => fill("LPUSH mylist", &|_, draw| vec![value(draw)]),
            Self::Hset => fill("HSET myhash", &|number, draw| {
                vec![format!("element:{number:012}"), value(draw)]
            }),
            Self::Zadd => fill("ZADD myzset", &|number, draw| {
                vec![draw.below(count).to_string(), format!("element:{number:012}")]
            }),
            Self::Limiter => {
                let hash = entrant.connect()?.ask(&["SCRIPT", "LOAD", LIMITER])?;
                let begin = ["EVAL", BEGIN_WINDOWS, "0", &WINDOW_MS.to_string()];
                write_all(entrant, &begin, count, &|number, _| vec![format!("limit:{number:012}")])?;
                Reading::at_rest(&entrant.server.pids)?;
                return Ok(format!("EVALSHA {hash} 1 limit:__rand_int__ {WINDOW_MS}"));
            }
        }
        .with_context(|| format!("cannot fill {}", entrant.name))?;
        Reading::at_rest(&entrant.server.pids)?;
        // `valkey-benchmark` has a test of each of these commands.
        Ok(format!("-t {}", self.name().to_lowercase()))
    }
}

/// The words that write the key or element of this number.
type Element<'a> = dyn Fn(u64, &mut Draw) -> Vec<String> + Sync + 'a;

fn write_all(entrant: &Entrant, command: &[&str], count: u64, element: &Element) -> anyhow::Result<()> {
    let work = |filler: u64| {
        let mut connection = entrant.connect()?;
        let mut draw = Draw::new(1, filler << 32);
        for first in (filler * BATCH_ELEMENTS..count).step_by((FILLERS * BATCH_ELEMENTS) as usize) {
            let mut words = Vec::from_iter(command.iter().map(|&word| word.to_owned()));
            for step in first..count.min(first + BATCH_ELEMENTS) {
                words.extend(element(step * STRIDE % count, &mut draw));
            }
            connection.ask(&words)?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let fillers = Vec::from_iter((0..FILLERS).map(|filler| scope.spawn(move || work(filler))));
        let mut ends = fillers.into_iter().map(|filler| filler.join());
        ends.try_for_each(|end| end.expect("a filler returns its errors"))
    })
}
