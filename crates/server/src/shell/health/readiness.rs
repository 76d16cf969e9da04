//! Readiness: what `/readyz` answers, and its reports to the log and to systemd.

use std::rc::Rc;
use std::time::Duration;

use crate::shell::admin::securing;
use crate::shell::state::Shell;
use crate::shell::system::systemd;

/// How often a node that has never been ready checks whether it is.
const READY_CHECK_EVERY: Duration = Duration::from_millis(100);
/// How often the status shown by systemd is brought up to date.
const SHOW_EVERY: Duration = Duration::from_millis(500);

/// Whether this node is ready; if not, what it waits for.
pub fn readiness(shell: &Shell) -> Result<(), String> {
    if shell.shared.is_draining() {
        return Err("the node is stopping".into());
    }
    if securing::is_due_alone(shell) {
        return Err("the node is making its certificate authority".into());
    }
    let with_reason = |why| match shell.why_turned_away() {
        Some(reason) => format!("{why}; {reason}"),
        None => why,
    };
    shell.engine.borrow().node().readiness().map_err(with_reason)?;
    // Refresh the topology that Redis clients are told now, not at the core's next check: a Sentinel client that has
    // waited for readiness must find a primary at the Redis port.
    if shell.shared.discovery().waits_for().is_some() {
        shell.engine.borrow_mut().refresh_topology();
    }
    Ok(())
}

/// Logs once that the node is ready, which is later than when it begins to serve.
pub async fn log_when_ready(shell: Rc<Shell>) {
    while readiness(&shell).is_err() {
        tokio::time::sleep(READY_CHECK_EVERY).await;
    }
    tracing::info!("the node is ready");
}

/// Shows the answer of `/readyz` in `systemctl status` whenever it changes.
pub async fn show_readiness(shell: Rc<Shell>) {
    let mut shown = String::new();
    while systemd::is_listening() {
        let status = readiness(&shell).err().unwrap_or_else(|| "ready".into());
        if status != shown {
            systemd::show(&status);
            shown = status;
        }
        tokio::time::sleep(SHOW_EVERY).await;
    }
}
