//! A wrapper around the code that runs DynamoDB's requests in a bucket (its *language*), which keeps a *journal*. A job
//! (one request) that may write adds its call's number and reply, and every job answers with the journal's length. So a
//! checker knows the order and outcome of requests whose answers were lost.
//! ```text
//! job:    number of the call | DynamoDB's job
//! reply:  DynamoDB's reply | the journal's length, or `TAKEN_BACK`
//! entry:  DynamoDB's reply | number of the call
//! ```

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use torc_dynamodb::{DynamoDb, Response};
use torc_txn::codec::put_number;
use torc_txn::names::lasting;
use torc_txn::{Error, Job, JobWriter, Language, LanguageId, Name, Replies, Result, SweepTask, Tx};

/// Stands for the journal's length in the reply of a job that failed, and whose writes were undone.
const TAKEN_BACK: u64 = u64::MAX;

pub(crate) struct Journaling;

impl Language for Journaling {
    const ID: LanguageId = DynamoDb::ID;

    fn check(&self, job: Job) -> Option<Job> {
        DynamoDb.check(unwrapped(&job)?.1).map(|_| job)
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> Result<()> {
        let (number, inner) = unwrapped(job).ok_or(Error::Malformed)?;
        let mut length = tx.get(&length_name()).await.map_or(0, |record| split(&record).1);
        Rc::new(DynamoDb).run(tx.clone(), &inner).await?;
        let mut entry = Vec::new();
        length += u64::from(job.may_write());
        tx.reply(|out, _| {
            entry = [out, &number.to_be_bytes()[..]].concat();
            out.extend(length.to_be_bytes());
            true
        })?;
        if job.may_write() {
            tx.put(entry_name(length), entry.into());
            tx.put(length_name(), length.to_be_bytes().to_vec().into());
        }
        Ok(())
    }

    fn refuse(&self, error: Error, replies: &mut Vec<u8>) {
        DynamoDb.refuse(error, replies);
        replies.extend(TAKEN_BACK.to_be_bytes());
    }

    fn sweep_tasks(self: Rc<Self>) -> Vec<SweepTask> {
        Rc::new(DynamoDb).sweep_tasks()
    }
}

pub(crate) fn wrapped(number: usize, inner: &Job) -> Job {
    let mut writer = JobWriter::new(Journaling::ID);
    if inner.may_write() {
        writer.set_may_write();
    }
    put_number(writer.out(), number as u64);
    writer.out().extend_from_slice(inner.as_bytes());
    writer.finish()
}

fn unwrapped(job: &Job) -> Option<(u64, Job)> {
    let mut body = job.body();
    Some((body.number()?, Job::from_bytes(body.rest())?))
}

/// DynamoDB's response, and the journal's length unless the job was taken back.
pub(crate) fn read_reply(replies: &Replies) -> (Response, Option<usize>) {
    let (replies, length) = split(&replies.0);
    (
        Response::of(&replies),
        (length != TAKEN_BACK).then_some(length as usize),
    )
}

pub(crate) fn length(records: &BTreeMap<Name, Bytes>) -> usize {
    records.get(&length_name()).map_or(0, |record| split(record).1 as usize)
}

/// The writes that have run: the number of each call, and its response.
pub(crate) fn entries(records: &BTreeMap<Name, Bytes>) -> Vec<(usize, Response)> {
    let entry = |position| {
        let (replies, number) = split(&records[&entry_name(position)]);
        (number as usize, Response::of(&replies))
    };
    (1..=length(records) as u64).map(entry).collect()
}

fn split(bytes: &Bytes) -> (Replies, u64) {
    let (front, number) = bytes.split_last_chunk().expect("it ends with a number");
    (Replies(bytes.slice_ref(front)), u64::from_be_bytes(*number))
}

fn length_name() -> Name {
    lasting(b'J', &[])
}

fn entry_name(position: u64) -> Name {
    lasting(b'J', &position.to_be_bytes())
}
