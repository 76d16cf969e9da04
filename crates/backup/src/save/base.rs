//! Chooses the backup that a new one builds on: the last good one, as the cluster group knows it. A cluster that was
//! turned back knows an earlier one, whose feed it still continues.

use torc_core::cluster::Cluster;

use crate::archive::Listing;
use crate::error::{Error, Result};
use crate::manifest::{Manifest, sum};
use crate::save::{Plan, folder_of};
use crate::worker::Worker;

/// Differences of up to this size never call for a full backup. The feed between two backups lets a restore stop at
/// any moment, and a full one has none.
const SMALL_BYTES: u64 = 64 << 20;

/// The path of its manifest; `None` for a full backup.
pub(super) async fn choose(worker: &Worker, plan: &Plan, cluster: &Cluster, now_ms: u64) -> Result<Option<String>> {
    let (listing, backups) = (worker.archive.list().await?, cluster.backups());
    let Some((id, _)) = backups.last_good.as_ref().filter(|_| !plan.is_full) else {
        return Ok(None);
    };
    let base = match listing.find(id, Some(&folder_of(cluster))) {
        Ok(found) => worker.archive.manifest(&found.path, false).await,
        Err(error) => Err(error),
    };
    let why = match base {
        _ if backups.needs_full => "a file of the last one is damaged".into(),
        Err(error @ Error::Target(_)) => return Err(error),
        Err(error) => error.to_string(),
        Ok(base) if base.key != worker.archive.keys.id() => "the key is new".into(),
        Ok(base) if base.full_began_ms.abs_diff(now_ms) >= plan.full_every_ms => "one is due".into(),
        Ok(base) => match flaw(&base, &listing) {
            Some(flaw) => flaw,
            None => return Ok(Some(base.path)),
        },
    };
    tracing::info!(why, "the backup is a full one");
    Ok(None)
}

fn flaw(base: &Manifest, listing: &Listing) -> Option<String> {
    let listed_bytes = |name: &str| Some(listing.0.get(&format!("{}/{name}", base.folder()))?.0);
    if let Some(file) = base.files().find(|file| listed_bytes(&file.name) != Some(file.bytes)) {
        return Some(format!("the file {} is missing or cut short", file.name));
    }
    let bytes = |is_full: bool| {
        let own = base.files().filter(|file| file.is_of(base.full_id()) == is_full);
        sum(own.map(|file| file.bytes))
    };
    (bytes(false) > SMALL_BYTES.max(bytes(true) / 2)).then(|| "the differences have passed half its size".into())
}
