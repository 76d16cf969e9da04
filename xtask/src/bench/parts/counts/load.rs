//! The load of each case: what a server holds beforehand, and the requests that are counted. Both are the same in
//! every run.

use anyhow::{bail, ensure};
use torc_testkit::http::Http;
use torc_testkit::resp::{self, Reply};
use torc_testkit::wire;

use super::callgrind::WAIT_TIME_MAX;
use super::items::{self, Series};
use crate::base::draw::Draw;
use crate::bench::context::KEYS;
use crate::bench::entrants::Mode;
use crate::bench::options::Case;

const VALUE_BYTES: usize = 100;
/// Values are cut from a text of this length.
const TEXT_BYTES: usize = 64 * 1_024;
const SCORES: u64 = 100_000;
/// The keys that one batch of a fill writes. A batch has to fit into the socket of a stopped server.
const FILL_KEYS: usize = 250;
const FILL_ITEMS: usize = 10;

/// What a server is filled with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Data {
    Strings,
    Counters,
    OneHash,
    ManyHashes,
    OneSortedSet,
    /// These three are in a merging bucket.
    MergingCounters,
    OneSet,
    ManySets,
    /// The items of a table.
    Items,
}

/// Cases with the same setup share their servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Setup {
    pub nodes: u16,
    pub mode: Mode,
    pub data: Data,
}

impl Setup {
    pub fn of(case: Case) -> Self {
        let (nodes, mode, data) = match case {
            Case::Get | Case::Set => (1, Mode::Available, Data::Strings),
            Case::Hset => (1, Mode::Available, Data::OneHash),
            Case::HsetMany => (1, Mode::Available, Data::ManyHashes),
            Case::MergeIncr => (1, Mode::Available, Data::MergingCounters),
            Case::MergeSadd => (1, Mode::Available, Data::OneSet),
            Case::MergeSaddMany => (1, Mode::Available, Data::ManySets),
            Case::StrongGet | Case::StrongSet => (1, Mode::Consistent, Data::Strings),
            Case::StrongIncr => (1, Mode::Consistent, Data::Counters),
            Case::StrongHset => (1, Mode::Consistent, Data::OneHash),
            Case::StrongZadd => (1, Mode::Consistent, Data::OneSortedSet),
            Case::Getitem | Case::Putitem => (1, Mode::Consistent, Data::Items),
            Case::ThreeGet | Case::ThreeSet => (3, Mode::Available, Data::Strings),
            Case::ThreeExpire | Case::ThreeHgetall | Case::ThreeHset => (3, Mode::Available, Data::ManyHashes),
            Case::ThreeMergeIncr => (3, Mode::Available, Data::MergingCounters),
            Case::SixGet | Case::SixSet => (6, Mode::Available, Data::Strings),
            Case::SixHset => (6, Mode::Available, Data::ManyHashes),
            Case::ThreeStrongSet => (3, Mode::Consistent, Data::Strings),
        };
        Self { nodes, mode, data }
    }
}

impl Data {
    /// The keys, elements or items, before `--scale`.
    pub fn keys(self) -> u64 {
        match self {
            Self::Items => items::COUNT,
            _ if self.is_filled_key_by_key() => KEYS / 10,
            _ => KEYS,
        }
    }

    pub fn is_merging(self) -> bool {
        matches!(self, Self::MergingCounters | Self::OneSet | Self::ManySets)
    }

    /// Each key takes a command of its own to fill.
    fn is_filled_key_by_key(self) -> bool {
        matches!(self, Self::ManyHashes | Self::MergingCounters | Self::ManySets)
    }

    /// The requests that a connection sends at once. DynamoDB's clients don't pipeline.
    pub fn pipeline(self) -> usize {
        if self == Self::Items { 1 } else { 16 }
    }

    /// The rounds that are counted: fewer where an operation takes long, more where a round has few.
    pub fn rounds(self) -> usize {
        match self {
            Self::Strings | Self::Counters => 10,
            Self::OneHash | Self::ManyHashes | Self::OneSortedSet => 5,
            Self::MergingCounters | Self::OneSet | Self::ManySets => 5,
            Self::Items => 20,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Resp { database: u8 },
    Dynamodb,
}

/// Requests that are sent together.
#[derive(Default)]
pub struct RequestBatch {
    bytes: Vec<u8>,
    requests: usize,
    /// Each reply has to bring a value.
    only_reads: bool,
}

/// The source of one server's requests.
pub struct Load {
    data: Data,
    keys: u64,
    protocol: Protocol,
    draw: Draw,
    text: String,
    item_reads: Series,
}

impl Load {
    /// Loads with different `stream`s draw different keys.
    pub fn new(data: Data, keys: u64, protocol: Protocol, stream: u64) -> Self {
        let mut draw = Draw::new(1, stream);
        let text = String::from_iter((0..TEXT_BYTES).map(|_| char::from(b'a' + draw.below(26) as u8)));
        Self {
            data,
            keys,
            protocol,
            draw,
            text,
            item_reads: Series::new(),
        }
    }

    /// Batches that write each key once, in a random order.
    pub fn fill(mut self) -> Vec<RequestBatch> {
        let mut numbers = Vec::from_iter(0..self.keys);
        for at in 1..numbers.len() {
            numbers.swap(at, self.draw.below(at as u64 + 1) as usize);
        }
        let is_table = self.protocol == Protocol::Dynamodb;
        let mut batches = Vec::new();
        for numbers in numbers.chunks(if is_table { FILL_ITEMS } else { FILL_KEYS }) {
            let mut batch = RequestBatch::default();
            if is_table || self.data.is_filled_key_by_key() {
                numbers.iter().for_each(|&number| self.write(number, &mut batch));
            } else {
                self.write_many(numbers, &mut batch);
            }
            batches.push(batch);
        }
        batches
    }

    /// Batches that read each hash whole, so that the cache knows all its fields.
    pub fn warming(&self) -> Vec<RequestBatch> {
        let numbers = Vec::from_iter(0..self.keys);
        let batch_of = |numbers: &[u64]| {
            let mut batch = RequestBatch::default();
            numbers
                .iter()
                .for_each(|&number| batch.add_command(&["HGETALL", &self.name(number)]));
            batch
        };
        numbers.chunks(FILL_KEYS).map(batch_of).collect()
    }

    /// What one connection sends in a round.
    pub fn pipeline(&mut self, case: Case) -> RequestBatch {
        let mut batch = RequestBatch {
            only_reads: !case.writes(),
            ..RequestBatch::default()
        };
        for _ in 0..self.data.pipeline() {
            let number = self.draw.below(self.keys);
            if case == Case::ThreeExpire {
                batch.add_command(&["EXPIRE", &self.name(number), "86400"]);
            } else if case == Case::ThreeHgetall {
                batch.add_command(&["HGETALL", &self.name(number)]);
            } else if case.writes() {
                self.write(number, &mut batch);
            } else if self.protocol == Protocol::Dynamodb {
                batch.add(&self.item_reads.get_item(number));
            } else {
                batch.add_command(&["GET", &self.name(number)]);
            }
        }
        batch
    }

    fn write(&mut self, number: u64, batch: &mut RequestBatch) {
        let name = self.name(number);
        match self.data {
            Data::Items => {
                // Each write has another text, because Torc does not write an item that is unchanged.
                batch.add(&Series::new().put_item(number, &self.value()));
            }
            Data::Strings => batch.add_command(&["SET", &name, &self.value()]),
            Data::Counters | Data::MergingCounters => batch.add_command(&["INCR", &name]),
            Data::ManySets => batch.add_command(&["SADD", &name, "m"]),
            Data::ManyHashes => batch.add_command(&["HSET", &name, "f", &self.value()]),
            Data::OneHash | Data::OneSortedSet | Data::OneSet => self.write_many(&[number], batch),
        }
    }

    /// One command that writes all of these.
    fn write_many(&mut self, numbers: &[u64], batch: &mut RequestBatch) {
        let start: &[&str] = match self.data {
            Data::OneHash => &["HSET", "myhash"],
            Data::OneSortedSet => &["ZADD", "myzset"],
            Data::OneSet => &["SADD", "myset"],
            _ => &["MSET"],
        };
        let mut words = Vec::from_iter(start.iter().map(|&word| word.to_owned()));
        for &number in numbers {
            words.extend(match self.data {
                Data::OneSortedSet => vec![self.draw.below(SCORES).to_string(), self.name(number)],
                Data::OneSet => vec![self.name(number)],
                Data::Counters => vec![self.name(number), "1".to_owned()],
                _ => vec![self.name(number), self.value()],
            });
        }
        batch.add_command(&words);
    }

    fn name(&self, number: u64) -> String {
        let prefix = match self.data {
            Data::Strings => "key",
            Data::Counters | Data::MergingCounters => "counter",
            Data::OneHash | Data::OneSortedSet | Data::OneSet => "element",
            Data::ManySets => "set",
            Data::ManyHashes => "hash",
            Data::Items => "item",
        };
        format!("{prefix}:{number:012}")
    }

    fn value(&mut self) -> String {
        let start = self.draw.below((TEXT_BYTES - VALUE_BYTES) as u64) as usize;
        self.text[start..start + VALUE_BYTES].to_owned()
    }
}

impl RequestBatch {
    fn add(&mut self, request: &str) {
        self.bytes.extend_from_slice(request.as_bytes());
        self.requests += 1;
    }

    fn add_command(&mut self, words: &[impl AsRef<[u8]>]) {
        resp::encode(words, &mut self.bytes);
        self.requests += 1;
    }
}

/// A connection that sends a batch first, and reads its replies later.
pub enum Caller {
    Resp(resp::Client),
    Dynamodb(Http),
}

impl Caller {
    pub fn connect(address: &str, protocol: Protocol) -> anyhow::Result<Self> {
        let wire = Box::new(wire::socket(address, WAIT_TIME_MAX)?);
        let Protocol::Resp { database } = protocol else {
            return Ok(Self::Dynamodb(Http::over(wire)));
        };
        let mut client = resp::Client::over(wire);
        let reply = client.ask(&["SELECT", &database.to_string()])?;
        ensure!(reply == Reply::ok(), "SELECT was answered with `{}`", reply.text());
        Ok(Self::Resp(client))
    }

    pub fn send(&mut self, batch: &RequestBatch) -> anyhow::Result<()> {
        match self {
            Self::Resp(client) => Ok(client.send_raw(&batch.bytes)?),
            Self::Dynamodb(http) => Ok(http.write(&batch.bytes)?),
        }
    }

    /// Fails at a refusal or a missing key, which would be counted as a cheap operation.
    pub fn receive(&mut self, batch: &RequestBatch) -> anyhow::Result<()> {
        for _ in 0..batch.requests {
            match self {
                Self::Resp(client) => {
                    if let reply @ (Reply::Error(_) | Reply::Nil) = client.reply()? {
                        bail!("a command was answered with `{}`", reply.text());
                    }
                }
                Self::Dynamodb(http) => {
                    let answer = http.answer(false)?;
                    let is_right = answer.status == 200 && (!batch.only_reads || answer.body.len() > VALUE_BYTES);
                    ensure!(is_right, "a request was answered with `{}`", answer.text());
                }
            }
        }
        Ok(())
    }
}
