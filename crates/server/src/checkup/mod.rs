//! The checks of a machine for a node's configuration: files, disk, memory, ports, clock and the target of backups.
//! They change nothing that lasts, so a node may run meanwhile. They judge by the rights of the calling thread.

pub mod account;
mod directory;

use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::Duration;

use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;

pub use directory::low_space;

use crate::archive;
use crate::config::{ByteSize, Config, DYNAMODB_PORT, HTTP_PORT, MEMCACHED_PORT, PEER_PORT, RESP_PORT, memory};
use crate::shell::{Files, PeerTrust, exposures};

/// For all steps of the probe together.
const PROBE_TIME_MAX: Duration = Duration::from_secs(40);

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
        .map(|(port, _)| config.address(*port));
    let taken = addresses.filter_map(|address| {
        let error = TcpListener::bind(&address).err()?;
        Some(table::PORT_TAKEN.found(format!("cannot listen on {address}: {error}")))
    });
    taken.chain(directory::check_space(config)).collect()
}

/// A finding if systemd knows that nothing synchronizes the clock. Without systemd, the clock is the host's matter.
pub fn check_time_service() -> Option<Finding> {
    let mut ask = Command::new("timedatectl");
    let said = ask
        .args(["show", "--property=NTPSynchronized", "--value"])
        .stdin(Stdio::null())
        .output();
    let is_adrift = said.ok()?.stdout.trim_ascii() == b"no";
    is_adrift.then(|| table::CLOCK_UNSYNCHRONIZED.found("timedatectl says that the clock is not synchronized"))
}

pub fn backup_unusable(why: impl AsRef<str>) -> Finding {
    table::BACKUP_UNUSABLE.found(format!("this node can make no backups: {}", why.as_ref()))
}

fn check_memory(config: &Config) -> Option<Finding> {
    let limit = memory::cgroup_limit_bytes().or_else(memory::machine_bytes)?;
    let (wanted, whole_mib) = (config.memory_max, ByteSize(limit >> 20 << 20));
    let cause = format!("`memory_max` is {wanted}, and the machine or its cgroup has {whole_mib}");
    (wanted.0 > limit).then(|| table::MEMORY_TOO_HIGH.found(cause))
}

/// Why a file can't be written to the target of backups, read back and deleted.
fn probe_target(config: &Config) -> Option<String> {
    let backup = Some(&config.backup).filter(|backup| !backup.to.is_empty())?;
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return Some(error.to_string()),
    };
    let probed = runtime.block_on(async { tokio::time::timeout(PROBE_TIME_MAX, archive::probe(backup)).await });
    // A folder may hang.
    runtime.shutdown_background();
    match probed {
        Ok(probed) => probed.err().map(|error| error.to_string()),
        Err(_) => Some(format!("{} gives no answer", backup.to)),
    }
}
