//! Cross-field validation: whether the values fit together.

use std::net::{IpAddr, ToSocketAddrs};

use torc_core::base::limits::MEMBER_TEXT_BYTES_MAX;
use torc_core::cluster::handshake::{BASE_PORT_MAX, is_machine_name, is_node_name};

use super::cluster::is_unspecified;
use super::problem::Problem;
use super::{Config, PEER_PORT, split_address};

const SECRET_BYTES_MIN: usize = 16;

impl Config {
    /// Adds every problem of the values as a whole.
    pub(super) fn validate(&self, problems: &mut Vec<Problem>) {
        self.validate_names(problems);
        self.validate_host(problems);
        self.validate_security(problems);
        self.validate_buckets(problems);
        self.scaling.validate(problems);
        self.memcached.validate(problems);
        self.validate_etcd(problems);
        self.backup.validate(problems);
        self.validate_advertised(problems);
        if !self.client_advertise.is_empty() && !is_reachable(&self.advertised_to_clients()) {
            problems.push(Problem::new(
                format!("`client_advertise` is {}", self.client_advertise),
                "clients can't find this node there",
                "write HOST or HOST:BASE_PORT; Redis clients are told BASE_PORT + 3",
            ));
        }
        for (field, secret) in [("secret", &self.secret), ("secret_other", &self.secret_other)] {
            if !secret.is_empty() && secret.len() < SECRET_BYTES_MIN {
                problems.push(Problem::new(
                    format!("`{field}` has {} characters", secret.len()),
                    "a short one can be found by trying",
                    format!("use {SECRET_BYTES_MIN} or more at random: `openssl rand -hex 16` makes some"),
                ));
            }
        }
        if self.clock.offset_ms != 0 && !self.allow_faults {
            problems.push(Problem::new(
                format!("`clock.offset_ms` is {}", self.clock.offset_ms),
                "a wrong clock is a fault",
                "remove it, or set `allow_faults = true` in a test cluster",
            ));
        }
    }

    fn validate_names(&self, problems: &mut Vec<Problem>) {
        for (field, text) in [("cluster", &self.cluster), ("dc", &self.dc), ("rack", &self.rack)] {
            if text.len() > MEMBER_TEXT_BYTES_MAX || text.contains(char::is_control) {
                problems.push(Problem::new(
                    format!("`{field}` is {text:?}"),
                    "the other nodes would refuse it",
                    format!("use one line of at most {MEMBER_TEXT_BYTES_MAX} bytes"),
                ));
            }
        }
        if !self.machine.is_empty() && !is_machine_name(&self.machine) {
            problems.push(Problem::new(
                format!("`machine` is {:?}", self.machine),
                "all nodes of a machine must spell it alike",
                format!("use up to {MEMBER_TEXT_BYTES_MAX} letters, digits, dots, hyphens or underscores"),
            ));
        }
        let name = &self.name;
        if !is_node_name(name) {
            problems.push(Problem::new(
                format!("`{name}` is no node name"),
                "it goes into file names, metrics and dots",
                "use 1 to 64 letters, digits, dots, hyphens or underscores",
            ));
        }
    }

    fn validate_host(&self, problems: &mut Vec<Problem>) {
        let addresses: Vec<IpAddr> = match (self.host.as_str(), PEER_PORT).to_socket_addrs() {
            Ok(found) => found.map(|address| address.ip()).collect(),
            Err(error) => {
                problems.push(Problem::new(
                    format!("`host` is {}", self.host),
                    format!("it can't be resolved ({error})"),
                    "give an address of this machine",
                ));
                return;
            }
        };
        if !self.insecure && !self.is_secured() && addresses.iter().any(|ip| !ip.is_loopback()) {
            problems.push(Problem::new(
                format!("`host` is {}", self.host),
                "others can reach it, and the node is not secured",
                "give it --token-file or --password-file, bind to 127.0.0.1, or allow it with --insecure on a network \
                 that you trust",
            ));
        }
    }

    fn validate_advertised(&self, problems: &mut Vec<Problem>) {
        if self.advertise.is_empty() {
            if !self.join.is_empty() && is_unspecified(&self.host) {
                problems.push(Problem::new(
                    format!("`host` is {}, and `advertise` is not set", self.host),
                    "the other nodes can't find this one there",
                    "set `advertise` to the address under which they reach this machine",
                ));
            }
            return;
        }
        if !is_reachable(&self.advertised()) {
            problems.push(Problem::new(
                format!("`advertise` is {}", self.advertise),
                "the other nodes can't find this one there",
                "write HOST or HOST:BASE_PORT, as they reach this machine",
            ));
        }
    }
}

/// True for a `host:base_port` that another machine can be told.
fn is_reachable(address: &str) -> bool {
    let is_host = |host: &str| !is_unspecified(host) && (!host.contains(':') || host.parse::<IpAddr>().is_ok());
    let is_valid = split_address(address).is_some_and(|(host, port)| is_host(host) && port <= BASE_PORT_MAX);
    is_valid && address.len() <= MEMBER_TEXT_BYTES_MAX
}
