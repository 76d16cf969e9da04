//! The settings that secure a node, and whether they fit together. The *token* is a secret that all nodes share, from
//! which their certificates for one another are derived. `security/files.rs` reads the files that these settings name.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::problem::Problem;
use super::{Config, cluster, home, split_address};
use crate::tls::token::{self, Token};

/// The admin socket's name in the data directory.
pub const ADMIN_SOCKET: &str = "admin.sock";

/// An exception that a secured node makes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Allow {
    /// Clients of other machines need no TLS.
    PlainClients,
    /// `/metrics` needs neither TLS nor a key.
    PublicMetrics,
    /// Clients need no key.
    Anonymous,
    /// Other nodes need no TLS.
    PlainPeers,
}

impl Allow {
    pub const ALL: [Self; 4] = [
        Self::PlainClients,
        Self::PublicMetrics,
        Self::Anonymous,
        Self::PlainPeers,
    ];
    pub const NAMES: [&str; 4] = ["plain_clients", "public_metrics", "anonymous", "plain_peers"];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

/// `[tls]`. An empty path is not set.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TlsConfig {
    pub names: Vec<String>,
    pub cert_file: PathBuf,
    pub key_file: PathBuf,
    pub peer_ca_file: PathBuf,
    pub peer_cert_file: PathBuf,
    pub peer_key_file: PathBuf,
    pub peer_name: String,
}

/// A path, if it is set.
pub fn given(path: &Path) -> Option<&Path> {
    (!path.as_os_str().is_empty()).then_some(path)
}

impl Config {
    /// True if the node has a token, a peer certificate or a password.
    pub fn is_secured(&self) -> bool {
        self.has_peer_tls() || given(&self.password_file).is_some()
    }

    fn has_peer_tls(&self) -> bool {
        given(&self.token_file).is_some() || given(&self.tls.peer_cert_file).is_some()
    }

    /// True if the node has only a password, and so opens no peer port.
    pub fn must_be_alone(&self) -> bool {
        self.is_secured() && !self.has_peer_tls()
    }

    pub fn allows(&self, exception: Allow) -> bool {
        self.allow.contains(&exception)
    }

    /// True if the node neither accepts nor opens plain links.
    pub fn is_tls_only(&self) -> bool {
        self.is_secured() && !self.allows(Allow::PlainPeers)
    }

    /// Where a secured node serves its administrators.
    pub fn admin_socket(&self) -> Option<PathBuf> {
        let path = given(&self.admin_socket).map_or_else(|| self.dir.join(ADMIN_SOCKET), Path::to_owned);
        self.is_secured().then_some(path)
    }

    /// The hosts by which the configuration says that this node is reached.
    pub fn host_names(&self) -> Vec<String> {
        let advertised = [self.advertised(), self.advertised_to_clients()];
        let advertised = advertised.iter().filter_map(|address| Some(split_address(address)?.0));
        let bound = Some(&*self.host).filter(|host| !cluster::is_unspecified(host));
        let hosts = advertised.chain(bound).map(str::to_owned);
        hosts.chain(self.tls.names.clone()).collect()
    }

    /// Replaces a leading `~` in the paths of these settings.
    pub(super) fn resolve_security_files(&mut self, problems: &mut Vec<Problem>) {
        for (field, path) in [
            ("token_file", &mut self.token_file),
            ("password_file", &mut self.password_file),
            ("admin_socket", &mut self.admin_socket),
            ("tls.cert_file", &mut self.tls.cert_file),
            ("tls.key_file", &mut self.tls.key_file),
            ("tls.peer_ca_file", &mut self.tls.peer_ca_file),
            ("tls.peer_cert_file", &mut self.tls.peer_cert_file),
            ("tls.peer_key_file", &mut self.tls.peer_key_file),
            ("etcd.client_ca_file", &mut self.etcd.client_ca_file),
        ] {
            // Later errors show the path, so a secret that was given in its place must be caught here.
            let text = path.as_os_str().as_encoded_bytes();
            if (Token::parse(text).is_ok() || text.starts_with(b"-----")) && !path.exists() {
                let what = format!("`{field}` looks like the content of a file");
                problems.push(Problem::new(
                    what,
                    "it must be a path",
                    "save that in a file, and name the file",
                ));
                continue;
            }
            match home::resolve(&*path) {
                Ok(resolved) => *path = resolved,
                Err(why) => problems.push(Problem::new(format!("`{field}`"), why, "write the whole path")),
            }
        }
    }

    pub(super) fn validate_security(&self, problems: &mut Vec<Problem>) {
        let mut refuse = |is_so: bool, what: &str, why: &str, remedy: &str| {
            problems.extend(is_so.then(|| Problem::new(what, why, remedy)));
        };
        let tls = &self.tls;
        let has = |path: &PathBuf| given(path).is_some();
        refuse(
            self.is_secured() && self.insecure,
            "`insecure` is set beside a token, a peer certificate or a password",
            "a secured node has no such mode",
            "remove it; `allow` names single exceptions",
        );
        refuse(
            !self.is_secured() && (!self.allow.is_empty() || has(&self.admin_socket) || *tls != TlsConfig::default()),
            "`allow`, `admin_socket` or `tls` is set, and the node is not secured",
            "it would have no effect",
            "set `token_file` or `password_file` too",
        );
        refuse(
            has(&tls.cert_file) != has(&tls.key_file),
            "only one of `tls.cert_file` and `tls.key_file` is set",
            "a certificate needs its key",
            "set both; they may name the same file",
        );
        let own = [&tls.peer_ca_file, &tls.peer_cert_file, &tls.peer_key_file].map(has);
        refuse(
            own != [!tls.peer_name.is_empty(); 3],
            "only some of `tls.peer_ca_file`, `peer_cert_file`, `peer_key_file` and `peer_name` are set",
            "links on your own authority need all four",
            "set the others; `peer_name` is a DNS name that the certificates of all nodes have, and no others",
        );
        refuse(
            !tls.peer_name.is_empty() && !is_peer_name(&tls.peer_name),
            "`tls.peer_name` is no DNS name",
            "nodes look for it among the DNS names of one another's certificates",
            "write one like peers.torc.example.com",
        );
        refuse(
            self.must_be_alone() && (!self.join.is_empty() || self.allows(Allow::PlainPeers)),
            "the node has only a password, and is to meet other nodes",
            "a password does not protect links between nodes",
            "give all nodes the same `token_file`; `torc token new FILE` makes one",
        );
    }
}

fn is_peer_name(name: &str) -> bool {
    rustls::pki_types::DnsName::try_from(name).is_ok() && name != token::PEER_NAME
}
