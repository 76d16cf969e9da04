//! What a verifier will say of a certificate. rustls shows a certificate's dates and purposes only in its errors about
//! them, which it raises before it looks for an issuer.

use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, RootCertStore};

use crate::tls::{END_OF_TIME, provider};

/// Why no verifier takes a certificate, whichever authorities it trusts. Times are in seconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flaw {
    ExpiredAt(u64),
    ValidFrom(u64),
    NotForServers,
}

/// A certificate's flaw at this time, in seconds since 1970. An authority's can only be in its dates.
pub fn flaw(certificate: &CertificateDer<'_>, now: u64) -> Option<Flaw> {
    let verdict = rustls::client::verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(certificate).ok()?,
        &RootCertStore::empty(),
        &[],
        UnixTime::since_unix_epoch(Duration::from_secs(now)),
        provider().signature_verification_algorithms.all,
    );
    let Err(rustls::Error::InvalidCertificate(error)) = verdict else {
        return None;
    };
    match error {
        CertificateError::ExpiredContext { not_after, .. } => Some(Flaw::ExpiredAt(not_after.as_secs())),
        CertificateError::NotValidYetContext { not_before, .. } => Some(Flaw::ValidFrom(not_before.as_secs())),
        // This error has no date: the certificate ends before it begins.
        CertificateError::Expired => Some(Flaw::ExpiredAt(0)),
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => Some(Flaw::NotForServers),
        _ => None,
    }
}

/// When a certificate expires, in seconds since 1970; `None` if it can't be read.
pub fn expiry(certificate: &CertificateDer<'_>) -> Option<u64> {
    match flaw(certificate, END_OF_TIME + 1)? {
        Flaw::ExpiredAt(at) => Some(at),
        Flaw::ValidFrom(_) | Flaw::NotForServers => None,
    }
}

/// True if a client that calls a server by this name takes the certificate for it. `*.zone` stands for any name there.
pub(crate) fn is_valid_for(certificate: &CertificateDer<'_>, name: &str) -> bool {
    let name = name.replace('*', "any");
    let parsed = ParsedCertificate::try_from(certificate);
    let both = ServerName::try_from(&*name).ok().zip(parsed.ok());
    both.is_some_and(|(name, parsed)| rustls::client::verify_server_name(&parsed, &name).is_ok())
}
