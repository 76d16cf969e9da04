//! Turns errors of TLS, a missing key or a missing permission into messages that say what to do. A *profile* is the
//! file that gives the command line a cluster's addresses, its CA and a user's key.

use std::io::ErrorKind;

use rustls::{CertificateError, Error};
use torc_host::http_client::{ConnectError, Credentials, Endpoint};
use torc_host::tls::{is_authority_as_server, tls_error};

use crate::failure::{CallError, Failure};

const GIVE_CA: &str = "save what `torc tls ca` prints on a node, or the CA of its `tls.cert_file`, and name it as \
                       `ca_file` in a profile (--profile)";

/// Why a node could not be connected to.
pub(crate) fn of_connection(failure: &ConnectError, endpoint: &Endpoint, credentials: &Credentials) -> CallError {
    let barred = |error, why| CallError::Barred { error, why };
    match failure {
        ConnectError::Socket(error) if error.kind() == ErrorKind::PermissionDenied && endpoint.address().is_none() => {
            let why = format!(
                "{endpoint} is only for root and the node's account; use sudo, or a profile with a key (--profile)"
            );
            barred("forbidden", why)
        }
        ConnectError::Handshake(error) => match tls_error(error) {
            Some(error) => barred("tls_failed", of_tls(error, endpoint, credentials)),
            None => CallError::NotSent(format!(
                "{endpoint} hangs up during the TLS handshake: it is a peer port (base port + 1), or the node stops, \
                 or it has no certificate until its cluster is founded or secured"
            )),
        },
        ConnectError::NoRoots => barred("tls_failed", format!("{failure} to verify {endpoint} by; {GIVE_CA}")),
        ConnectError::KeyExposed => {
            let why = format!("the key was not sent to {endpoint}: {failure}; {GIVE_CA}");
            barred("tls_required", why)
        }
        ConnectError::BadKey => barred("bad_profile", failure.to_string()),
        ConnectError::Socket(_) | ConnectError::Timeout => {
            CallError::NotSent(format!("cannot connect to {endpoint}: {failure}"))
        }
    }
}

fn of_tls(error: &Error, endpoint: &Endpoint, credentials: &Credentials) -> String {
    use CertificateError::{
        BadSignature, InvalidPurpose, InvalidPurposeContext, NotValidForName, NotValidForNameContext, UnknownIssuer,
    };
    match error {
        Error::InvalidCertificate(UnknownIssuer | BadSignature) if credentials.has_roots() => format!(
            "the certificate of {endpoint} does not come from the profile's CA: this is another cluster or no HTTP \
             port, or the CA was rotated; `torc tls ca` on a node prints the one in use, unless the node has a \
             `tls.cert_file`"
        ),
        Error::InvalidCertificate(UnknownIssuer | BadSignature) => {
            format!("the certificate of {endpoint} comes from no CA that this system knows; {GIVE_CA}")
        }
        Error::InvalidCertificate(why @ (NotValidForName | NotValidForNameContext { .. })) => format!(
            "the certificate of {endpoint} does not name that host ({why}); use one of its names, or add the host to \
             `tls.names` of the node, or to the subjectAltName of its `tls.cert_file`"
        ),
        Error::InvalidCertificate(why) if is_authority_as_server(why) => format!(
            "the certificate of {endpoint} is marked as a CA's, as a self-signed one is, and is not trusted itself; \
             name that very certificate as `ca_file` in a profile (--profile), or issue the node one with \
             basicConstraints=CA:FALSE"
        ),
        Error::InvalidCertificate(why @ (InvalidPurpose | InvalidPurposeContext { .. })) => format!(
            "the certificate of {endpoint} is not meant for a server ({why}); issue its `tls.cert_file` with \
             extendedKeyUsage=serverAuth"
        ),
        Error::InvalidCertificate(why) => {
            format!("the certificate of {endpoint} is refused ({why}); look at both clocks, and at `tls.cert_file`")
        }
        Error::InvalidMessage(_) => format!(
            "{endpoint} answers in plain text: it is not secured, or has no certificate yet; give it a `token_file`, \
             or ask it without https:// and without a profile that has a CA. --addr takes its base port + 2"
        ),
        other => format!("TLS with {endpoint} has failed: {other}; see the node's log"),
    }
}

/// Adds advice in the command line's terms to a node's refusal, if that is about a key, a permission or missing TLS.
pub(crate) fn with_advice(refusal: Failure, endpoint: &Endpoint, credentials: &Credentials) -> Failure {
    let has_key = credentials.key().is_some();
    let words = match refusal.error["error"].as_str() {
        _ if endpoint.address().is_none() => return refusal,
        Some("forbidden") if has_key => return refusal,
        Some("forbidden") => return refusal.with_advice("on a node's machine, use --addr unix:DIR/admin.sock"),
        Some("unauthenticated") if has_key => {
            "does not know the profile's key: it is revoked, or of another cluster; an admin makes a new one with \
             `torc user key add USER --save-profile FILE`"
        }
        Some("unauthenticated") => {
            "is secured, and needs a key: give --profile FILE or TORC_PROFILE, with `key` or `key_file` in it. On the \
             node's machine, sudo or --addr unix:DIR/admin.sock needs none, and `torc user create USER --save-profile \
             FILE` writes such a file"
        }
        Some("tls_required") => {
            "is secured, and takes only TLS from other machines: give --profile FILE, which `torc user create USER \
             --save-profile FILE` writes on the node's machine"
        }
        Some(_) | None => return refusal,
    };
    refusal.reworded(|_| format!("{endpoint} {words}"))
}
