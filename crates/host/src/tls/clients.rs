//! TLS for clients: the cluster's certificate authority, and the certificate that a node issues itself from it.

use std::sync::Arc;

use anyhow::Context;
use rcgen::{Issuer, KeyPair, PKCS_ECDSA_P256_SHA256, SanType};
use rustls::ServerConfig;
use rustls::server::NoServerSessionStorage;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use torc_core::access::{Authority, Secret};

use crate::tls::{authority_params, certified, date, leaf_params, provider};

pub const DAY_SECONDS: u64 = 86_400;
/// 2025-01-01, in seconds since 1970: no right clock shows an earlier day.
const A_PAST_DAY: u64 = 1_735_689_600;
const AUTHORITY_DAYS: u64 = 20 * 365 + 5;
/// How many days a node's certificate is valid. The node issues a new one every day.
const CERTIFICATE_DAYS: u64 = 30;

/// A new authority. P-256 is the curve that every client knows. `now` is in seconds since 1970.
///
/// # Errors
/// The system has no randomness.
pub fn new_authority(now: u64) -> anyhow::Result<Authority> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let mut params = authority_params("client", &key);
    // An authority outlives the clock that dates it, which may be wrong in either direction.
    params.not_before = date(A_PAST_DAY)?;
    params.not_after = date(now.max(A_PAST_DAY) + AUTHORITY_DAYS * DAY_SECONDS)?;
    Ok(Authority {
        certificate: params.self_signed(&key)?.der().to_vec().into(),
        key: Secret::new(key.serialize_der()),
    })
}

/// A certificate of a node for these host names and IP addresses.
///
/// # Errors
/// The authority's key can't be read.
pub fn issue(authority: &Authority, node: &str, names: &[String], now: u64) -> anyhow::Result<CertifiedKey> {
    let name = |name: &String| match name.parse() {
        Ok(address) => Some(SanType::IpAddress(address)),
        Err(_) => name.as_str().try_into().ok().map(SanType::DnsName),
    };
    let mut params = leaf_params(node.to_owned(), names.iter().filter_map(name).collect());
    params.not_before = date(now.saturating_sub(DAY_SECONDS))?;
    params.not_after = date(now + CERTIFICATE_DAYS * DAY_SECONDS)?;
    let key = KeyPair::from_pkcs8_der_and_sign_algo(&authority.key.expose().into(), &PKCS_ECDSA_P256_SHA256);
    let key = key.context("the key of the cluster's certificate authority can't be read")?;
    let issuer = Issuer::new(authority_params("client", &key), key);
    let own = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    certified(&params.signed_by(&own, &issuer)?, &own)
}

/// Serves TLS 1.2 and 1.3 with this certificate. Clients keep their connections, so no session is resumed.
///
/// # Errors
/// None with the provider in use.
pub fn config(certificate: CertifiedKey) -> anyhow::Result<Arc<ServerConfig>> {
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions()?;
    let resolver = Arc::new(SingleCertAndKey::from(certificate));
    let mut config = builder.with_no_client_auth().with_cert_resolver(resolver);
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls;

    #[test]
    fn an_authority_that_a_wrong_clock_has_dated_is_valid_today() {
        let today = 1_800_000_000;
        for then in [0, today + 400 * DAY_SECONDS] {
            let authority = new_authority(then).expect("made");
            assert_eq!(tls::flaw(&authority.certificate[..].into(), today), None);
        }
    }

    #[test]
    fn a_certificate_lasts_thirty_days() {
        let now = 2_000_000_000;
        let authority = new_authority(now).expect("made");
        let issued = issue(&authority, "n1", &["localhost".into()], now).expect("issued");
        assert_eq!(tls::expiry(&issued.cert[0]), Some(now + 30 * DAY_SECONDS));
    }
}
