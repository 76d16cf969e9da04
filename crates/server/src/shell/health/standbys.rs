//! The task that reads the state of the buckets that are not open: how far a standby is behind, and whether a switch
//! has broken off. The leader of a bucket's first group does that.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use torc_core::base::id::BucketId;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_frontends::findings::table;
use torc_frontends::http::api::StandbyView;
use torc_txn::follow::{self, Decision, Role, Status};

use crate::shell::health::Report;
use crate::shell::state::Shell;
use crate::shell::state::health::NotOpen;

const ASK_EVERY: Duration = Duration::from_secs(1);
/// A node that stops waits for its calls, so they are short.
const TIMEOUT_MS: u32 = 1_000;
const BEHIND_MS_MAX: u64 = 60_000;
const SWITCH_TIME_MAX: Duration = Duration::from_secs(10);

pub(super) async fn watch(shell: Rc<Shell>) {
    while !shell.shared.is_draining() {
        let buckets = shell.engine.borrow().node().buckets_not_open();
        let mut found = BTreeMap::new();
        for bucket in buckets {
            let before = shell.health.borrow().not_open.get(&bucket).cloned();
            let now = status_of(&shell, bucket).await.map(|status| {
                let since = before.as_ref().and_then(|before| before.switching_since);
                NotOpen {
                    switching_since: is_switching(&status).then(|| since.unwrap_or_else(Instant::now)),
                    status,
                }
            });
            found.extend(now.or(before).map(|state| (bucket, state)));
        }
        shell.health.borrow_mut().not_open = found;
        tokio::time::sleep(ASK_EVERY).await;
    }
}

async fn status_of(shell: &Shell, bucket: BucketId) -> Option<Status> {
    let call = Call {
        bucket,
        job: follow::Call::Status.job(),
        wait_ms: 0,
        options: Options {
            timeout_ms: Some(TIMEOUT_MS),
            ..Options::default()
        },
    };
    let Outcome::Replies(replies, _) = shell.request(Command::Call(call)).await? else {
        return None;
    };
    Status::of(&replies).ok()
}

fn is_switching(status: &Status) -> bool {
    let is_pending = status
        .following()
        .and_then(|it| it.switch_if(Decision::Pending))
        .is_some();
    is_pending || status.role == Role::Converting
}

pub fn views(shell: &Shell) -> Vec<StandbyView> {
    let ring = shell.shared.ring();
    let view = |(id, NotOpen { status, .. }): (&BucketId, &NotOpen)| {
        let standby = status.following()?;
        Some(StandbyView {
            bucket: ring.catalog().bucket(*id)?.label(),
            behind_ms: (standby.progress.complete_ms).map(|_| status.wall_ms.saturating_sub(standby.current_ms)),
            silent_ms: status.wall_ms.saturating_sub(standby.heard_ms),
        })
    };
    shell.health.borrow().not_open.iter().filter_map(view).collect()
}

pub(super) fn check(shell: &Shell, report: &mut Report) {
    for StandbyView {
        bucket,
        behind_ms,
        silent_ms,
    } in views(shell)
    {
        let silent = silent_ms / 1_000;
        let cause = match behind_ms {
            Some(behind_ms) if behind_ms > BEHIND_MS_MAX => {
                let behind = behind_ms / 1_000;
                format!("standby '{bucket}' is {behind} s behind its source, and has heard nothing for {silent} s")
            }
            None if silent_ms > BEHIND_MS_MAX => {
                format!("'{bucket}' is incomplete, and has got nothing for {silent} s")
            }
            Some(_) | None => continue,
        };
        report.add(table::STANDBY_BEHIND.found(cause).about("bucket", bucket));
    }
    let ring = shell.shared.ring();
    for (id, state) in &shell.health.borrow().not_open {
        let is_late = state
            .switching_since
            .is_some_and(|since| since.elapsed() > SWITCH_TIME_MAX);
        // A converted bucket keeps its role when it has lost its name.
        if let Some(bucket) = ring
            .catalog()
            .bucket(*id)
            .filter(|bucket| is_late && bucket.has_its_name())
        {
            let cause = format!("the switch or conversion of bucket '{}' has not ended", bucket.name);
            report.add(table::SWITCH_UNFINISHED.found(cause).about("bucket", &*bucket.name));
        }
    }
}
