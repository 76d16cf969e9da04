//! Work that a Redis connection asks of the server (its *host*), because the core, which runs commands on the data, has
//! no command for it. The result comes back as `Outcome::Replies`.

use bytes::Bytes;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum HostRequest {
    /// SWAPDB. The reply is OK or an error.
    SwapDatabases(u8, u8),
    /// Sets `notify-keyspace-events` for the cluster. The reply is OK or an error.
    SetEvents(u16),
    /// Sends commands to another server, for MIGRATE.
    Send(RemoteCommands),
}

/// Commands for another server, each of which answers one line. The outcome has those lines, or one `IOERR`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoteCommands {
    pub host: String,
    pub port: u16,
    /// The longest that the server may be silent.
    pub timeout_ms: u64,
    /// Each batch is sent only if all commands before it have succeeded.
    pub batches: Vec<Vec<Vec<Bytes>>>,
}
