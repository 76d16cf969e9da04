//! The keys of the part `size`: written, read back and listed in pipelines. A key's value follows from its number, so
//! every read is checked.

use std::fmt::Write as _;
use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use torc_testkit::resp::{self, Reply};
use torc_testkit::wire;

use crate::base::draw::Draw;
use crate::base::retry::retry_for;

pub const VALUE_BYTES: usize = 100;
const CONNECTIONS: usize = 8;
/// Commands that a connection sends at once.
const PIPELINE: u64 = 64;
/// A pipeline that is refused, as while writes stall, is repeated for this long.
pub const RETRY_TIME_MAX: Duration = Duration::from_secs(300);
const POOL_BYTES: usize = 1 << 20;

/// Values are slices of these random letters, so compression gains little.
static POOL: LazyLock<String> = LazyLock::new(|| {
    let mut draw = Draw::new(0, 0);
    let letters = Vec::from_iter(('0'..='z').filter(char::is_ascii_alphanumeric));
    String::from_iter((0..POOL_BYTES + VALUE_BYTES).map(|_| draw.one_of(&letters)))
});

/// Which of its values a key has.
#[derive(Clone, Copy)]
pub enum Version {
    First,
    /// The value that a restore must undo.
    Second,
}

/// Writes these keys at these nodes.
pub fn write(addresses: &[String], numbers: Range<u64>, version: Version) -> anyhow::Result<()> {
    in_pipelines(addresses, numbers, |client, numbers| {
        let mut commands = String::new();
        for number in numbers.clone() {
            let value = value(number, version);
            write!(
                commands,
                "*3\r\n$3\r\nSET\r\n$16\r\nkey:{number:012}\r\n${VALUE_BYTES}\r\n{value}\r\n"
            )?;
        }
        client.ask(&commands, numbers.count()).map(drop)
    })
}

/// Reads and checks random ones of `count` keys for `time`. Returns how many.
pub fn read_at_random(addresses: &[String], count: u64, seed: u64, time: Duration) -> anyhow::Result<u64> {
    let until = Instant::now() + time;
    let reads = AtomicU64::new(0);
    on_connections(addresses, |client, index| {
        let mut draw = Draw::new(seed, (index as u64) << 40);
        while Instant::now() < until {
            client.check(&Vec::from_iter((0..PIPELINE).map(|_| draw.below(count))))?;
            reads.fetch_add(PIPELINE, Relaxed);
        }
        Ok(())
    })?;
    Ok(reads.into_inner())
}

/// Lists all keys with `SCAN`. Returns how many there were.
pub fn scan(address: &str) -> anyhow::Result<u64> {
    let mut client = Client::open(address)?;
    let mut cursor = "0".to_owned();
    let mut listed = 0;
    loop {
        let replies = client.ask(&format!("SCAN {cursor} COUNT 1000\r\n"), 1)?;
        listed += replies.len() as u64 - 1;
        cursor = replies.into_iter().next().flatten().context("SCAN gives a cursor")?;
        if cursor == "0" {
            return Ok(listed);
        }
    }
}

pub fn value(number: u64, version: Version) -> &'static str {
    let start = Draw::new(number, version as u64).below(POOL_BYTES as u64) as usize;
    &POOL[start..start + VALUE_BYTES]
}

/// Shares the numbers out among the connections, a pipeline at a time.
fn in_pipelines(
    addresses: &[String],
    numbers: Range<u64>,
    send: impl Fn(&mut Client, Range<u64>) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<()> {
    let next = AtomicU64::new(numbers.start);
    on_connections(addresses, |client, _| {
        loop {
            let first = next.fetch_add(PIPELINE, Relaxed);
            if first >= numbers.end {
                return Ok(());
            }
            // After a failure the other connections end too.
            send(client, first..numbers.end.min(first + PIPELINE)).inspect_err(|_| next.store(numbers.end, Relaxed))?;
        }
    })
}

fn on_connections(
    addresses: &[String],
    work: impl Fn(&mut Client, usize) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<()> {
    let connect_and_work = |index: usize| work(&mut Client::open(&addresses[index % addresses.len()])?, index);
    std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..CONNECTIONS).map(|index| scope.spawn(move || connect_and_work(index))));
        let mut ends = threads.into_iter().map(|thread| thread.join());
        ends.try_for_each(|end| end.expect("a connection returns its errors"))
    })
}

/// The strings of some replies in order, with those of arrays; `None` is a nil.
type Replies = Vec<Option<String>>;

struct Client(resp::Client);

impl Client {
    fn open(address: &str) -> anyhow::Result<Self> {
        let stream = wire::socket(address, RETRY_TIME_MAX).with_context(|| format!("cannot connect to {address}"))?;
        Ok(Self(resp::Client::over(Box::new(stream))))
    }

    fn check(&mut self, numbers: &[u64]) -> anyhow::Result<()> {
        let mut commands = String::new();
        for number in numbers {
            write!(commands, "*2\r\n$3\r\nGET\r\n$16\r\nkey:{number:012}\r\n")?;
        }
        for (&number, found) in numbers.iter().zip(self.ask(&commands, numbers.len())?) {
            let written = value(number, Version::First);
            ensure!(
                found.as_deref() == Some(written),
                "key:{number:012} has {found:?} instead of {written}"
            );
        }
        Ok(())
    }

    /// Sends `count` commands, and all of them again while any is answered with an error.
    fn ask(&mut self, commands: &str, count: usize) -> anyhow::Result<Replies> {
        // The outer result has an error reply; the inner one a broken connection, after which no try can succeed.
        retry_for(RETRY_TIME_MAX, || {
            let replies = match self.exchange(commands, count) {
                Ok(replies) => replies,
                Err(error) => return Ok(Err(error)),
            };
            let mut strings = Vec::new();
            flatten(replies, &mut strings)?;
            Ok(Ok(strings))
        })?
        .context("the node does not answer")
    }

    fn exchange(&mut self, commands: &str, count: usize) -> std::io::Result<Vec<Reply>> {
        self.0.send_raw(commands.as_bytes())?;
        (0..count).map(|_| self.0.reply()).collect()
    }
}

/// Appends the strings of some replies, and fails at an error reply.
fn flatten(replies: Vec<Reply>, strings: &mut Replies) -> anyhow::Result<()> {
    for reply in replies {
        match reply {
            Reply::Error(refusal) => bail!("the node answers {refusal}"),
            Reply::Nil => strings.push(None),
            Reply::Array(items) => flatten(items, strings)?,
            scalar => strings.push(Some(scalar.text())),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_check_outlasts_a_refusal_and_fails_on_a_key_that_is_missing_or_has_another_value() -> anyhow::Result<()> {
        let bulk = |version| format!("${VALUE_BYTES}\r\n{}\r\n", value(7, version));
        for (replies, is_right) in [
            (format!("-BUSY\r\n{}", bulk(Version::First)), true),
            (bulk(Version::Second), false),
            ("$-1\r\n".to_owned(), false),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0")?;
            let mut client = Client::open(&listener.local_addr()?.to_string())?;
            let (mut server, _) = listener.accept()?;
            server.write_all(replies.as_bytes())?;
            assert_eq!(client.check(&[7]).is_ok(), is_right, "{replies}");
        }
        Ok(())
    }
}
