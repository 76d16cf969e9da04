//! A `DeleteRange` of any number of keys: as many jobs as it takes, and one revision.

use bytes::Bytes;
use prost::Message;

use crate::client::call::Call;
use crate::client::checks;
use crate::job::{Access, DeleteStep, Deleted, Kind, Reply};
use crate::protocol::error::{Error, Result};
use crate::protocol::messages::kv::{DeleteRangeRequest, DeleteRangeResponse};

#[derive(Debug)]
pub struct Deleting(DeleteStep);

impl Deleting {
    /// `None` for a request that needs a single [`Call`].
    pub fn new(request: &Bytes) -> Result<Option<Self>> {
        let request = DeleteRangeRequest::decode(request.clone())?;
        checks::key(&request.key)?;
        let is_single_job = request.range_end.is_empty() || request.prev_kv;
        Ok((!is_single_job).then_some(Self(DeleteStep {
            key: request.key,
            range_end: request.range_end,
            revision: 0,
            keys_max: u32::MAX,
        })))
    }

    /// Bounds the keys of a job, which are otherwise bounded by their bytes: a simulated bucket has only a few.
    pub fn set_step_keys(&mut self, keys_max: u32) {
        self.0.keys_max = keys_max;
    }

    pub fn call(&self) -> Call {
        let job = Kind::Delete.job(Access::Write, &[], &self.0.encode_to_vec());
        Call {
            job: job.counting((self.0.revision == 0).into()),
            is_serializable: false,
        }
    }

    /// Returns the response, or `None` if the driver must send the next [call](Self::call).
    pub fn on_reply(&mut self, reply: Result<Reply>) -> Result<Option<Reply>> {
        let deleted: Deleted = match reply.and_then(|reply| reply.decode()) {
            // The leader ends a deletion that has begun, and only this error says that it may take effect.
            Err(_) if self.0.revision > 0 => return Err(Error::TIMED_OUT),
            other => other?,
        };
        self.0.revision = deleted.revision;
        let response = DeleteRangeResponse {
            deleted: deleted.keys,
            ..DeleteRangeResponse::default()
        };
        Ok(deleted.is_whole.then(|| Reply::new(deleted.revision, &response)))
    }
}
