//! Certificates and private keys in PEM files.

use std::path::Path;

use anyhow::{Context, anyhow, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{InconsistentKeys, RootCertStore};
use torc_core::access::Secret;

use crate::files::secrets;
use crate::tls::provider;

/// The certificates in a text, in order.
///
/// # Errors
/// It has none, or a broken one.
pub fn certificates(text: &[u8]) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let text = unindented(text);
    // The parser's errors repeat lines, and the text may hold a key too.
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.expose()).collect();
    let found = found.ok().context("a PEM block in it is cut short or damaged")?;
    ensure!(
        !found.is_empty(),
        "it has no block that begins with -----BEGIN CERTIFICATE-----"
    );
    Ok(found)
}

/// The certificates in a text, as authorities to trust.
///
/// # Errors
/// It has none, or a broken one.
pub fn roots(text: &[u8]) -> anyhow::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for (number, certificate) in (1..).zip(certificates(text)?) {
        roots
            .add(certificate)
            .with_context(|| format!("certificate {number} in it can't be read"))?;
    }
    Ok(roots)
}

/// The text of a PEM file. `setting` names the file in errors.
///
/// # Errors
/// Why it can't be read.
pub fn read(setting: &str, path: &Path) -> anyhow::Result<Secret> {
    secrets::read_text(path).with_context(|| format!("`{setting}` ({}) can't be read as PEM", path.display()))
}

/// A certificate chain with its key. Each file comes with the name of its setting.
///
/// # Errors
/// Which file is wrong, and how.
pub fn certified_key(chain: (&str, &Path), key: (&str, &Path)) -> anyhow::Result<CertifiedKey> {
    let named = |(setting, path): (&str, &Path)| format!("`{setting}` ({})", path.display());
    let certificates = certificates(read(chain.0, chain.1)?.expose()).with_context(|| named(chain))?;
    let private = private_key(read(key.0, key.1)?.expose()).with_context(|| named(key))?;
    CertifiedKey::from_der(certificates, private, &provider()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => anyhow!(
            "{} is not the key of the first certificate in {}; the key's own certificate must come first",
            named(key),
            named(chain)
        ),
        rustls::Error::InvalidCertificate(why) => anyhow!(
            "{}: its first certificate can't be used ({why}); it must be X.509 version 3, with extensions",
            named(chain)
        ),
        _ => anyhow!(
            "{}: use an RSA key of 2048 to 4096 bits, P-256, P-384 or Ed25519",
            named(key)
        ),
    })
}

fn private_key(text: &[u8]) -> anyhow::Result<PrivateKeyDer<'static>> {
    let has = |marker: &str| memchr::memmem::find(text, marker.as_bytes()).is_some();
    if has("BEGIN ENCRYPTED") || has("Proc-Type: 4,ENCRYPTED") {
        bail!("the key is encrypted; `openssl pkey -in FILE -out NEW` removes its passphrase");
    }
    let key = PrivateKeyDer::from_pem_slice(unindented(text).expose());
    key.ok().context("it has no whole PEM block of a private key")
}

/// PEM that was pasted from YAML or a web page has spaces around its lines.
fn unindented(text: &[u8]) -> Secret {
    let lines: Vec<&[u8]> = text
        .split(|byte| b"\r\n".contains(byte))
        .map(<[u8]>::trim_ascii)
        .collect();
    Secret::new(lines.join(&b'\n'))
}

/// One certificate as PEM.
pub fn encode(certificate: &[u8]) -> String {
    // 48 bytes make a line of 64 characters.
    let lines: String = certificate
        .chunks(48)
        .map(|line| STANDARD.encode(line) + "\n")
        .collect();
    format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
}
