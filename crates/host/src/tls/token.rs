//! The cluster's token, a secret that all nodes share, and the certificate authority that follows from it. Every node
//! derives the same authority and issues its own certificate, so the token never travels and nothing expires.

use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use rcgen::{ExtendedKeyUsagePurpose, Issuer, KeyPair, PKCS_ED25519, SanType};
use ring::hkdf::{HKDF_SHA256, Salt};
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use torc_core::access::Secret;

use crate::files::secrets;
use crate::tls::{END_OF_TIME, authority_params, certified, date, fingerprint, leaf_params};

/// The name in all certificates that come from a token. No host has it (RFC 6761).
pub const PEER_NAME: &str = "peer.torc.invalid";
const DIGITS: usize = 64;
/// The most tokens in a file. A rotation needs two.
const TOKENS_MAX: usize = 8;
/// These two can never change: nodes of different releases must derive the same authority.
const SALT: &[u8] = b"torc";
const PURPOSE: &[u8] = b"peer certificate authority 1";
/// What precedes the seed in the PKCS #8 form of an Ed25519 key (RFC 8410, section 7).
const PKCS8_PREFIX: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

/// 64 hex digits, in lower case.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token(Secret);

impl Token {
    /// Draws a new token.
    ///
    /// # Errors
    /// The system has no randomness.
    pub fn draw() -> anyhow::Result<Self> {
        secrets::draw().map(Self)
    }

    /// Reads a token. A passphrase is refused: anybody could test guesses against any node's certificate, offline.
    ///
    /// # Errors
    /// Why the text is no token. The error does not repeat it.
    pub fn parse(text: &[u8]) -> anyhow::Result<Self> {
        let advice = "a token is 64 random hex digits, from `torc token new FILE` or `openssl rand -hex 32`";
        ensure!(
            text.iter().all(u8::is_ascii_hexdigit),
            "it has characters other than hex digits; {advice}"
        );
        ensure!(text.len() == DIGITS, "it has {} digits; {advice}", text.len());
        Ok(Self(Secret::new(text.to_ascii_lowercase())))
    }

    /// The tokens of a file. The node's own certificate is issued from the first, and certificates from any of them are
    /// trusted.
    ///
    /// # Errors
    /// It can't be read, or a line is no token. The caller names the file.
    pub fn read_all(path: &Path) -> anyhow::Result<Vec<Self>> {
        let lines = secrets::read_lines(path)?;
        ensure!(
            lines.len() <= TOKENS_MAX,
            "it has more than {TOKENS_MAX} lines; delete the old tokens"
        );
        let parse = |(number, line): &(usize, Secret)| {
            Self::parse(line.expose()).with_context(|| format!("line {number} is no token"))
        };
        lines.iter().map(parse).collect()
    }

    /// The line of a token file.
    pub fn line(&self) -> Secret {
        Secret::new([self.0.expose(), b"\n"].concat())
    }

    /// Identifies the token without revealing it.
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.key())
    }

    /// The certificate of its authority.
    pub(super) fn authority(&self) -> anyhow::Result<CertificateDer<'static>> {
        let key = self.key();
        Ok(authority_params("peer", &key).self_signed(&key)?.der().clone())
    }

    /// A new certificate for this node, valid whatever any clock says.
    pub(super) fn issue(&self) -> anyhow::Result<CertifiedKey> {
        let name = SanType::DnsName(PEER_NAME.try_into().map_err(|error| anyhow!("{error}"))?);
        let mut params = leaf_params("Torc node".into(), vec![name]);
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        params.not_before = date(0)?;
        params.not_after = date(END_OF_TIME)?;
        let own = KeyPair::generate_for(&PKCS_ED25519)?;
        let key = self.key();
        let issuer = Issuer::new(authority_params("peer", &key), key);
        certified(&params.signed_by(&own, &issuer)?, &own)
    }

    fn key(&self) -> KeyPair {
        let mut pkcs8 = [&PKCS8_PREFIX[..], &[0; 32]].concat();
        let extracted = Salt::new(HKDF_SHA256, SALT).extract(self.0.expose());
        let expanded = extracted.expand(&[PURPOSE], HKDF_SHA256);
        let filled = expanded.and_then(|seed| seed.fill(&mut pkcs8[PKCS8_PREFIX.len()..]));
        filled.expect("one block of HKDF is a seed");
        let pkcs8 = Secret::new(pkcs8);
        KeyPair::from_pkcs8_der_and_sign_algo(&pkcs8.expose().into(), &PKCS_ED25519).expect("any 32 bytes are a seed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value comes from `openssl kdf` and `openssl pkey`.
    #[test]
    fn a_token_has_this_authority_for_ever_in_either_case() {
        for text in ["0123456789abcdef", "0123456789ABCDEF"] {
            let token = Token::parse(text.repeat(4).as_bytes()).expect("a token");
            assert_eq!(token.fingerprint(), "5c52f6103dbe8f33");
        }
    }

    #[test]
    fn a_passphrase_is_no_token() {
        for text in ["correct horse battery staple", &"a".repeat(63), &"g".repeat(64)] {
            let error = Token::parse(text.as_bytes()).expect_err("refused").to_string();
            assert!(error.contains("torc token new") && !error.contains(text), "{error}");
        }
    }
}
