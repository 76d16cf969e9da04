//! Notifications to systemd, as sd_notify(3) describes them: one datagram each, to the socket that `NOTIFY_SOCKET`
//! names.

use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

const SOCKET_VARIABLE: &str = "NOTIFY_SOCKET";
const WRITE_TIME_MAX: Duration = Duration::from_millis(500);

/// Tells systemd that the node has started: its ports are open. It may still wait for other nodes, or rebuild for
/// hours.
pub fn started() {
    notify("READY=1\nSTATUS=starting");
}

pub fn stopping() {
    notify("STOPPING=1\nSTATUS=the node is stopping");
}

/// Sets what `systemctl status` shows.
pub fn show(status: &str) {
    // Newlines are replaced, since systemd would read a second line as another notification.
    notify(&format!("STATUS={}", status.replace('\n', " ")));
}

/// True if systemd has started this process, and takes its notifications.
pub fn is_listening() -> bool {
    std::env::var_os(SOCKET_VARIABLE).is_some()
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
        socket.set_write_timeout(Some(WRITE_TIME_MAX))?;
        socket.send_to_addr(text.as_bytes(), &address)
    };
    if let Err(error) = send() {
        tracing::warn!(%error, "cannot notify the service manager");
    }
}
