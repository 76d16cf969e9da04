//! The *language* (the code that runs clients' jobs in a bucket) of runs about split buckets. A transaction is a few
//! steps on lists and leases. Any other job is Redis's.
//!
//! A list has the number and the *revision* (the bucket's write counter) of each call that has appended to it, so
//! whoever reads it sees its whole history. Lists with even numbers lie in their *heads*, a key's main record, and the
//! others in further records under an id that changes now and then. Each append also replaces the list's *token*, a key
//! in its hash slot that is named after its length. A flush deletes all that, and its job writes the lists again.

use std::rc::Rc;

use bytes::Bytes;
use torc_redis::Redis;
use torc_txn::codec::{Reader, put_bytes, put_number};
use torc_txn::{Error, Head, Job, JobWriter, Kind, Language, LanguageId, Replies, Result, Tx, Walk, names};

/// The number of the lease that `RENAME` moves between [`MOVING_LEASE_KEYS`]. Its steps name the first key.
pub(crate) const MOVING_LEASE: u8 = 2;
pub(crate) const MOVING_LEASE_KEYS: [&str; 2] = ["lease2", "moved"];
pub(crate) const LEASE_MS_MAX: u64 = 2_000;
/// In the answer to [`Step::Keys`], a loose key shows as its number plus this.
pub(crate) const LOOSE_FROM: i64 = 1 << 40;
/// The number of a job that is no part of the history.
pub(crate) const NO_CALL: u64 = u32::MAX as u64;
const LOOSE_PREFIX: &str = "loose";

/// One operation of a transaction. A `u8` is the number of a list or a lease. A loose key is one that is written once,
/// and has any slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    /// Answers the list's number, a revision to watch it from, and the calls and revisions in it.
    Read(u8),
    /// Answers as `Read`, with its own entry last.
    Append(u8),
    /// Reads the first list, and appends to it or to the next, depending on its length. So the job can't declare the
    /// key that it writes. The second number is the count of lists.
    Chase(u8, u8),
    /// The job does nothing, and answers nothing, if the list has changed after this revision.
    Unchanged(u8, u64),
    /// Takes a lease for so many milliseconds if it is free. Answers its token, or 0.
    Lease(u8, u64),
    /// Extends a lease, whoever has it. Answers its token, or 0.
    Extend(u8, u64),
    /// Answers the count of keys, all tokens of lists, and all loose keys.
    Keys,
    /// Deletes all keys, and answers nothing. The job must append to every list.
    Flush,
    /// Writes the loose key of this number. Answers its revision.
    Put(u64),
    /// Answers the revision of a loose key, or 0.
    Get(u64),
}

/// A transaction: the number of its call, and its steps.
#[derive(Clone, Debug)]
pub(crate) struct Script {
    pub number: u64,
    pub steps: Vec<Step>,
}

#[derive(Default)]
pub(crate) struct Lists(Rc<Redis>);

pub(crate) fn list_key(list: u8) -> String {
    format!("{{{list}}}")
}

fn lease_key(lease: u8) -> String {
    format!("lease{lease}")
}

pub(crate) fn token_of(list: u8, length: usize) -> i64 {
    i64::from(list) * 1_000_000 + length as i64
}

/// The length of a list.
pub(crate) fn length_in(head: &Head) -> usize {
    Reader::new(&head.body).number().unwrap_or(0) as usize
}

impl Step {
    /// The step's encoding: its kind, the key that it names, and its two numbers.
    fn parts(self) -> (u8, String, u8, u64) {
        match self {
            Self::Read(list) => (0, list_key(list), list, 0),
            Self::Append(list) => (1, list_key(list), list, 0),
            Self::Chase(list, among) => (2, list_key(list), list, among.into()),
            Self::Unchanged(list, revision) => (3, list_key(list), list, revision),
            Self::Lease(lease, ms) => (4, lease_key(lease), lease, ms),
            Self::Extend(lease, ms) => (5, lease_key(lease), lease, ms),
            Self::Keys => (6, list_key(0), 0, 0),
            Self::Flush => (7, list_key(0), 0, 0),
            Self::Put(number) => (8, format!("{LOOSE_PREFIX}{number}"), 0, number),
            Self::Get(number) => (9, format!("{LOOSE_PREFIX}{number}"), 0, number),
        }
    }

    fn read<'a>(reader: &mut Reader<'a>) -> Option<(Self, &'a [u8])> {
        let kind = reader.byte()?;
        let key = reader.slice()?;
        let first = reader.byte()?;
        let second = reader.number()?;
        let all = [
            Self::Read(first),
            Self::Append(first),
            Self::Chase(first, second as u8),
            Self::Unchanged(first, second),
            Self::Lease(first, second),
            Self::Extend(first, second),
            Self::Keys,
            Self::Flush,
            Self::Put(second),
            Self::Get(second),
        ];
        Some((*all.get(usize::from(kind))?, key))
    }
}

impl Script {
    pub(crate) fn may_write(&self) -> bool {
        (self.steps.iter()).any(|step| !matches!(step, Step::Read(_) | Step::Unchanged(..) | Step::Keys | Step::Get(_)))
    }

    pub(crate) fn is_flush(&self) -> bool {
        self.steps[0] == Step::Flush
    }

    pub(crate) fn job(&self) -> Job {
        let mut writer = JobWriter::new(Lists::ID);
        writer.set_transaction();
        if self.may_write() {
            writer.set_may_write();
        }
        put_number(writer.out(), self.number);
        for (kind, key, first, second) in self.steps.iter().map(|step| step.parts()) {
            writer.out().push(kind);
            put_bytes(writer.out(), key.as_bytes());
            writer.out().push(first);
            put_number(writer.out(), second);
        }
        writer.finish()
    }
}

/// The numbers that each step has answered, or the error that has ended the job.
pub(crate) fn answers_in(replies: &Replies) -> std::result::Result<Vec<Vec<i64>>, String> {
    let mut reader = Reader::new(&replies.0);
    if reader.byte() != Some(0) {
        return Err(String::from_utf8_lossy(&replies.0).into());
    }
    let mut numbers = std::iter::from_fn(|| reader.number().map(u64::cast_signed));
    let answer = || {
        numbers
            .next()
            .map(|count| numbers.by_ref().take(count as usize).collect())
    };
    Ok(std::iter::from_fn(answer).collect())
}

fn steps_in(job: &Job) -> (u64, Vec<(Step, &[u8])>) {
    let mut body = job.body();
    let number = body.number().unwrap_or(0);
    (number, std::iter::from_fn(|| Step::read(&mut body)).collect())
}

impl Language for Lists {
    const ID: LanguageId = Redis::ID;

    fn check(&self, job: Job) -> Option<Job> {
        if job.is_transaction() {
            Some(job)
        } else {
            self.0.check(job)
        }
    }

    fn declare<'a>(&self, job: &'a Job, visit: &mut dyn FnMut(&[&'a [u8]]) -> bool) -> Option<Job> {
        if !job.is_transaction() {
            return self.0.declare(job, visit);
        }
        visit(&Vec::from_iter(steps_in(job).1.into_iter().map(|(_, key)| key)));
        None
    }

    fn divide<'a>(&self, job: &'a Job, part_of: &mut dyn FnMut(&[&'a [u8]]) -> Option<usize>) -> Vec<Job> {
        self.0.divide(job, part_of)
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> Result<()> {
        if !job.is_transaction() {
            return self.0.clone().run(tx, job).await;
        }
        let (number, steps) = steps_in(job);
        let answers = tx.operation(run(&tx, number, &steps)).await?;
        tx.reply(|out, _| {
            out.push(0);
            for answer in answers {
                put_number(out, answer.len() as u64);
                answer.into_iter().for_each(|number| put_number(out, number));
            }
            true
        })
    }

    fn refuse(&self, error: Error, replies: &mut Vec<u8>) {
        replies.extend(format!("{error:?}").bytes());
    }
}

/// A list as a step has read it.
struct List {
    number: u8,
    head: Option<Head>,
    /// The call and the revision of each entry, one after the other.
    entries: Vec<u64>,
    id: Option<u64>,
    /// The job has flushed the bucket, so the list's records and its token are gone.
    is_flushed: bool,
}

async fn run(tx: &Tx, number: u64, steps: &[(Step, &[u8])]) -> Result<Vec<Vec<u64>>> {
    let mut answers = Vec::new();
    let mut appended = Vec::new();
    let is_flush = steps.iter().any(|(step, _)| *step == Step::Flush);
    for &(step, key) in steps {
        let mut list = match step {
            Step::Unchanged(_, revision) if tx.is_unchanged(key, revision).await? => {
                answers.push(Vec::new());
                continue;
            }
            Step::Unchanged(..) => return Ok(Vec::new()),
            Step::Flush => {
                answers.push(Vec::new());
                continue;
            }
            Step::Lease(..) | Step::Extend(..) | Step::Keys | Step::Put(_) | Step::Get(_) => {
                answers.push(other(tx, step, key).await?);
                continue;
            }
            Step::Read(list) | Step::Append(list) => List::read(tx, list).await?,
            Step::Chase(list, among) => {
                let length = List::read(tx, list).await?.entries.len() / 2;
                List::read(tx, (list + (length % 2) as u8) % among).await?
            }
        };
        let head = [list.number.into(), tx.revision_for(list_key(list.number).as_bytes())];
        answers.push([&head, &list.entries[..]].concat());
        if !matches!(step, Step::Read(_)) {
            if list.number % 2 == 1 && (is_flush || list.entries.len() % 10 == 0) {
                list.id = Some(tx.new_id(list_key(list.number).as_bytes()));
            }
            list.is_flushed = is_flush;
            appended.push((answers.len() - 1, list));
        }
    }
    if is_flush {
        tx.flush()?;
    }
    // Ids take revisions, so only now is the job's last one known.
    for (position, list) in appended {
        tx.revision();
        answers[position].extend([number, tx.last_revision()]);
        list.append(tx, number).await?;
    }
    Ok(answers)
}

impl List {
    async fn read(tx: &Tx, number: u8) -> Result<Self> {
        let head = tx.head(list_key(number).as_bytes()).await?;
        let id = head.as_ref().and_then(|head| head.id);
        let length = head.as_ref().map_or(0, length_in);
        let mut bytes = head.as_ref().map(|head| head.body.to_vec()).unwrap_or_default();
        if let Some(id) = id {
            let mut records = Walk::under(tx.name(id, &[]), 16);
            while let Some((_, record)) = records.next(tx).await {
                bytes.extend(record);
            }
        }
        let mut bytes = &bytes[..];
        let entries = Vec::from_iter(std::iter::from_fn(|| torc_txn::codec::take_number(&mut bytes)).skip(1));
        (entries.len() == 2 * length).then_some(()).ok_or(Error::Damaged)?;
        Ok(Self {
            number,
            head,
            entries,
            id,
            is_flushed: false,
        })
    }

    async fn append(mut self, tx: &Tx, call: u64) -> Result<()> {
        let key = list_key(self.number);
        let length = self.entries.len() / 2;
        self.entries.extend([call, tx.last_revision()]);
        let encoded = |numbers: &[u64]| {
            let mut out = Vec::new();
            numbers.iter().for_each(|number| put_number(&mut out, *number));
            Bytes::from(out)
        };
        let mut head = tx.new_head(Kind::List, encoded(&[length as u64 + 1]));
        head.id = self.id;
        if let Some(id) = self.id {
            let is_new = self.head.as_ref().and_then(|old| old.id) != Some(id);
            for (position, entry) in (0_u32..)
                .zip(self.entries.chunks(2))
                .skip(if is_new { 0 } else { length })
            {
                tx.put(tx.name(id, &[&position.to_be_bytes()]), encoded(entry));
            }
        } else {
            head.body = [head.body, encoded(&self.entries)].concat().into();
        }
        tx.put_head(key.as_bytes(), &head).await?;
        let token = |length| format!("{key}{}", token_of(self.number, length));
        let had_token = tx.remove(token(length).as_bytes()).await?;
        (had_token == (length > 0 && !self.is_flushed))
            .then_some(())
            .ok_or(Error::Damaged)?;
        (tx.put_head(token(length + 1).as_bytes(), &tx.new_head(Kind::String, Bytes::new()))).await
    }
}

/// Runs a step that is not about a list. A lease keeps its token in a record under an id.
async fn other(tx: &Tx, step: Step, mut key: &[u8]) -> Result<Vec<u64>> {
    let [first, second] = MOVING_LEASE_KEYS.map(str::as_bytes);
    if key == first && tx.head(second).await?.is_some() {
        key = second;
    }
    let token = match (step, tx.head(key).await?) {
        (Step::Lease(_, ms), None) => {
            // With an empty body, `RENAME` would look for a collection's body under the id.
            let id = tx.new_id(key);
            let mut head = tx.new_head(Kind::Set, Bytes::from_static(b"-"));
            head.id = Some(id);
            head.expiry = Some(tx.expiry_in(ms));
            tx.put(tx.name(id, &[]), tx.revision().to_be_bytes().to_vec().into());
            tx.put_head(key, &head).await?;
            tx.revision()
        }
        (Step::Extend(_, ms), Some(mut head)) => {
            let token = tx.get(&tx.name(head.id.ok_or(Error::Damaged)?, &[])).await;
            head.expiry = [head.expiry, Some(tx.expiry_in(ms))]
                .into_iter()
                .flatten()
                .max_by_key(|it| it.at_ms);
            tx.put_head(key, &head).await?;
            u64::from_be_bytes(*token.as_deref().and_then(<[u8]>::first_chunk).ok_or(Error::Damaged)?)
        }
        (Step::Put(_), _) => {
            tx.put_head(key, &tx.new_head(Kind::String, Bytes::new())).await?;
            tx.revision()
        }
        (Step::Get(_), Some(head)) => head.revision,
        (Step::Keys, _) => return keys(tx).await,
        _ => 0,
    };
    Ok(vec![token])
}

async fn keys(tx: &Tx) -> Result<Vec<u64>> {
    let mut answer = vec![tx.key_count()?];
    let (start, end) = tx.heads_from(0);
    let mut heads = Walk::new(start, end, 16);
    while let Some((name, _)) = heads.next(tx).await {
        let key = names::split_head(&name).ok_or(Error::Damaged)?.1;
        let key = String::from_utf8_lossy(&key);
        let token = key.split_once('}').and_then(|(_, token)| token.parse::<u64>().ok());
        let loose = key
            .strip_prefix(LOOSE_PREFIX)
            .and_then(|number| number.parse::<u64>().ok());
        answer.extend(token.or(loose.map(|number| LOOSE_FROM as u64 + number)));
    }
    Ok(answer)
}
