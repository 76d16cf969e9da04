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
use torc_core::cluster::{BucketHistory, Cluster, NameUse, RevisionClock};
use torc_core::model::bucket::Bucket;
use torc_host::files::durable::replace_file;

use crate::shell::state::Shell;

const FILE: &str = "buckets";
/// The first retry interval: a proposal may get lost. It doubles while the cluster decides nothing.
const RETRY_AFTER_MIN: Duration = Duration::from_millis(250);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(4);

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
#[derive(Clone)]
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
    let mut is_unwritten = stored.is_err();
    let mut remembered = match stored {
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
    shell.engine.borrow_mut().decisions.bucket_history = remembered.proven_history();
    shell.engine.borrow_mut().decisions.revision_clock = remembered.clock;
    let mut listed = shared.config.listed_buckets();
    let mut has_told_refusal = BTreeSet::new();
    let mut retry_after = RETRY_AFTER_MIN;
    loop {
        let cluster = Arc::clone(shared.ring().cluster());
        for (id, name) in shell.engine.borrow_mut().decisions.take_created() {
            is_unwritten |= remembered.history.on_bucket(id, &name);
        }
        is_unwritten |= remembered.history.on_cluster(&cluster);
        let now = shared.agreed_wall(shared.clock.now());
        shell
            .engine
            .borrow_mut()
            .decisions
            .revision_clock
            .on_cluster(&cluster, now);
        let clock = shell.engine.borrow().decisions.revision_clock;
        is_unwritten |= clock != remembered.clock;
        remembered.clock = clock;
        if is_unwritten {
            shell.engine.borrow_mut().decisions.bucket_history = remembered.proven_history();
            let dir = shared.config.dir.clone();
            let id = cluster.id();
            let remembered = remembered.clone();
            let result = tokio::task::spawn_blocking(move || write(&dir, id, remembered)).await;
            match result.map_err(io::Error::other).flatten() {
                Ok(()) => is_unwritten = false,
                Err(error) => tracing::debug!(%error, "cannot note the names of the buckets"),
            }
        }
        listed.retain(|bucket| is_to_create(bucket, &remembered.history, &cluster));
        // One at a time: each creation makes the other proposals stale.
        for bucket in &listed {
            synchronize_clock(&shell, &bucket.name).await;
            match propose(&shell, bucket, &cluster).await {
                Ok(()) => break,
                Err(why) if has_told_refusal.insert(Arc::clone(&bucket.name)) => {
                    tracing::warn!(bucket = %bucket.name, why, "a bucket of [[buckets]] can't be created yet");
                }
                Err(_) => {}
            }
        }
        retry_after = tokio::select! {
            changed = rings.changed() => if changed.is_ok() { RETRY_AFTER_MIN } else { return },
            () = tokio::time::sleep(retry_after), if !listed.is_empty() => RETRY_AFTER_MAX.min(retry_after * 2),
        };
    }
}

/// True if the bucket should be created. Otherwise logs why not, unless it already exists as listed.
fn is_to_create(listed: &Bucket, history: &BucketHistory, cluster: &Cluster) -> bool {
    let bucket = &*listed.name;
    let is_as_listed = |other: &Bucket| {
        let id = other.id;
        let restore = other.restore;
        *other
            == Bucket {
                id,
                restore,
                ..listed.clone()
            }
    };
    match history.use_of(bucket, cluster) {
        NameUse::Never => return true,
        NameUse::Current if cluster.buckets().any(|(other, _)| is_as_listed(other)) => {}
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

/// Proposes to create the bucket, or says why the group would refuse.
async fn propose(shell: &Shell, bucket: &Bucket, cluster: &Arc<Cluster>) -> Result<(), String> {
    let mut bucket = bucket.clone();
    let cluster = Arc::clone(cluster);
    // If the history is only assumed, a dropped bucket may have had this name.
    let names = shell.engine.borrow().decisions.bucket_history.clone();
    let clock = shell.engine.borrow().decisions.revision_clock;
    let now = shell.shared.agreed_wall(shell.shared.clock.now());
    clock.stamp(&mut bucket, &names, &cluster, now);
    let command = tokio::task::spawn_blocking(move || {
        let wanted = Wanted::Copies(bucket.n);
        let command = cluster.to_create(bucket, wanted);
        let trial = Cluster::clone(&cluster).apply(cluster.epoch() + 1, command.clone());
        trial.map(|_| command).map_err(|refusal| refusal.to_string())
    });
    let command = command.await.map_err(|error| error.to_string())??;
    if !shell.shared.is_draining() {
        shell.engine.borrow_mut().propose(command);
    }
    Ok(())
}

fn read(dir: &Path, cluster: &Cluster) -> io::Result<Remembered> {
    let stored: Stored = serde_json::from_slice(&std::fs::read(dir.join(FILE))?)?;
    if stored.cluster != cluster.id() {
        return Err(io::Error::other("it is of another cluster"));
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
    replace_file(dir, FILE, &serde_json::to_string(&stored)?)
}
