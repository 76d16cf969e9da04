//! Takes the steps of a [follower](torc_txn::follow): it runs their calls, and has the cluster group create and publish
//! copies.

use bytes::Bytes;
use torc_core::base::features::RELEASE_0_6;
use torc_core::base::id::BucketId;
use torc_core::cluster::{Cluster, Command, Flaw, LivenessView, Refusal};
use torc_core::model::bucket::Bucket;
use torc_core::model::command::{self, Call, Options};
use torc_core::model::outcome::Outcome;
use torc_frontends::http::{Code, HttpReply, Problem};
use torc_txn::Job;
use torc_txn::follow::Step;

use crate::shell::admin::closing;
use crate::shell::admin::proposing::{change, revision_stamp};
use crate::shell::state::Shell;

/// A job may run for four seconds, after it has waited for a leader.
const CALL_MS: u32 = 10_000;

pub(super) async fn take(shell: &Shell, name: String, step: Step) -> Result<HttpReply, Problem> {
    let ring = shell.shared.ring();
    if !ring.cluster().has_feature(RELEASE_0_6) {
        let flaw = Flaw::NeedsRelease("following or converting a bucket");
        return Err(Problem::bad_request(flaw.to_string()));
    }
    let answer = match step {
        Step::Call { cluster, bucket, job } => {
            let bucket = ring.catalog().bucket(BucketId(bucket));
            let is_meant = |bucket: &&Bucket| *bucket.name == *name && cluster == ring.cluster().id();
            let bucket = bucket.map(|bucket| &**bucket).filter(is_meant);
            call(shell, bucket.ok_or_else(|| Problem::no_such_bucket(&name))?, job).await?
        }
        step => {
            if step == Step::EndConversion {
                confirm_conversion(shell, &name).await?;
            }
            decide(shell, name.clone(), step).await?;
            shell.shared.ring().cluster().find(&name).encode()
        }
    };
    Ok(HttpReply::text("application/octet-stream", answer))
}

/// Waits until no node reads the available bucket that this name's bucket has replaced, if any may.
pub(super) async fn confirm_conversion(shell: &Shell, name: &str) -> Result<(), Problem> {
    decide(shell, name.to_owned(), Step::Find).await?;
    match shell.shared.ring().cluster().unconfirmed_conversion(name) {
        Some(retired) => closing::close(shell, retired).await,
        None => Ok(()),
    }
}

async fn call(shell: &Shell, bucket: &Bucket, job: Bytes) -> Result<Bytes, Problem> {
    if !bucket.has_consistent_keys() {
        let text = format!("bucket '{}' is of another kind: {}", bucket.name, Flaw::NoCopy);
        return Err(Problem::new(Code::WrongMode, text));
    }
    let job = Job::from_bytes(job).filter(torc_txn::follow::is_job_of_follower);
    let call = Call {
        bucket: bucket.id,
        job: job.ok_or_else(|| Problem::bad_request("the step has no job of a follower"))?,
        wait_ms: 0,
        options: Options {
            timeout_ms: Some(CALL_MS),
            ..Options::default()
        },
    };
    match shell.request(command::Command::Call(call)).await {
        Some(Outcome::Replies(replies, _)) => Ok(replies.0),
        Some(Outcome::Failed(failure)) => Err(failure.into()),
        _ => Err(Problem::new(Code::Unavailable, "the node is stopping")),
    }
}

async fn decide(shell: &Shell, name: String, step: Step) -> Result<(), Problem> {
    let stamp = revision_stamp(shell);
    let make = move |cluster: &Cluster, _: &LivenessView| {
        let mut command = match cluster.to_take(&name, &step) {
            // The answer must not be that of a node which has missed a decision.
            Ok(command) => command.unwrap_or(Command::confirming(cluster.epoch())),
            Err(Refusal::Unknown) => {
                let text = format!("bucket '{name}' or its copy was opened, dropped or replaced meanwhile");
                return Err(Problem::change_refused(text));
            }
            Err(refusal) => return Err(refusal.into()),
        };
        if let Command::Create { bucket, .. } = &mut command {
            stamp(bucket, cluster);
        }
        Ok((command, ()))
    };
    change(shell, make).await.map(drop)
}
