//! Waits until a bucket that has been made read-only is *closed*: all its writes have ended, and no node takes another.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use torc_core::model::bucket::{Api, Bucket, Mode};
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::orders::{Awaited, Closing, DECISION_MS_MAX, NotClosed};
use torc_frontends::http::{Code, Problem};
use torc_txn::{Job, Replies, feed};

use crate::shell::admin::decisions::{DECISION_TIME_MAX, drive};
use crate::shell::state::Shell;

const CHANGED: &str = "another request has opened or dropped it";
const SILENT_GROUP: &str = "one of its groups does not answer; `torc cluster status` names it";
const PROBE_EVERY: Duration = Duration::from_millis(50);

pub(super) async fn close(shell: &Shell, bucket: &Bucket) -> Result<(), Problem> {
    let closed = match bucket.mode {
        _ if !bucket.fence.is_closed() => Err(CHANGED.to_owned()),
        Mode::Consistent => close_groups(shell, bucket).await,
        Mode::Available => await_members(shell, bucket).await,
    };
    closed.map_err(|why| {
        let name = &bucket.name;
        let text = format!(
            "bucket '{name}' was set to be read-only, but some writes may still arrive: {why}. Ask again to wait for \
             them"
        );
        Problem {
            certainty: Certainty::Unknown,
            ..Problem::new(Code::Unavailable, text)
        }
    })
}

async fn close_groups(shell: &Shell, bucket: &Bucket) -> Result<(), String> {
    let replies = call(shell, bucket, feed::Call::Close(bucket.fence).job()).await?;
    feed::Refusal::check(&replies).map_err(|_| SILENT_GROUP)?;
    if bucket.api != Api::Etcd {
        return Ok(());
    }
    let end = Instant::now() + DECISION_TIME_MAX;
    while Instant::now() < end {
        match torc_etcd::Reply::of(&call(shell, bucket, torc_etcd::deletion_probe()).await?) {
            Err(error) if error == torc_etcd::Error::DELETING => sleep(PROBE_EVERY).await,
            Ok(_) | Err(_) => return Ok(()),
        }
    }
    Err("it is still deleting a large range".to_owned())
}

async fn call(shell: &Shell, bucket: &Bucket, job: Job) -> Result<Replies, &'static str> {
    let call = Call {
        bucket: bucket.id,
        job,
        wait_ms: 0,
        options: Options {
            timeout_ms: Some(DECISION_MS_MAX as u32),
            ..Options::default()
        },
    };
    match shell.request(Command::Call(call)).await {
        Some(Outcome::Replies(replies, _)) => Ok(replies),
        _ => Err(SILENT_GROUP),
    }
}

async fn await_members(shell: &Shell, bucket: &Bucket) -> Result<(), String> {
    let awaited = match drive(shell, &mut Closing::new(bucket.id, bucket.fence)).await {
        Ok(()) => return Ok(()),
        Err(NotClosed::Changed) => return Err(CHANGED.to_owned()),
        Err(NotClosed::Awaits(awaited)) => awaited,
    };
    let ring = shell.shared.ring();
    let words = awaited.into_iter().map(|(node, awaited)| {
        let name = ring.cluster().member(node).map_or("a member", |member| &member.name);
        match awaited {
            Awaited::Answer => format!("{name} does not answer"),
            Awaited::Fence => format!("{name} has not heard of the change"),
            Awaited::Writes => format!("{name} is still writing"),
            Awaited::Hints => format!("{name} has hints to deliver"),
        }
    });
    Err(Vec::from_iter(words).join(", "))
}
