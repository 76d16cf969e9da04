//! Why a TLS handshake has failed, in words for the operator.

use rustls::{AlertDescription, CertificateError, Error};

use crate::tls::peers::Realm;

/// The verdict of TLS inside an error of the socket; `None` if the connection merely broke.
pub fn tls_error(error: &std::io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// True if a certificate is refused because it is marked as an authority's.
pub fn is_authority_as_server(why: &CertificateError) -> bool {
    // rustls has no variant for this error of webpki.
    matches!(why, CertificateError::Other(other) if format!("{other:?}").contains("CaUsedAsEndEntity"))
}

/// What went wrong with the other node, and what to do.
pub fn why_link_failed(error: &Error, realm: &Realm) -> String {
    use AlertDescription::{BadCertificate, CertificateExpired, DecryptError, UnknownCA};
    use CertificateError::{BadSignature, NotValidForNameContext, UnknownIssuer};
    let name = realm.name.to_str();
    let is_of_tokens = realm.is_of_tokens();
    let same_token = "give all nodes the same `token_file`; each logs its tokens' fingerprints when it reads them";
    match error {
        Error::InvalidCertificate(UnknownIssuer | BadSignature) if is_of_tokens => {
            let port = "or that is no peer port (base port + 1)";
            format!("its certificate comes from another token than this node's, {port}; {same_token}")
        }
        Error::AlertReceived(UnknownCA | BadCertificate | DecryptError) if is_of_tokens => {
            format!("it does not trust this node's token; {same_token}")
        }
        Error::InvalidCertificate(UnknownIssuer | BadSignature) => {
            "its certificate is not signed by this node's `tls.peer_ca_file`; give all nodes the same authorities"
                .into()
        }
        Error::InvalidCertificate(NotValidForNameContext { .. } | CertificateError::NotValidForName) => {
            format!("its certificate lacks the name '{name}' (`tls.peer_name`); issue it one with that name")
        }
        Error::InvalidCertificate(why) if is_authority_as_server(why) => {
            "its certificate is marked as a CA's, as `openssl req -x509` does; issue its `tls.peer_cert_file` with \
             basicConstraints=CA:FALSE"
                .into()
        }
        Error::InvalidCertificate(why) => format!("its certificate is refused: {why}; renew its `tls.peer_cert_file`"),
        Error::AlertReceived(UnknownCA | DecryptError) => {
            "this node's certificate is not signed by its `tls.peer_ca_file`; give all nodes the same authorities"
                .into()
        }
        Error::AlertReceived(CertificateExpired) => {
            "by its clock this node's certificate is not valid today; renew `tls.peer_cert_file`, or set the clocks"
                .into()
        }
        Error::AlertReceived(BadCertificate) => {
            format!("it refuses this node's certificate; see that its `tls.peer_name` is '{name}' too")
        }
        Error::NoCertificatesPresented => {
            "it shows no certificate; if it is a client, its port is base port + 2 for HTTP, + 3 for Redis".into()
        }
        other => format!("TLS has failed: {other}"),
    }
}

/// What went wrong with a client, and what to do. Clients say little about why they refuse a certificate.
pub fn why_client_failed(error: &std::io::Error) -> String {
    let advice = "give it the authority that `torc tls ca` prints, and see that it calls this node by a name in the \
        certificate (`tls.names`)";
    match tls_error(error) {
        Some(Error::PeerIncompatible(why)) => format!("the client lacks TLS 1.2 or a modern cipher: {why:?}"),
        Some(Error::AlertReceived(alert)) => {
            format!("the client refuses this node's certificate ({alert:?}); {advice}")
        }
        Some(Error::InvalidCertificate(why)) => format!(
            "this node refuses the client's certificate ({why}); it must be X.509 version 3, valid today, not marked \
             as a CA's, and signed by an authority of `etcd.client_ca_file`"
        ),
        Some(_) | None => format!("{error}; if the client refuses this node's certificate, {advice}"),
    }
}
