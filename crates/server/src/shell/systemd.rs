//! Notifications to systemd, as sd_notify(3) describes them: one datagram each, to the socket that it names.

use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::rc::Rc;
use std::time::Duration;

use crate::shell::Shell;
use crate::shell::admin::status;

const SOCKET_VARIABLE: &str = "NOTIFY_SOCKET";
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The node's ports are open. It may still wait for others, or rebuild for hours.
pub fn started() {
    notify("READY=1\nSTATUS=starting");
}

pub fn stopping() {
    notify("STOPPING=1\nSTATUS=the node is stopping");
}

/// Sets what `systemctl status` shows.
pub fn show(status: &str) {
    // Another line would be another notification.
    notify(&format!("STATUS={}", status.replace('\n', " ")));
}

/// Repeats `/readyz` whenever it changes.
pub async fn show_readiness(shell: Rc<Shell>) {
    let mut shown = String::new();
    while std::env::var_os(SOCKET_VARIABLE).is_some() {
        let status = status::readiness(&shell).err().unwrap_or_else(|| "ready".into());
        if status != shown {
            show(&status);
            shown = status;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn notify(text: &str) {
    let Some(name) = std::env::var_os(SOCKET_VARIABLE) else {
        return;
    };
    let send = || {
        let address = match name.as_encoded_bytes() {
            #[cfg(target_os = "linux")]
            [b'@', name @ ..] => <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name)?,
            _ => SocketAddr::from_pathname(&name)?,
        };
        let socket = UnixDatagram::unbound()?;
        // A manager that does not read must not stall the node.
        socket.set_write_timeout(Some(LOOK_EVERY))?;
        socket.send_to_addr(text.as_bytes(), &address)
    };
    if let Err(error) = send() {
        tracing::warn!(%error, "cannot notify the service manager");
    }
}
