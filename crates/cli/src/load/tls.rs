//! TLS towards the server that `--from` names.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use clap::Args;
use rustls::sign::SingleCertAndKey;
use rustls::{AlertDescription, CertificateError, ClientConfig, Error};
use torc_host::config::home;
use torc_host::http_client::Credentials;
use torc_host::tls::{pem, tls_error};

use crate::failure::Failure;

#[derive(Debug, Args)]
pub(crate) struct TlsArgs {
    /// The CAs that vouch for the server of --from, as PEM [default: those of the system]
    #[arg(long, value_name = "FILE", value_parser = home::parser(), requires = "from")]
    from_ca: Option<PathBuf>,
    /// A client certificate for the server of --from, as PEM
    #[arg(long, value_name = "FILE", value_parser = home::parser(), requires = "from")]
    from_cert: Option<PathBuf>,
    /// The private key of --from-cert [default: in the same file]
    #[arg(long, value_name = "FILE", value_parser = home::parser(), requires = "from_cert")]
    from_key: Option<PathBuf>,
}

impl TlsArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.from_ca.is_some() || self.from_cert.is_some()
    }

    /// `None` for an address without TLS. One with TLS begins with `tls_scheme`.
    pub(crate) fn config(&self, is_tls: bool, tls_scheme: &str) -> Result<Option<Arc<ClientConfig>>, Failure> {
        if is_tls {
            let config = self
                .read()
                .map_err(|error| Failure::local("unreadable", format!("{error:#}")));
            return config.map(|config| Some(Arc::new(config)));
        }
        if self.from_ca.is_some() || self.from_cert.is_some() {
            let why = format!("--from-ca and --from-cert are for TLS; begin the address with {tls_scheme}://");
            return Err(Failure::local("bad_address", why));
        }
        Ok(None)
    }

    fn read(&self) -> anyhow::Result<ClientConfig> {
        let roots = self.from_ca.as_deref().map(|path| {
            let text = pem::read("--from-ca", path)?;
            pem::roots(text.expose()).with_context(|| format!("`--from-ca` ({})", path.display()))
        });
        let trusting = Credentials::new(roots.transpose()?, None).tls();
        let mut config = ClientConfig::clone(&*trusting.ok().context("this system trusts no CA; give --from-ca")?);
        if let Some(certificate) = self.from_cert.as_deref() {
            let key = ("--from-key", self.from_key.as_deref().unwrap_or(certificate));
            let own = pem::certified_key(("--from-cert", certificate), key)?;
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(own));
        }
        Ok(config)
    }
}

/// What to do about an error of TLS.
pub(crate) fn advice(error: &io::Error) -> Option<&'static str> {
    use AlertDescription::{BadCertificate, CertificateExpired, CertificateRequired, HandshakeFailure, UnknownCA};
    match tls_error(error)? {
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            Some("--from-ca names the CA that has signed its certificate")
        }
        Error::AlertReceived(
            CertificateRequired | HandshakeFailure | BadCertificate | CertificateExpired | UnknownCA,
        ) => Some("--from-cert and --from-key name a client certificate that it accepts"),
        _ => None,
    }
}
