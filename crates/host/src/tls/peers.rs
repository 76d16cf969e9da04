//! Mutual TLS 1.3 between nodes. A *realm* is one source of trust, and a node has up to two: its tokens (secrets that
//! all nodes share, from which an authority is derived), and the operator's own authority. Each has its own roots and
//! its own name, and a caller chooses one by that name (SNI), so neither can vouch for the other.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use rustls::client::Resumption;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{ClientConfig, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig, SignatureScheme};

use crate::tls::token::{PEER_NAME, Token};
use crate::tls::{pem, provider};

/// One way in which nodes prove themselves to one another.
#[derive(Debug)]
pub struct Realm {
    /// The name that both ends must have in their certificates.
    pub name: ServerName<'static>,
    pub server: Arc<ServerConfig>,
    pub client: Arc<ClientConfig>,
    /// The certificate that this node shows, with its key.
    pub own: Arc<CertifiedKey>,
    roots: Arc<RootCertStore>,
    verifier: Arc<NamedCaller>,
}

impl Realm {
    /// The realm of these tokens. `kept` is this node's present certificate, passed if the first token is unchanged.
    /// Without it, a new one is issued from the first token.
    ///
    /// # Errors
    /// The system has no randomness.
    pub(crate) fn of_tokens(tokens: &[Token], kept: Option<Arc<CertifiedKey>>) -> anyhow::Result<Self> {
        let mut roots = RootCertStore::empty();
        for token in tokens {
            roots.add(token.authority()?)?;
        }
        let own = match kept {
            Some(own) => own,
            None => tokens.first().context("there is no token")?.issue()?.into(),
        };
        Self::new(PEER_NAME, roots, own)
    }

    /// The realm of the operator's own authority.
    ///
    /// # Errors
    /// Which file is wrong, and how. That includes a certificate which this node would itself refuse.
    pub(crate) fn of_files(name: &str, ca: &Path, certificate: &Path, key: &Path) -> anyhow::Result<Self> {
        let roots = pem::roots(pem::read("tls.peer_ca_file", ca)?.expose());
        let roots = roots.with_context(|| format!("`tls.peer_ca_file` ({})", ca.display()))?;
        let own = pem::certified_key(("tls.peer_cert_file", certificate), ("tls.peer_key_file", key))?;
        let realm = Self::new(name, roots, own.into())?;
        realm.verify(&realm.own.cert).map_err(|error| {
            anyhow!(
                "`tls.peer_cert_file` ({}) would be refused by other nodes: {error}. It must be signed by \
                 `tls.peer_ca_file`, name '{name}' (`tls.peer_name`) in its subjectAltName, allow both serverAuth and \
                 clientAuth, and be valid today",
                certificate.display()
            )
        })?;
        Ok(realm)
    }

    fn new(name: &str, roots: RootCertStore, own: Arc<CertifiedKey>) -> anyhow::Result<Self> {
        let name = ServerName::try_from(name.to_owned())?;
        let roots = Arc::new(roots);
        let verifier = Arc::new(NamedCaller {
            chains: WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider()).build()?,
            name: name.clone(),
        });
        let resolver = Arc::new(SingleCertAndKey::from(Arc::clone(&own)));
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(Arc::<NamedCaller>::clone(&verifier))
            .with_cert_resolver(Arc::<SingleCertAndKey>::clone(&resolver));
        let mut client = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])?
            .with_root_certificates(Arc::clone(&roots))
            .with_client_cert_resolver(resolver);
        // A resumed session would outlive the token that it rests on.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        client.resumption = Resumption::disabled();
        Ok(Self {
            name,
            server: server.into(),
            client: client.into(),
            own,
            roots,
            verifier,
        })
    }

    pub fn is_of_tokens(&self) -> bool {
        self.name.to_str() == PEER_NAME
    }

    /// True if both trust the same authorities and show the same certificate.
    pub fn is_like(&self, other: &Self) -> bool {
        self.roots.roots == other.roots.roots && self.own.cert == other.own.cert
    }

    /// Whether a node with this chain would be let in now, at either end of a link.
    ///
    /// # Errors
    /// Why not.
    pub fn verify(&self, chain: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
        let (leaf, intermediates) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        let now = UnixTime::now();
        let algorithms = provider().signature_verification_algorithms.all;
        self.verifier.verify_client_cert(leaf, intermediates, now)?;
        let leaf = ParsedCertificate::try_from(leaf)?;
        rustls::client::verify_server_cert_signed_by_trust_anchor(&leaf, &self.roots, intermediates, now, algorithms)
    }
}

/// A verifier of client certificates that also demands the realm's name. rustls's own does not look at names, so the
/// holder of any certificate that the authority has signed could join.
#[derive(Debug)]
struct NamedCaller {
    chains: Arc<dyn ClientCertVerifier>,
    name: ServerName<'static>,
}

impl ClientCertVerifier for NamedCaller {
    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let verified = self.chains.verify_client_cert(leaf, intermediates, now)?;
        rustls::client::verify_server_name(&ParsedCertificate::try_from(leaf)?, &self.name)?;
        Ok(verified)
    }

    /// An unauthenticated caller is not told which authorities this node trusts.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
