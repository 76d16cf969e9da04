//! Verification of servers: rustls's own, with one addition. `openssl req -x509` marks a self-signed certificate as an
//! authority, and rustls lets no server show such a one. Other clients accept it if they trust that very certificate,
//! and so does this one. Whoever has an authority's key could issue any certificate, so no more is trusted than before.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::tls::{is_authority_as_server, provider};

#[derive(Debug)]
pub(crate) struct Verifier {
    usual: Arc<WebPkiServerVerifier>,
    roots: Arc<RootCertStore>,
}

impl Verifier {
    /// There must be at least one root.
    pub(crate) fn new(roots: RootCertStore) -> Self {
        let roots = Arc::new(roots);
        let usual = WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), provider()).build();
        let usual = usual.expect("there is a root, and no revocation list");
        Self { usual, roots }
    }

    /// True if the certificate has the subject and the key of a root that may vouch for any name.
    fn is_root(&self, certificate: &CertificateDer<'_>) -> bool {
        let mut shown = RootCertStore::empty();
        shown.add(certificate.clone()).is_ok()
            && (shown.roots.iter()).all(|root| root.name_constraints.is_none() && self.roots.roots.contains(root))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.usual.verify_server_cert(shown, intermediates, name, ocsp, now) {
            // rustls has checked the dates before it raises this error, but not the name.
            Err(Error::InvalidCertificate(why)) if is_authority_as_server(&why) && self.is_root(shown) => {
                verify_server_name(&ParsedCertificate::try_from(shown)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// What `openssl req -x509` makes for localhost, valid from 2020 to 2030.
    fn self_signed() -> CertificateDer<'static> {
        let mut params = rcgen::CertificateParams::new(["localhost".to_owned()]).expect("a name");
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.not_before = rcgen::date_time_ymd(2020, 1, 1);
        params.not_after = rcgen::date_time_ymd(2030, 1, 1);
        let key = rcgen::KeyPair::generate().expect("a key");
        params.self_signed(&key).expect("signed").der().clone()
    }

    #[test]
    fn a_trusted_self_signed_certificate_holds_for_its_name_and_its_time_alone() {
        let trusted = self_signed();
        let mut roots = RootCertStore::empty();
        roots.add(trusted.clone()).expect("a root");
        let verifier = Verifier::new(roots);
        let accepts = |shown, name: &str, year: u64| {
            let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 31_557_600));
            let name = ServerName::try_from(name).expect("a name");
            verifier.verify_server_cert(shown, &[], &name, &[], now).is_ok()
        };
        let of_another_key = self_signed();
        assert!(accepts(&trusted, "localhost", 2025));
        assert!(!accepts(&trusted, "elsewhere", 2025));
        assert!(!accepts(&trusted, "localhost", 2019));
        assert!(!accepts(&trusted, "localhost", 2031));
        assert!(!accepts(&of_another_key, "localhost", 2025));
    }
}
