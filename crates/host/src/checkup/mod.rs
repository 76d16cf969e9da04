//! The checks of a machine for a node's configuration: files, disk, memory, ports, clock and the target of backups.
//! They change nothing that lasts, so a node may run meanwhile. They judge by the rights of the calling thread.
//!
//! Each problem is returned as a *finding*: its kind, from `table`, with its cause and its remedy. `torc doctor` prints
//! them.

pub mod account;
mod directory;
pub mod next_start;

use std::net::TcpListener;
use std::process::{Command, Stdio};

use torc_core::site::clocks::TimeService;
use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;

use crate::archive;
use crate::config::{Config, DYNAMODB_PORT, HTTP_PORT, MEMCACHED_PORT, PEER_PORT, RESP_PORT, memory};
use crate::security::files::{Files, PeerTrust, exposures};
pub use directory::{is_locked, low_space};

/// What can be checked whether or not the node runs. It may block for long.
pub fn machine(config: &Config) -> Vec<Finding> {
    let mut findings = Files::read(config, &PeerTrust::default()).findings();
    findings.extend(exposures(config));
    findings.extend(directory::check(config));
    findings.extend(check_memory(config));
    findings.extend(probe_target(config).map(backup_unusable));
    findings
}

/// What a node that does not run would meet at its start.
pub fn before_start(config: &Config) -> Vec<Finding> {
    let ports = [
        (PEER_PORT, !config.must_be_alone()),
        (HTTP_PORT, true),
        (RESP_PORT, true),
        (DYNAMODB_PORT, config.dynamodb.enabled),
        (MEMCACHED_PORT, !config.memcached.bucket.is_empty()),
    ];
    let addresses = ports
        .iter()
        .filter(|(_, is_wanted)| *is_wanted)
        .map(|(port, _)| config.address(*port))
        .chain(config.etcd.ports.iter().map(|it| config.etcd_address(it)));
    let taken = addresses.filter_map(|address| {
        let error = TcpListener::bind(&address).err()?;
        Some(table::PORT_TAKEN.found(format!("cannot listen on {address}: {error}")))
    });
    taken.chain(directory::check_space(config)).collect()
}

/// Asks systemd whether the clock is synchronized. Without systemd, the clock is the host's matter.
pub fn time_service() -> TimeService {
    let mut ask = Command::new("timedatectl");
    let said = ask
        .args(["show", "--property=NTPSynchronized", "--value"])
        .stdin(Stdio::null())
        .output();
    match said.as_ref().map(|said| said.stdout.trim_ascii()) {
        Ok(b"yes") => TimeService::Synchronized,
        Ok(b"no") => TimeService::Unsynchronized,
        _ => TimeService::Absent,
    }
}

/// A finding if systemd knows that nothing synchronizes the clock.
pub fn check_time_service() -> Option<Finding> {
    let is_adrift = time_service() == TimeService::Unsynchronized;
    is_adrift.then(|| table::CLOCK_UNSYNCHRONIZED.found("timedatectl says that the clock is not synchronized"))
}

pub fn backup_unusable(why: impl AsRef<str>) -> Finding {
    table::BACKUP_UNUSABLE.found(format!("this node can make no backups: {}", why.as_ref()))
}

fn check_memory(config: &Config) -> Option<Finding> {
    let above_machine = || {
        let bytes = memory::machine_bytes().filter(|bytes| config.memory_max.0 > *bytes)?;
        Some(format!(
            "`memory_max` is {}, and the machine has {} MiB",
            config.memory_max,
            bytes >> 20
        ))
    };
    let cause = memory::limit_warning(config).or_else(above_machine)?;
    Some(table::MEMORY_TOO_HIGH.found(cause))
}

/// Why a file can't be written to the target of backups, read back and deleted.
fn probe_target(config: &Config) -> Option<String> {
    let backup = Some(&config.backup).filter(|backup| !backup.to.is_empty())?;
    Some(archive::block_on(archive::probe(backup)).err()?.to_string())
}
