//! Buckets listed in the configuration: creates them, and maintains `DIR/buckets`. That file is the [`BucketHistory`],
//! the names of all buckets that this node has seen, so that a listed bucket that an operator has dropped is not
//! created again. It also has the [`RevisionClock`], so a node without a list maintains the file too.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{BucketHistory, Cluster, Command, NameUse, RevisionClock};
use torc_core::model::bucket::Bucket;
use torc_core::orders::{PROPOSE_EVERY_MS, RepeatedProposal};
use torc_host::files::durable::replace_file;

use crate::shell::admin::decisions::{drive_by_ring, need_majority};
use crate::shell::admin::proposing::revision_stamp;
use crate::shell::state::Shell;

const FILE: &str = "buckets";
/// A copy that release 0.5.0 wrote. After a return to 0.4.0, only it has the fields about revisions.
const COPY: &str = "revisions";

/// The pause before the list is tried again, if there was no majority or the group would refuse all its buckets.
const RECHECK_EVERY: Duration = Duration::from_secs(2);

/// The JSON in the file: the cluster's id, and the fields of [`Remembered`].
#[derive(Serialize, Deserialize)]
struct Stored {
    cluster: u64,
    /// This node has seen the name of every bucket up to this id.
    complete_to: u32,
    names: BTreeSet<String>,
    #[serde(default)]
    revision_lead: u64,
    #[serde(default)]
    revision_highest: u64,
    #[serde(default)]
    is_assumed: bool,
}

/// What the file holds.
#[derive(Clone, PartialEq)]
struct Remembered {
    history: BucketHistory,
    clock: RevisionClock,
    /// The file was once missing, so the history only assumes that no bucket had been dropped until then.
    is_assumed: bool,
}

impl Remembered {
    fn of_joiner(cluster: &Cluster) -> Self {
        Self {
            history: BucketHistory::of_joiner(cluster),
            clock: RevisionClock::default(),
            is_assumed: false,
        }
    }

    /// The history by which a name counts as new, so that its revisions begin at 0. No assumption may decide that.
    fn proven_history(&self) -> BucketHistory {
        let mut history = self.history.clone();
        if self.is_assumed {
            history.complete_to = 0;
        }
        history
    }
}

/// Begins the history of a node that founds or joins a cluster. It must be on disk before the cluster is.
///
/// # Errors
/// If the file can't be written.
pub fn begin_bucket_history(dir: &Path, cluster: &Cluster) -> io::Result<()> {
    let remembered = read(dir, cluster).unwrap_or_else(|_| Remembered::of_joiner(cluster));
    write(dir, cluster.id(), remembered)
}

/// Keeps the history up to date and creates the listed buckets that are new, until the node stops.
pub async fn keep(shell: Rc<Shell>, synchronize_clock: impl AsyncFn(&Shell, &str)) {
    let shared = &shell.shared;
    let mut rings = shared.rings();
    let cluster = Arc::clone(shared.ring().cluster());
    let stored = read(&shared.config.dir, &cluster);
    let mut written = stored.as_ref().ok().cloned();
    let Remembered {
        mut history,
        clock,
        is_assumed,
    } = match stored {
        Ok(remembered) => remembered,
        // The file was deleted, or the directory was written by a release that kept no history. That release never
        // created a listed bucket in a running cluster.
        Err(error) if error.kind() == ErrorKind::NotFound => Remembered {
            history: BucketHistory::from_now(&cluster),
            clock: RevisionClock::default(),
            is_assumed: true,
        },
        Err(_) => Remembered::of_joiner(&cluster),
    };
    shell.engine.borrow_mut().decisions.revision_clock = clock;
    let mut listed = shared.config.listed_buckets();
    let forms = shared.config.listed_forms();
    let mut has_told_refusal = BTreeSet::new();
    loop {
        rings.mark_unchanged();
        let cluster = Arc::clone(shared.ring().cluster());
        let current = catch_up(&shell, &cluster, &mut history, is_assumed);
        if written.as_ref() != Some(&current) {
            written = save(&shell, cluster.id(), current).await;
        }
        listed.retain(|bucket| is_to_create(&bucket.name, &forms, &history, &cluster));
        let mut creation = None;
        if !listed.is_empty() && need_majority(&shell).await.is_ok() {
            // One at a time: each creation makes the other commands stale.
            for bucket in &listed {
                synchronize_clock(&shell, &bucket.name).await;
                match creation_of(&shell, bucket, &cluster).await {
                    Ok(command) => {
                        creation = Some(command);
                        break;
                    }
                    Err(why) if has_told_refusal.insert(Arc::clone(&bucket.name)) => {
                        tracing::warn!(bucket = %bucket.name, why, "a bucket of [[buckets]] can't be created yet");
                    }
                    Err(_) => {}
                }
            }
        }
        let attempt = async {
            // A creation is proposed until the cluster changes. The next pass sees whether the bucket exists.
            drive_by_ring(&shell, RepeatedProposal::new(PROPOSE_EVERY_MS, || creation.clone())).await;
            tokio::time::sleep(RECHECK_EVERY).await;
        };
        // Any change of the cluster makes the command stale, and is due to enter the history.
        tokio::select! {
            biased;
            changed = rings.changed() => if changed.is_err() { return },
            () = attempt, if !listed.is_empty() => {}
        }
    }
}

/// Brings the history and the node's revision clock up to this state of the cluster. Returns what the file should hold.
fn catch_up(shell: &Shell, cluster: &Cluster, history: &mut BucketHistory, is_assumed: bool) -> Remembered {
    let now = shell.shared.agreed_wall(shell.shared.clock.now());
    let decisions = &mut shell.engine.borrow_mut().decisions;
    for (id, name) in decisions.take_created() {
        history.on_bucket(id, &name);
    }
    history.on_cluster(cluster);
    decisions.revision_clock.on_cluster(cluster, now);
    let current = Remembered {
        history: history.clone(),
        clock: decisions.revision_clock,
        is_assumed,
    };
    decisions.bucket_history = current.proven_history();
    current
}

/// Writes the file off the node's thread. Returns what it now holds, if that is known.
async fn save(shell: &Shell, cluster: u64, remembered: Remembered) -> Option<Remembered> {
    let dir = shell.shared.config.dir.clone();
    let content = remembered.clone();
    let result = tokio::task::spawn_blocking(move || write(&dir, cluster, content)).await;
    if let Err(error) = result.map_err(io::Error::other).flatten() {
        tracing::debug!(%error, "cannot record the names of the buckets");
        return None;
    }
    Some(remembered)
}

/// True if the bucket should be created. Otherwise logs why not, unless it already exists in one of `forms`.
fn is_to_create(bucket: &str, forms: &[Bucket], history: &BucketHistory, cluster: &Cluster) -> bool {
    let exists = |form: &Bucket| {
        &*form.name == bucket
            && cluster
                .bucket_named(bucket)
                .is_some_and(|other| is_as_listed(other, form))
    };
    match history.use_of(bucket, cluster) {
        NameUse::Never => return true,
        NameUse::Current if forms.iter().any(exists) => {}
        NameUse::Current => tracing::warn!(
            bucket,
            "the bucket exists with other settings than [[buckets]] lists, and keeps them: `torc bucket set` changes \
             them"
        ),
        NameUse::Dropped => tracing::info!(
            bucket,
            "a bucket of [[buckets]] was dropped, and is not created again: `torc bucket create` does that"
        ),
        NameUse::Unknown => tracing::warn!(
            bucket,
            "this node does not create a bucket of [[buckets]], since it can't tell whether that was dropped: if no \
             other node does and it is wanted, run `torc bucket create`"
        ),
    }
    false
}

/// True if the two differ only in what an entry of the list can't say.
fn is_as_listed(bucket: &Bucket, listed: &Bucket) -> bool {
    let completed = Bucket {
        id: bucket.id,
        restore: bucket.restore,
        ttl_for: bucket.ttl_for,
        history_seconds: bucket.history_seconds,
        script_seconds_max: bucket.script_seconds_max,
        requests_max: bucket.requests_max,
        groups: bucket.groups,
        splitting: bucket.splitting,
        pipeline_order: bucket.pipeline_order,
        fence: bucket.fence,
        standing: bucket.standing,
        ..listed.clone()
    };
    *bucket == completed
}

/// The command that creates the bucket, or why the group would refuse it.
async fn creation_of(shell: &Shell, bucket: &Bucket, cluster: &Arc<Cluster>) -> Result<Command, String> {
    let mut bucket = bucket.clone();
    cluster.let_ttl_cover_all(&mut bucket);
    cluster.let_split(&mut bucket);
    let cluster = Arc::clone(cluster);
    let stamp = revision_stamp(shell);
    stamp(&mut bucket, &cluster);
    let command = tokio::task::spawn_blocking(move || {
        let wanted = Wanted::Copies(bucket.n);
        let command = cluster.to_create(bucket, wanted);
        let trial = Cluster::clone(&cluster).apply(cluster.epoch() + 1, command.clone());
        trial.map(|_| command).map_err(|refusal| refusal.to_string())
    });
    command.await.map_err(|error| error.to_string())?
}

fn read_file(path: &Path, cluster: &Cluster) -> io::Result<Stored> {
    let stored: Stored = serde_json::from_slice(&std::fs::read(path)?)?;
    if stored.cluster != cluster.id() {
        return Err(io::Error::other("it is of another cluster"));
    }
    Ok(stored)
}

fn read(dir: &Path, cluster: &Cluster) -> io::Result<Remembered> {
    let mut stored = read_file(&dir.join(FILE), cluster)?;
    if let Ok(copy) = read_file(&dir.join(COPY), cluster) {
        stored.revision_lead = stored.revision_lead.max(copy.revision_lead);
        stored.revision_highest = stored.revision_highest.max(copy.revision_highest);
        stored.is_assumed |= copy.is_assumed;
    }
    let history = BucketHistory {
        complete_to: stored.complete_to,
        names: stored.names,
    };
    let clock = RevisionClock {
        lead: stored.revision_lead,
        highest: stored.revision_highest,
    };
    Ok(Remembered {
        history,
        clock,
        is_assumed: stored.is_assumed,
    })
}

fn write(dir: &Path, cluster: u64, remembered: Remembered) -> io::Result<()> {
    let Remembered {
        history,
        clock,
        is_assumed,
    } = remembered;
    let stored = Stored {
        cluster,
        complete_to: history.complete_to,
        names: history.names,
        revision_lead: clock.lead,
        revision_highest: clock.highest,
        is_assumed,
    };
    let text = serde_json::to_string(&stored)?;
    replace_file(dir, FILE, &text)
}

#[cfg(test)]
mod tests {
    use torc_core::base::id::BucketId;
    use torc_core::model::bucket::{PipelineOrder, TtlFor};

    use super::*;

    #[test]
    fn settings_that_the_list_cannot_hold_make_no_difference() {
        let listed = Bucket::consistent(BucketId(5), "app");
        let mut bucket = listed.clone();
        bucket.ttl_for = TtlFor::All;
        bucket.pipeline_order = PipelineOrder::Key;
        assert!(is_as_listed(&bucket, &listed));
        bucket.ttl_seconds = Some(60);
        assert!(!is_as_listed(&bucket, &listed));
    }
}
