//! What the tests' clients speak over: TCP, TLS or a Unix socket.

use std::io::Result;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use torc_testkit::wire::{ANSWER_TIME_MAX, Wire, socket};
pub use torc_testkit::wire::{tcp, unix};

/// TLS to a node that must be `localhost` by one of these authorities, in PEM.
#[expect(deprecated, reason = "it takes the provider that the server is built with")]
pub fn tls(address: &str, authorities: &str) -> Result<Wire> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authorities.as_bytes()).flatten());
    let config = ClientConfig::builder()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connection = ClientConnection::new(config.into(), "localhost".try_into().expect("a name"));
    let mut stream = StreamOwned::new(
        connection.expect("a sound configuration"),
        socket(address, ANSWER_TIME_MAX)?,
    );
    stream.conn.complete_io(&mut stream.sock)?;
    Ok(Box::new(stream))
}
