//! Replaces an empty bucket with one that begins above the source's revision.
//!
//! Rescues, restores and later buckets of the name count on from a bucket's base revision, which is fixed at its
//! creation. They would repeat the revisions of a copy that began far above it.

use http::Method;
use serde_json::Value;
use torc_etcd::limits::LOADED_REVISION_MAX;
use torc_etcd::protocol::messages::lease::LeaseGrantRequest;
use torc_etcd::protocol::messages::load::LoadRequest;

use super::{Copy, put_part};
use crate::client::paths::bucket_path;
use crate::failure::{Failure, Intent};
use crate::session::Session;

impl Copy<'_> {
    /// Drops the bucket and creates it with the same settings, unless it has been written to. A trial only checks.
    pub(super) fn rebase(&mut self) -> Result<(), Failure> {
        let path = bucket_path(self.bucket);
        let settings = self.session.json_of(&path)?;
        let revision = self.part.revision;
        let rebased = format!("{path}?from={revision}");
        // While the bucket exists, this only checks the revision and the user's grants.
        self.create_if_missing(&rebased, &settings).map_err(|why| {
            why.reworded(|why| format!("a source at revision {revision} needs a bucket that begins above it: {why}"))
        })?;
        self.fence()?;
        if self.is_trial {
            return Ok(());
        }
        // A drop that fails may have been applied, so the creation follows in either case.
        let dropped = self
            .session
            .send(Intent::Change, Method::DELETE, &path, &[], &Value::Null);
        if let Err(why) = self.create_if_missing(&rebased, &settings) {
            // A node may have stopped since the check. A plain creation needs only a majority.
            let advice = match self.create_if_missing(&path, &settings) {
                Ok(()) => "the bucket is still empty; load again".to_owned(),
                Err(_) => {
                    format!("if the empty bucket is gone, create it and load again; its settings were {settings}")
                }
            };
            return Err(why.with_advice(&advice));
        }
        dropped.map_err(|why| why.with_advice("the bucket may refuse clients until you load again"))?;
        Ok(())
    }

    /// Begins a copy that never ends. Only a bucket without writes takes it, and then refuses clients and loads of
    /// other revisions, so the drop loses no key. A trial sends an empty part, which begins nothing.
    fn fence(&mut self) -> Result<(), Failure> {
        let lease = LeaseGrantRequest { ttl: 60, id: 1 };
        let part = LoadRequest {
            revision: LOADED_REVISION_MAX,
            leases: Vec::from_iter((!self.is_trial).then_some(lease)),
            ..LoadRequest::default()
        };
        put_part(&part, self.bucket, self.session)
    }

    fn create_if_missing(&mut self, target: &str, settings: &Value) -> Result<(), Failure> {
        let headers = [("if-none-match", "*")];
        let create = |session: &mut Session| session.send(Intent::Change, Method::PUT, target, &headers, settings);
        match self.session.with_retries(create) {
            Err(why) if why.error["error"] == "precondition_failed" => Ok(()),
            created => created.map(drop),
        }
    }
}
