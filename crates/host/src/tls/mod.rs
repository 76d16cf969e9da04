//! TLS: certificates and rustls configurations for links between nodes, and for clients. Verification is rustls's own.

pub mod client_certificates;
pub mod clients;
mod errors;
mod inspection;
pub mod peers;
pub mod pem;
pub mod token;

use std::sync::{Arc, LazyLock};

use data_encoding::HEXLOWER;
use rustls::crypto::CryptoProvider;

use crate::files::secrets;
pub use errors::{is_authority_as_server, tls_error, why_client_failed, why_link_failed};
pub(crate) use inspection::is_valid_for;
pub use inspection::{Flaw, expiry, flaw};

/// The end of the year 9999, in seconds since 1970: the last moment that a certificate can name.
const END_OF_TIME: u64 = 253_402_300_799;

/// The cryptography of all connections.
#[expect(deprecated, reason = "ring has no post-quantum key exchange; SECURITY.md says so")]
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| rustls::crypto::ring::default_provider().into());
    Arc::clone(&PROVIDER)
}

/// True if these first bytes of a connection begin a TLS handshake. A plain frame between nodes begins with its length,
/// whose lowest byte may be 0x16; but its third byte is zero, since a hello is short.
pub fn begins_handshake(first: [u8; 3]) -> bool {
    matches!(first, [0x16, 3, 1..=4])
}

fn date(seconds: u64) -> anyhow::Result<time::OffsetDateTime> {
    Ok(time::OffsetDateTime::from_unix_timestamp(seconds.try_into()?)?)
}

/// Names a public key in 16 hex digits.
fn fingerprint(key: &rcgen::KeyPair) -> String {
    HEXLOWER.encode(&secrets::hash(key.public_key_raw()).0[..8])
}

/// What a certificate says of its subject: a common name alone.
fn named(common_name: String) -> rcgen::CertificateParams {
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(rcgen::DnType::CommonName, common_name);
    params
}

/// An authority's name follows from its key, so whoever has the key can issue in that name.
fn authority_params(kind: &str, key: &rcgen::KeyPair) -> rcgen::CertificateParams {
    let mut params = named(format!("Torc {kind} CA {}", fingerprint(key)));
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Constrained(0));
    params.key_usages = vec![rcgen::KeyUsagePurpose::KeyCertSign, rcgen::KeyUsagePurpose::CrlSign];
    params
}

/// Strict verifiers, such as Python's, demand key identifiers and key usages.
fn leaf_params(common_name: String, names: Vec<rcgen::SanType>) -> rcgen::CertificateParams {
    let mut params = named(common_name);
    params.subject_alt_names = names;
    params.is_ca = rcgen::IsCa::ExplicitNoCa;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![rcgen::KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth];
    params
}

fn certified(certificate: &rcgen::Certificate, key: &rcgen::KeyPair) -> anyhow::Result<rustls::sign::CertifiedKey> {
    let key = rustls::pki_types::PrivatePkcs8KeyDer::from(key.serialize_der());
    let chain = vec![certificate.der().clone()];
    Ok(rustls::sign::CertifiedKey::from_der(chain, key.into(), &provider())?)
}
