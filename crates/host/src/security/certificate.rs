//! The certificate that a node shows to clients: the operator's own, or one that it issues itself every day.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use torc_core::access::Authority;
use torc_core::base::time::Wall;
use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;
use torc_frontends::http::rfc3339;

use crate::config::Config;
use crate::tls::{self, Flaw, clients};

#[derive(Clone, Debug)]
pub struct ClientCertificate {
    pub config: Arc<ServerConfig>,
    /// When the certificate expires, in seconds since 1970.
    pub expires: Option<u64>,
    /// The node's certificate, and that of its issuer if the node has it.
    chain: Arc<[CertificateDer<'static>]>,
    /// How the node issued the certificate; `None` if it is the operator's own.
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
    /// Wraps the operator's own certificate, that of `tls.cert_file`.
    pub fn own(key: CertifiedKey) -> anyhow::Result<Self> {
        Ok(Self {
            expires: key.cert.first().and_then(tls::expiry),
            chain: key.cert.iter().take(2).cloned().collect(),
            config: clients::config(key)?,
            issued: None,
        })
    }

    pub fn issue(authority: &Authority, node: &str, names: &[String]) -> anyhow::Result<Self> {
        let at = now_seconds();
        let by = authority.certificate.clone();
        let names = names.to_vec();
        let certificate = Self::own(clients::issue(authority, node, &names, at)?)?;
        Ok(Self {
            chain: [certificate.chain[0].clone(), by.to_vec().into()].into(),
            issued: Some(Arc::new(Issued { at, by, names })),
            ..certificate
        })
    }

    /// What clients will find wrong with the certificate at `now`, in seconds since 1970, as findings: problems for the
    /// operator, each with its remedy. `names` are the node's host names and addresses.
    pub fn findings(&self, names: &[String], now: u64) -> Vec<Finding> {
        let subjects = match self.is_own() {
            true => [
                "the certificate in `tls.cert_file`",
                "its issuer's certificate in `tls.cert_file`",
            ],
            false => ["this node's certificate", "the cluster's CA"],
        };
        let mut findings = Vec::new();
        for (certificate, subject) in self.chain.iter().zip(subjects) {
            findings.extend(check_validity(certificate, subject, "clients", now));
        }
        if let Some(finding) = findings
            .last_mut()
            .filter(|it| it.cause.starts_with("the cluster's CA"))
        {
            finding.remedy = "Check the clock, then make a new CA: `torc tls rotate`.".into();
        }
        if !names.iter().any(|name| tls::is_valid_for(&self.chain[0], name)) {
            let cause = format!("{} is valid for none of {}", subjects[0], names.join(", "));
            findings.push(table::CERTIFICATE_MISNAMED.found(cause));
        }
        findings
    }

    /// True if it comes from `tls.cert_file`.
    pub fn is_own(&self) -> bool {
        self.issued.is_none()
    }

    /// False if a new certificate is due: after a day, for another authority or other names, or if the clock was set
    /// back.
    pub fn is_current(&self, authority: &Authority, names: &[String]) -> bool {
        self.issued.as_ref().is_none_or(|issued| {
            let is_of_today = (issued.at..issued.at + clients::DAY_SECONDS).contains(&now_seconds());
            is_of_today && issued.by == authority.certificate && issued.names == names
        })
    }
}

/// The finding about a certificate that is invalid at `now`, or expires within a week. In its text, `subject` names the
/// certificate, and `side` those who verify it: "clients" or "peers".
pub(crate) fn check_validity(certificate: &CertificateDer<'_>, subject: &str, side: &str, now: u64) -> Option<Finding> {
    let day = |seconds: u64| rfc3339(Wall(seconds * 1_000));
    let invalid = |why: &str| table::CERTIFICATE_INVALID.found(format!("{subject} {why}, and {side} refuse it"));
    let finding = match (tls::flaw(certificate, now), tls::expiry(certificate)) {
        (Some(Flaw::ExpiredAt(_)), _) => invalid("has expired"),
        (Some(Flaw::ValidFrom(at)), _) => invalid(&format!("is not valid before {}", day(at))),
        (Some(Flaw::NotForServers), _) => invalid("lacks the extended key usage serverAuth"),
        (None, Some(at)) if at < now + 7 * clients::DAY_SECONDS => {
            table::CERTIFICATE_EXPIRES.found(format!("{subject} expires at {}", day(at)))
        }
        (None, _) => return None,
    };
    Some(finding.about("for", side))
}

/// All that clients may call this node: localhost, the machine, its addresses, and what the configuration names.
pub fn names(config: &Config) -> Vec<String> {
    let mut names = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(String::from));
    names.extend(config.host_names());
    let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
    // An invalid DNS name would make strict clients refuse the whole certificate.
    names.extend(
        rustls::pki_types::DnsName::try_from(&*machine)
            .is_ok()
            .then_some(machine.clone()),
    );
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    names.extend(interfaces.iter().map(|interface| interface.ip().to_string()));
    names.into_iter().collect()
}
