//! Remembered peers: `DIR/peers` lists the peer addresses of some other members, one per line. It is outside the store,
//! so a node whose store is set aside finds its cluster again and never founds a second one.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::rc::Rc;

use torc_host::config::{Config, PEER_PORT, PEERS_FILE, peer_address};
use torc_host::files::durable::replace_file;

use crate::shell::state::Shell;

/// The most addresses that are remembered. All are called at once, and one member that answers is enough.
const ADDRESSES_MAX: usize = 16;

/// The remembered addresses; empty if the file is missing.
///
/// # Errors
/// The file can't be read.
pub fn read(dir: &Path) -> io::Result<Vec<String>> {
    match std::fs::read(dir.join(PEERS_FILE)) {
        Ok(bytes) => {
            let text = String::from_utf8_lossy(&bytes);
            Ok(text.lines().take(ADDRESSES_MAX).map(str::to_owned).collect())
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// True if there is another node to ask, as far as that is known without the store.
pub fn knows_others(config: &Config) -> bool {
    let is_remembered = read(&config.dir).is_ok_and(|peers| !peers.is_empty());
    is_remembered || config.join.iter().any(|address| *address != config.address(PEER_PORT))
}

/// Keeps the file up to date, for ever.
pub async fn keep(shell: Rc<Shell>) {
    let shared = &shell.shared;
    let mut rings = shared.rings();
    // An empty file is written too: it tells `torc serve --check` that this node is alone.
    let mut written = read(&shared.config.dir).ok().filter(|peers| !peers.is_empty());
    loop {
        let ring = shared.ring();
        let others = ring.cluster().living().filter(|(id, _)| *id != shared.id);
        let addresses: Vec<String> = others
            .filter_map(|(_, member)| peer_address(member))
            .take(ADDRESSES_MAX)
            .collect();
        if written.as_ref() != Some(&addresses) {
            let dir = shared.config.dir.clone();
            let text = addresses.join("\n");
            let result = tokio::task::spawn_blocking(move || replace_file(&dir, PEERS_FILE, &text)).await;
            match result.map_err(io::Error::other).flatten() {
                Ok(()) => written = Some(addresses),
                Err(error) => tracing::warn!(%error, "cannot note the peers' addresses: --rebuild may need --join"),
            }
        }
        if rings.changed().await.is_err() {
            return;
        }
    }
}
