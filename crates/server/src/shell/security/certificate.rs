//! The certificate that a node shows to clients: the operator's own, or one that it issues itself every day.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use rustls::ServerConfig;
use rustls::sign::CertifiedKey;
use torc_core::access::Authority;

use crate::config::Config;
use crate::tls::{self, clients};

#[derive(Clone, Debug)]
pub struct ClientCertificate {
    pub config: Arc<ServerConfig>,
    /// In seconds since 1970.
    pub expires: Option<u64>,
    /// `None` for the operator's own.
    issued: Option<Arc<Issued>>,
}

#[derive(Debug)]
struct Issued {
    at: u64,
    /// The certificate of the authority.
    by: Bytes,
    names: Vec<String>,
}

/// Seconds since 1970 by the system's clock, which clients judge certificates by.
pub fn now_seconds() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_secs())
}

impl ClientCertificate {
    pub(super) fn own(key: CertifiedKey) -> anyhow::Result<Self> {
        Ok(Self {
            expires: key.cert.first().and_then(tls::expiry),
            config: clients::config(key)?,
            issued: None,
        })
    }

    pub(super) fn issue(authority: &Authority, node: &str, names: &[String]) -> anyhow::Result<Self> {
        let (at, by, names) = (now_seconds(), authority.certificate.clone(), names.to_vec());
        let certificate = Self::own(clients::issue(authority, node, &names, at)?)?;
        let issued = Some(Arc::new(Issued { at, by, names }));
        Ok(Self { issued, ..certificate })
    }

    /// True if it comes from `tls.cert_file`.
    pub fn is_own(&self) -> bool {
        self.issued.is_none()
    }

    /// False if a new one is due. That is so too if the clock was set back.
    pub(super) fn is_current(&self, authority: &Authority, names: &[String]) -> bool {
        self.issued.as_ref().is_none_or(|issued| {
            let is_of_today = (issued.at..issued.at + clients::DAY_SECONDS).contains(&now_seconds());
            is_of_today && issued.by == authority.certificate && issued.names == names
        })
    }
}

/// All that clients may call this node: localhost, the machine, its addresses, and what the configuration names.
pub(super) fn names(config: &Config) -> Vec<String> {
    let mut names = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(String::from));
    names.extend(config.host_names());
    let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
    // A name that is none would make strict clients refuse the whole certificate.
    names.extend(
        rustls::pki_types::DnsName::try_from(&*machine)
            .is_ok()
            .then_some(machine.clone()),
    );
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    names.extend(interfaces.iter().map(|interface| interface.ip().to_string()));
    names.into_iter().collect()
}
