//! Salvage (`--rebuild=salvage`): a single node discards the data that it can't read, and tells the operator the
//! consequences.

use std::path::Path;

use anyhow::{Context, ensure};
use torc_core::metadata;
use torc_store::Opened;

/// Closes the store and replaces its tables if they are damaged.
pub fn run(dir: &Path, Opened { store, boot }: Opened) -> anyhow::Result<()> {
    drop(store);
    // A salvaged replica lacks records. Beside other replicas it would count in quorums, and answer "not found" for
    // acknowledged writes.
    let has_others = metadata::known(&boot).is_some_and(|(own, cluster)| cluster.living().any(|(id, _)| id != own));
    ensure!(
        !has_others,
        "--rebuild=salvage is for a cluster of one node, and this one has more: start without it, and run `torc admin \
         scrub --run`"
    );
    let salvaged = torc_store::salvage(dir, &boot).context(
        "the salvage failed. If space is short, free as much as the tables take. If the disk can't read a \
            file, copy the directory to a sound disk with zeros for the bad sectors (docs/operations/recovery.md). \
            Then try again",
    )?;
    match salvaged {
        Some((aside, entries_without_name)) => tracing::error!(
            aside = %aside.display(),
            entries_without_name,
            "the readable records were salvaged and the others are lost: check the data, and import your last backup"
        ),
        None => tracing::warn!(
            "--rebuild=salvage changes nothing: no table of records was found damaged (for bad sectors see \
             docs/operations/recovery.md)"
        ),
    }
    Ok(())
}
