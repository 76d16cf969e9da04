//! The load generator's non-blocking socket, in plain text or with TLS. The TLS handshake advances within reads and
//! flushes.

use std::collections::HashMap;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::Arc;

use anyhow::Context;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};

/// How nodes are verified, and the name that each one's certificate must have.
#[derive(Debug)]
pub(crate) struct Tls {
    config: Arc<ClientConfig>,
    names: HashMap<SocketAddr, ServerName<'static>>,
}

impl Tls {
    /// Resolves `nodes`, each `HOST:PORT`, and notes the host as the certificate name for each of its addresses.
    pub(crate) fn new<'a>(config: Arc<ClientConfig>, nodes: impl Iterator<Item = &'a String>) -> anyhow::Result<Tls> {
        let mut names = HashMap::new();
        for node in nodes {
            let host = node.rsplit_once(':').unwrap_or_default().0.trim_matches(['[', ']']);
            let name = ServerName::try_from(host.to_owned()).with_context(|| format!("{node} is no name for TLS"))?;
            names.extend(node.to_socket_addrs()?.map(|address| (address, name.clone())));
        }
        Ok(Tls { config, names })
    }
}

pub(crate) struct Socket {
    pub tcp: TcpStream,
    tls: Option<Box<ClientConnection>>,
}

impl Socket {
    pub(crate) fn new(tcp: TcpStream, node: SocketAddr, tls: Option<&Tls>) -> io::Result<Socket> {
        let Some(Tls { config, names }) = tls else {
            return Ok(Socket { tcp, tls: None });
        };
        let name = names.get(&node).cloned().unwrap_or_else(|| node.ip().into());
        let mut tls = ClientConnection::new(Arc::clone(config), name).map_err(io::Error::other)?;
        // rustls needs no buffer limit: the pipeline's depth bounds what is written.
        tls.set_buffer_limit(None);
        let tls = Some(Box::new(tls));
        Ok(Socket { tcp, tls })
    }
}

impl Read for Socket {
    /// Fills less than the buffer only if the socket is empty, or has ended.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else {
            return self.tcp.read(buffer);
        };
        let mut filled = 0;
        while filled < buffer.len() {
            let step = match tls.reader().read(&mut buffer[filled..]) {
                Ok(0) => break,
                Err(error) if error.kind() == ErrorKind::WouldBlock => receive(tls, &mut self.tcp).map(|()| 0),
                step => step,
            };
            match step {
                Ok(count) => filled += count,
                Err(error) if filled == 0 => return Err(error),
                // A lasting error comes again with the next read.
                Err(_) => break,
            }
        }
        Ok(filled)
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.tls {
            Some(tls) => tls.writer().write(bytes),
            None => self.tcp.write(bytes),
        }
    }

    /// Sends as much as the socket takes. Call it again when that is writable.
    fn flush(&mut self) -> io::Result<()> {
        self.tls.as_mut().map_or(Ok(()), |tls| send(tls, &mut self.tcp))
    }
}

fn receive(tls: &mut ClientConnection, tcp: &mut TcpStream) -> io::Result<()> {
    tls.read_tls(tcp)?;
    tls.process_new_packets().map_err(io::Error::other)?;
    send(tls, tcp)
}

fn send(tls: &mut ClientConnection, tcp: &mut TcpStream) -> io::Result<()> {
    while tls.wants_write() {
        match tls.write_tls(tcp) {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
