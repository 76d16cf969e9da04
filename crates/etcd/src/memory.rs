//! An etcd bucket in memory, without Raft: for tests and fuzzing.

use bytes::Bytes;
use prost::Message;
use torc_txn::{Ending, Job, Languages, Memory};

use crate::client::{Call, Deleting, Ranging, RangingStep};
use crate::job::{Reply, Summary};
use crate::language::Etcd;
use crate::protocol::error::Result;
use crate::protocol::messages::kv::ResponseHeader;
use crate::protocol::methods::Method;

#[derive(Debug)]
pub struct InMemory(pub Memory);

impl Default for InMemory {
    fn default() -> Self {
        Self(Memory::new(Languages::default().with(Etcd)))
    }
}

impl InMemory {
    /// Runs a job, which does not wait for events.
    pub fn run(&mut self, job: &Job) -> Result<Reply> {
        match self.0.call(job).ending {
            Ending::Answered(replies) | Ending::TimedOut(replies) => Reply::of(&replies),
            other => unreachable!("a new call to an unsplit bucket is answered: {other:?}"),
        }
    }

    /// Answers an encoded request of `Range`, of `DeleteRange`, or of a method that takes one job.
    pub fn answer(&mut self, method: Method, request: &Bytes) -> Result<Reply> {
        if method == Method::DeleteRange
            && let Some(mut deleting) = Deleting::new(request)?
        {
            loop {
                if let Some(reply) = deleting.on_reply(self.run(&deleting.call().job))? {
                    return Ok(reply);
                }
            }
        } else if method != Method::Range {
            return self.run(&Call::of(method, request)?.job);
        }
        let mut ranging = Ranging::new(request)?;
        loop {
            let reply = self.run(&ranging.call().job);
            if let RangingStep::Done { revision, response } = ranging.on_reply(reply)? {
                return Ok(Reply::new(revision, &response));
            }
        }
    }

    /// Like [`Self::answer`], with messages. The response has its header.
    pub fn ask<T: Message + Default>(&mut self, method: Method, request: &impl Message) -> Result<T> {
        let reply = self.answer(method, &request.encode_to_vec().into())?;
        let header = reply.header_field(&ResponseHeader::default());
        Ok(T::decode(&[&header[..], &reply.body].concat()[..])?)
    }

    pub fn summary(&mut self) -> Result<Summary> {
        self.run(&Summary::job())?.decode()
    }
}
