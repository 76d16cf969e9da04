//! What the tests' clients speak over: TCP, TLS or a Unix socket.

use std::io::{Read, Result, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

/// Longer than any deadline a request may ask for.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(70);

pub trait Stream: Read + Write + Send + Sync {}
impl<T: Read + Write + Send + Sync> Stream for T {}

pub type Wire = Box<dyn Stream>;

fn socket(address: &str) -> Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(ANSWER_TIME_MAX))?;
    stream.set_write_timeout(Some(ANSWER_TIME_MAX))?;
    Ok(stream)
}

pub fn tcp(address: &str) -> Result<Wire> {
    Ok(Box::new(socket(address)?))
}

pub fn unix(path: &Path) -> Result<Wire> {
    let stream = UnixStream::connect(path)?;
    stream.set_read_timeout(Some(ANSWER_TIME_MAX))?;
    Ok(Box::new(stream))
}

/// TLS to a node that must be `localhost` by one of these authorities, in PEM.
#[expect(deprecated, reason = "it takes the provider that the server is built with")]
pub fn tls(address: &str, authorities: &str) -> Result<Wire> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authorities.as_bytes()).flatten());
    let config = ClientConfig::builder()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connection = ClientConnection::new(config.into(), "localhost".try_into().expect("a name"));
    let mut stream = StreamOwned::new(connection.expect("a sound configuration"), socket(address)?);
    stream.conn.complete_io(&mut stream.sock)?;
    Ok(Box::new(stream))
}
