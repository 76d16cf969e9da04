//! `--rebuild=salvage`: a single node gives up what it can't read, and tells its operator what that means.

use std::path::Path;

use anyhow::{Context, ensure};
use torc_core::cluster;
use torc_store::Opened;

/// Closes the store and replaces its tables if they are damaged.
pub fn run(dir: &Path, Opened { store, boot }: Opened) -> anyhow::Result<()> {
    drop(store);
    // In a quorum, a copy with holes would answer "not found" for acknowledged writes.
    let has_others = cluster::known(&boot)
        .is_some_and(|(own, cluster)| cluster.members().any(|(id, member)| id != own && !member.is_gone));
    ensure!(
        !has_others,
        "--rebuild=salvage is for a cluster of one node, and this one has more: start without it, and run `torc admin scrub --run`"
    );
    let salvaged = torc_store::salvage(dir, &boot)
        .context("the salvage failed; it needs as much free space as the tables take: make room, and try again")?;
    match salvaged {
        Some((aside, entries_without_name)) => tracing::error!(
            aside = %aside.display(),
            entries_without_name,
            "the readable records were salvaged and the others are lost; the lines above name the lost keys that are known. \
             A hash that lost its head may show deleted fields again, and a consistent bucket may be incomplete or out of date. \
             Check the data, and import your last backup (docs/scrub.md)"
        ),
        None => tracing::warn!("--rebuild=salvage changes nothing: no table of records was found damaged"),
    }
    Ok(())
}
