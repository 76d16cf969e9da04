//! Certificates that clients show, which only etcd's ports take: Kubernetes has no other way to authenticate there.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use yasna::{ASN1Result, BERReader, Tag};

use crate::tls::{pem, provider};

const SETTING: &str = "etcd.client_ca_file";
/// The attribute `commonName` of X.520.
const COMMON_NAME: [u64; 4] = [2, 5, 4, 3];

/// The authorities that may sign a client's certificate.
#[derive(Clone, Debug)]
pub struct ClientAuthorities {
    verifier: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
}

impl PartialEq for ClientAuthorities {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.roots, &other.roots) || self.roots.roots == other.roots.roots
    }
}

impl ClientAuthorities {
    /// # Errors
    /// The file can't be read, or has no usable certificate.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let roots = pem::roots(pem::read(SETTING, path)?.expose());
        let roots = Arc::new(roots.with_context(|| format!("`{SETTING}` ({})", path.display()))?);
        // A client without a certificate may still show a password.
        let builder = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
        let verifier = builder.allow_unauthenticated().build()?;
        Ok(Self { verifier, roots })
    }

    /// True if a handshake with this chain would succeed now.
    pub fn vouch_for(&self, chain: &[CertificateDer<'_>]) -> bool {
        (chain.split_first())
            .is_some_and(|(own, rest)| self.verifier.verify_client_cert(own, rest, UnixTime::now()).is_ok())
    }
}

/// Serves TLS with the certificate of `base`, offers HTTP/2, and asks clients for their certificates if there are
/// authorities.
///
/// # Errors
/// None with the provider in use.
pub fn for_grpc(base: &ServerConfig, authorities: Option<ClientAuthorities>) -> anyhow::Result<Arc<ServerConfig>> {
    let verifier = authorities.map_or_else(WebPkiClientVerifier::no_client_auth, |authorities| authorities.verifier);
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions()?;
    let mut config = (builder.with_client_cert_verifier(verifier)).with_cert_resolver(Arc::clone(&base.cert_resolver));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// The common name in the subject of a certificate; `None` unless it has exactly one.
pub fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let signed = yasna::parse_der(certificate, parts_of).ok()?.into_iter().next()?;
    let fields = yasna::parse_der(&signed, parts_of).ok()?;
    // RFC 5280: an optional version, then serial number, algorithm, issuer, validity and subject.
    let is_version = |field: &&Vec<u8>| {
        yasna::parse_der(field, |reader| reader.read_tagged_der()).is_ok_and(|it| it.tag() == Tag::context(0))
    };
    let subject = fields.iter().skip_while(is_version).nth(4)?;
    let mut names = Vec::new();
    let mut read_attribute = |reader: BERReader| {
        reader.read_sequence(|reader| {
            let kind = reader.next().read_oid()?;
            let value = reader.next().read_tagged_der()?;
            names.extend((kind.components()[..] == COMMON_NAME).then(|| value.value().to_vec()));
            Ok(())
        })
    };
    let read_subject = |reader: BERReader| reader.read_sequence_of(|part| part.read_set_of(&mut read_attribute));
    yasna::parse_der(subject, read_subject).ok()?;
    let [name] = names.try_into().ok()?;
    String::from_utf8(name).ok()
}

/// The encodings of the parts of a sequence.
fn parts_of(reader: BERReader) -> ASN1Result<Vec<Vec<u8>>> {
    reader.collect_sequence_of(|part| part.read_der())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};

    use super::*;

    fn certificate(subject: &[(DnType, &str)]) -> CertificateDer<'static> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        for (kind, value) in subject {
            params.distinguished_name.push(kind.clone(), *value);
        }
        let key = KeyPair::generate().expect("a key");
        params.self_signed(&key).expect("signed").der().clone()
    }

    #[test]
    fn the_common_name_is_found_among_the_other_attributes() {
        let organization = (DnType::OrganizationName, "system:masters");
        let named = certificate(&[organization.clone(), (DnType::CommonName, "apiserver")]);
        assert_eq!(common_name(&named).as_deref(), Some("apiserver"));
        assert_eq!(common_name(&certificate(&[organization])), None);
        assert_eq!(common_name(&named[..named.len() / 2].into()), None);
    }
}
