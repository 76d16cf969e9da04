//! A client's trusted authorities and its key. The key goes only to a verified server, or to this machine.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use torc_core::access::Secret;

use super::ConnectError;
use super::verifier::Verifier;
use crate::tls::provider;

/// The default has no key, and trusts the system's authorities.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    tls: Option<Arc<ClientConfig>>,
    key: Option<Secret>,
}

impl Credentials {
    /// With `roots`, of which there must be at least one, no other authority is trusted.
    pub fn new(roots: Option<RootCertStore>, key: Option<Secret>) -> Self {
        let tls = roots.map(trusting);
        Self { tls, key }
    }

    /// True if it has authorities of its own, instead of the system's.
    pub fn has_roots(&self) -> bool {
        self.tls.is_some()
    }

    /// The key, for a connection by TLS.
    pub fn key(&self) -> Option<&Secret> {
        self.key.as_ref()
    }

    /// The key, for a connection without TLS. The peer's address counts, since a name may lead anywhere.
    ///
    /// # Errors
    /// There is a key, and the peer is another machine.
    pub fn key_in_plain_text(&self, peer: IpAddr) -> Result<Option<&Secret>, ConnectError> {
        match self.key() {
            Some(_) if !peer.to_canonical().is_loopback() => Err(ConnectError::KeyExposed),
            key => Ok(key),
        }
    }

    /// How servers are verified.
    ///
    /// # Errors
    /// It has no authorities, nor has the system.
    pub fn tls(&self) -> Result<Arc<ClientConfig>, ConnectError> {
        static SYSTEM: LazyLock<Option<Arc<ClientConfig>>> = LazyLock::new(|| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            (!roots.is_empty()).then(|| trusting(roots))
        });
        self.tls.clone().or_else(|| SYSTEM.clone()).ok_or(ConnectError::NoRoots)
    }
}

fn trusting(roots: RootCertStore) -> Arc<ClientConfig> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.expect("the provider has ciphers for TLS 1.2 and 1.3");
    let verifier = Arc::new(Verifier::new(roots));
    Arc::new(
        builder
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_no_client_auth(),
    )
}

/// What the certificate of the server at `HOST:PORT` must name.
///
/// # Errors
/// The host is neither a DNS name nor an IP address.
pub fn server_name(address: &str) -> Result<ServerName<'static>, ConnectError> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
    name.map_err(|error| ConnectError::Socket(io::Error::new(io::ErrorKind::InvalidInput, error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn in_plain_text_a_key_goes_to_this_machine_alone() {
        let with_key = Credentials::new(None, Some(Secret::new("0123456789abcdef")));
        let address = |text: &str| text.parse().expect("an address");
        for peer in ["127.0.0.1", "127.8.9.10", "::1", "::ffff:127.0.0.1"] {
            assert!(
                matches!(with_key.key_in_plain_text(address(peer)), Ok(Some(_))),
                "{peer}"
            );
        }
        for peer in ["192.0.2.1", "2001:db8::1", "::ffff:192.0.2.1"] {
            assert!(with_key.key_in_plain_text(address(peer)).is_err(), "{peer}");
            assert!(matches!(
                Credentials::default().key_in_plain_text(address(peer)),
                Ok(None)
            ));
        }
    }
}
