//! The node's memory budget: divides the memory that the store leaves. The process may use `memory_max` plus 150 MiB,
//! and the store keeps at most seven eighths of `memory_max`. The write backlog, hints and peer queues each have a
//! bound. Clients get whatever those leave at the moment, so an idle node accepts large commands and a struggling node
//! still stays within its limit.

use torc_core::available::hinted_handoff::HintLimits;
use torc_core::base::limits::{BACKLOG_BYTES_MAX, HINTS_BYTES_MAX};
use torc_host::config::{Config, LimitsConfig};

/// The part of the 150 MiB that is divided here. The rest is for the program, its threads, the store's buffers, and
/// what the allocator keeps.
const POOL_BYTES_MIN: usize = 96 << 20;
/// Clients always get this much: enough for the largest value or batch.
const CLIENTS_BYTES_MIN: usize = 20 << 20;
/// The most memory that a connection takes outside the clients' shared budget: its small private allowance, and its
/// HTTP buffers.
const CONNECTION_BYTES_MAX: usize = 48 << 10;
/// What TLS adds to that: one record as it has arrived, and one decrypted.
const TLS_BYTES_MAX: usize = 36 << 10;
/// Connections may use this much, plus `memory_max`.
const CONNECTIONS_BYTES_MIN: usize = 64 << 20;

#[derive(Clone, Copy, Debug)]
pub struct Budget {
    memory_max: usize,
    /// The bytes that are divided: `POOL_BYTES_MIN`, and the eighth of `memory_max` that the store leaves.
    pool: usize,
    connection_bytes: usize,
    limits: LimitsConfig,
}

impl Budget {
    pub fn of(config: &Config) -> Self {
        Self {
            memory_max: config.memory_max.0 as usize,
            pool: POOL_BYTES_MIN + (config.memory_max.0 / 8) as usize,
            connection_bytes: CONNECTION_BYTES_MAX + if config.is_secured() { TLS_BYTES_MAX } else { 0 },
            limits: config.limits,
        }
    }

    /// The bound on other nodes' writes that wait for the store, in bytes.
    pub fn backlog(&self) -> usize {
        BACKLOG_BYTES_MAX.min(self.pool / 8)
    }

    /// The bounds on hints: writes that this node keeps for unreachable replicas.
    pub fn hints(&self) -> HintLimits {
        HintLimits {
            bytes_max: HINTS_BYTES_MAX.min(self.pool / 6) as u64,
            ..HintLimits::default()
        }
    }

    /// The bound on messages that subscribers have not read, in bytes.
    pub fn unread_messages(&self) -> usize {
        self.pool / 2
    }

    /// The bound on the registry of other nodes' subscriptions and connections, in bytes.
    pub fn subscription_registry(&self) -> usize {
        self.pool / 4
    }

    /// The bound on the send queues of all peers together, in bytes.
    pub fn peer_queues(&self) -> usize {
        if self.is_raised(|limits| limits.peer_queue_bytes_max.0) {
            return usize::MAX;
        }
        self.pool / 3
    }

    /// The memory left for clients while everything else holds `of_others` bytes.
    pub fn clients(&self, of_others: usize) -> usize {
        if self.is_raised(|limits| limits.in_flight_bytes_max.0) {
            return usize::MAX;
        }
        self.pool.saturating_sub(of_others).max(CLIENTS_BYTES_MIN)
    }

    /// How many clients may connect.
    pub fn connections(&self) -> usize {
        if self.is_raised(|limits| limits.connections_max as u64) {
            return self.limits.connections_max;
        }
        let fitting = (self.memory_max + CONNECTIONS_BYTES_MIN) / self.connection_bytes;
        fitting.min(self.limits.connections_max)
    }

    /// True if the operator has raised this limit above its default. It then applies as given, on top of the memory
    /// bound.
    fn is_raised(&self, limit: fn(LimitsConfig) -> u64) -> bool {
        limit(self.limits) > limit(LimitsConfig::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use torc_host::config::ByteSize;

    const MIB: usize = 1 << 20;

    fn budget(memory_max: usize, in_flight: usize) -> Budget {
        let mut config = Config::default();
        config.memory_max = ByteSize(memory_max as u64);
        config.limits.in_flight_bytes_max = ByteSize(in_flight as u64);
        Budget::of(&config)
    }

    #[test]
    fn clients_get_what_the_others_leave_and_always_a_little() {
        let small = budget(32 * MIB, 256 * MIB);
        let shares = [0, 60 * MIB, 500 * MIB].map(|of_others| small.clients(of_others) / MIB);
        assert_eq!(shares, [100, 40, 20]);
    }

    #[test]
    fn a_limit_that_was_raised_is_not_cut() {
        assert_eq!(budget(32 * MIB, 512 * MIB).clients(500 * MIB), usize::MAX);
    }

    #[test]
    fn only_a_small_node_takes_fewer_connections_than_the_default() {
        let connections = [32, 1_024].map(|mib| budget(mib * MIB, 256 * MIB).connections());
        assert_eq!(connections, [2_048, 10_000]);
    }
}
