//! Refuses a rolling upgrade from a release that can't serve beside this one, before anything is written.

use anyhow::ensure;
use futures_util::future::join_all;
use torc_core::cluster::handshake::{Hello, PEER_TOO_OLD, Reply, Standing};
use torc_core::metadata;
use torc_core::model::storage::BootState;
use torc_host::config::{Config, peer_address};

use crate::shell::peers::bootstrap::policy;
use crate::shell::peers::handshake::Call;
use crate::shell::security::Security;
use crate::shell::system::random::seed;

/// # Errors
/// This release has not opened the directory yet, and a member answers with a release that is too old for it.
pub async fn check_first_start(config: &Config, security: &Security) -> anyhow::Result<()> {
    // A directory has the newest format only after a start on this release, or a final upgrade to the previous one.
    if torc_store::format_of(&config.dir).is_none_or(|format| format >= torc_store::FORMAT) {
        return Ok(());
    }
    // The opening of the store reports what is wrong with a directory that can't be read.
    let logs = torc_store::read_logs(&config.store_options()).unwrap_or_default();
    let boot = BootState {
        logs,
        ..BootState::default()
    };
    let Some((node, cluster)) = metadata::known(&boot).filter(|(_, cluster)| !cluster.allows_rolling_upgrade()) else {
        return Ok(());
    };
    let hello = Hello {
        standing: Some(Standing {
            cluster: cluster.id(),
            node,
            ring: cluster.epoch(),
        }),
        ..config.hello(seed())
    };
    let others = cluster.living().filter(|(id, _)| *id != node);
    let mut addresses = Vec::from_iter(others.filter_map(|(_, member)| peer_address(member)));
    addresses.extend(config.join.iter().cloned());
    addresses.sort();
    addresses.dedup();
    let policy = policy(config, security);
    let calls = join_all(addresses.iter().map(|address| Call::make(address, &hello, &policy))).await;
    let mut old = Vec::new();
    for (address, called) in addresses.into_iter().zip(calls) {
        match called {
            Ok((Reply::Wait(why), _)) if why == PEER_TOO_OLD => old.push(address),
            Ok((Reply::Noted(its), _)) if its.is_too_old_for(&cluster) => old.push(address),
            _ => {}
        }
    }
    ensure!(
        old.is_empty(),
        "a rolling upgrade starts only from release 0.5.0 with its upgrade final, but this cluster has {} in force, \
         and older releases still run at {}. Nothing was changed. Stop all nodes, and then start them on this \
         release; or start this node on its old release again, and first finish the upgrade to 0.5.0 (`torc cluster \
         upgrade finalize`)",
        cluster.release_in_force(),
        old.join(", ")
    );
    Ok(())
}
