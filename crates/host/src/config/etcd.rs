//! The settings of the ports that serve etcd's API.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use torc_core::model::bucket::Bucket;

use super::problem::Problem;
use super::{Config, MEMCACHED_PORT, PEER_PORT, given, join_host};

/// `[etcd]`; `section_fields.rs` says what each field is for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EtcdConfig {
    pub ports: Vec<EtcdPort>,
    pub client_ca_file: PathBuf,
    pub progress_seconds: u64,
}

/// A port and the name of its bucket, written `PORT=BUCKET`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct EtcdPort {
    pub port: u16,
    pub bucket: String,
}

impl Default for EtcdConfig {
    fn default() -> Self {
        Self {
            ports: Vec::new(),
            client_ca_file: PathBuf::new(),
            progress_seconds: 5,
        }
    }
}

impl TryFrom<String> for EtcdPort {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let parts = text.split_once('=').and_then(|(port, bucket)| {
            let port = port.trim().parse().ok().filter(|port| *port > 0)?;
            let bucket = Some(bucket.trim()).filter(|name| Bucket::is_name(name))?.to_owned();
            Some(Self { port, bucket })
        });
        parts.ok_or("write a port, `=` and a bucket's name of a-z, 0-9, _ and -, as in 2379=k8s")
    }
}

impl From<EtcdPort> for String {
    fn from(EtcdPort { port, bucket }: EtcdPort) -> Self {
        format!("{port}={bucket}")
    }
}

pub(super) fn is_port(value: &toml::Value) -> bool {
    (value.as_str()).is_some_and(|text| EtcdPort::try_from(text.to_owned()).is_ok())
}

impl Config {
    /// The address at which the node listens for a port of `etcd.ports`.
    pub(crate) fn etcd_address(&self, port: &EtcdPort) -> String {
        join_host(&self.host, port.port)
    }

    pub(super) fn validate_etcd(&self, problems: &mut Vec<Problem>) {
        for (at, EtcdPort { port, .. }) in self.etcd.ports.iter().enumerate() {
            let offset = port.checked_sub(self.base_port);
            let why = if self.etcd.ports[..at].iter().any(|earlier| earlier.port == *port) {
                "it is there twice, and a port serves one bucket"
            } else if offset.is_some_and(|offset| (PEER_PORT..=MEMCACHED_PORT).contains(&offset)) {
                "the five ports above `base_port` are those of the other protocols"
            } else {
                continue;
            };
            let what = format!("`etcd.ports` has the port {port}");
            problems.push(Problem::new(what, why, "choose another one"));
        }
        if given(&self.etcd.client_ca_file).is_some() && !self.is_secured() {
            problems.push(Problem::new(
                "`etcd.client_ca_file` is set",
                "this node is not secured, so it has no TLS and serves every client",
                "secure the cluster, or leave the setting out",
            ));
        }
    }
}
