//! Checks that the service can start with a configuration, before that is written. `torc setup` runs as root and sees
//! all files, but the node has an account without privileges, and its unit hides some folders.

use std::collections::BTreeMap;
use std::os::unix::net::SocketAddr;
use std::path::Path;

use anyhow::{bail, ensure};
use torc_host::config::{Config, HTTP_PORT, PEER_PORT, RESP_PORT, given};
use torc_host::security::files::{Files, PeerTrust};

use super::account::{self, Account};
use super::layout::Layout;
use super::secret_files::SecretFiles;
use super::unit;

/// Linux's default for the lowest port that needs no privilege.
const UNPRIVILEGED_PORT_MIN: u16 = 1_024;

/// Returns what the operator must still provide before the node starts: missing files, and the right to open a port.
///
/// # Errors
/// The node could not use one of its files or folders.
pub(crate) fn check(
    config: &Config,
    secrets: &SecretFiles,
    layout: &Layout,
    account: Option<Account>,
) -> anyhow::Result<Vec<String>> {
    if let Some(socket) = config.admin_socket() {
        ensure!(
            SocketAddr::from_pathname(&socket).is_ok(),
            "{} is too long for the admin socket; choose a path of at most 100 bytes",
            socket.display()
        );
    }
    if unit::is_customised(layout) {
        return Ok(Vec::new());
    }
    for made in [&layout.config(), &config.dir] {
        // Missing folders are made open, and the state directory is given to the account.
        let mut above = made.ancestors().skip(1);
        if let Some(folder) = above.find(|folder| folder.exists() && *folder != layout.state()) {
            check_access(folder, layout, account)?;
        }
    }
    let mut unmet = check_files(config.clone(), secrets, layout, account)?;
    unmet.extend(check_privileges(config, layout));
    Ok(unmet)
}

/// # Errors
/// Two nodes of the machine would listen at one address.
pub(crate) fn check_neighbours<'a>(nodes: impl Iterator<Item = &'a Config>) -> anyhow::Result<()> {
    let mut owners = BTreeMap::new();
    for config in nodes {
        let name = &config.name;
        for port in ports(config) {
            if let Some(other) = owners.insert((&config.host, port), name) {
                bail!("{other} and {name} would both listen on port {port}; choose other --etcd-ports or base ports");
            }
        }
    }
    Ok(())
}

/// Reads the files that the node reads at its start, except those that `torc setup` provides. Returns a sentence for
/// each file that is missing.
fn check_files(
    mut config: Config,
    secrets: &SecretFiles,
    layout: &Layout,
    account: Option<Account>,
) -> anyhow::Result<Vec<String>> {
    let mut missing = Vec::new();
    let files = [
        &mut config.token_file,
        &mut config.password_file,
        &mut config.etcd.client_ca_file,
        &mut config.tls.cert_file,
        &mut config.tls.key_file,
        &mut config.tls.peer_ca_file,
        &mut config.tls.peer_cert_file,
        &mut config.tls.peer_key_file,
    ];
    for file in files.into_iter().filter(|file| given(file).is_some()) {
        // The service runs in the root directory.
        *file = Path::new("/").join(&*file);
        ensure!(
            !unit::is_hidden(layout, file),
            "the unit hides {} from the node; put the file itself into /etc/torc, and name it there in the \
             configuration",
            file.display()
        );
        if secrets.provides(file) {
            file.as_mut_os_string().clear();
        } else if file.exists() {
            check_access(file, layout, account)?;
        } else {
            missing.push(format!("{} is missing", file.display()));
        }
    }
    if missing.is_empty() {
        let errors = Files::read(&config, &PeerTrust::default()).errors;
        ensure!(errors.is_empty(), "{}", errors.join("; "));
    }
    Ok(missing)
}

fn check_access(path: &Path, layout: &Layout, account: Option<Account>) -> anyhow::Result<()> {
    ensure!(
        !layout.is_of_this_machine() || !account::is_barred(path, account),
        "the account {} may not use {}; open it and the folders above it to that account, or choose another place",
        account::NAME,
        path.display()
    );
    Ok(())
}

fn check_privileges(config: &Config, layout: &Layout) -> Option<String> {
    let setting = std::fs::read_to_string(layout.path("/proc/sys/net/ipv4/ip_unprivileged_port_start"));
    let lowest = setting
        .unwrap_or_default()
        .trim()
        .parse()
        .unwrap_or(UNPRIVILEGED_PORT_MIN);
    let port = ports(config).find(|port| *port < lowest)?;
    Some(format!(
        "only root may listen on port {port}; choose ports from {lowest} on"
    ))
}

/// The ports without which a node does not start, and those that the operator has asked for.
fn ports(config: &Config) -> impl Iterator<Item = u16> {
    let needed = [PEER_PORT, HTTP_PORT, RESP_PORT].map(|offset| config.base_port + offset);
    needed.into_iter().chain(config.etcd.ports.iter().map(|etcd| etcd.port))
}
