//! The one type of connection, for clients and peers alike: plain TCP, TLS, or the admin socket.

use std::io::{ErrorKind, IoSlice, Result};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, AsyncWriteExt, Interest, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsStream;

/// The most encrypted bytes that TLS buffers while the socket takes no more.
const TLS_UNSENT_BYTES_MAX: usize = 32 << 10;

#[derive(Debug)]
pub enum Stream {
    Tcp(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
    Unix(UnixStream),
}

impl Stream {
    pub fn of_tls(mut tls: TlsStream<TcpStream>) -> Self {
        match &mut tls {
            TlsStream::Client(client) => client.get_mut().1.set_buffer_limit(Some(TLS_UNSENT_BYTES_MAX)),
            TlsStream::Server(server) => server.get_mut().1.set_buffer_limit(Some(TLS_UNSENT_BYTES_MAX)),
        }
        Self::Tls(Box::new(tls))
    }

    /// Shuts the connection down, and drains what the client still sends. Closing a socket with unread bytes resets it,
    /// which can destroy a reply that the client has not read yet.
    pub async fn linger(&mut self, time_max: Duration) {
        let ended = async {
            self.shutdown().await?;
            tokio::io::copy(self, &mut tokio::io::sink()).await
        };
        drop(tokio::time::timeout(time_max, ended).await);
    }

    /// The TCP socket below it, for its options.
    pub fn socket(&self) -> Option<&TcpStream> {
        match self {
            Self::Tcp(socket) => Some(socket),
            Self::Tls(tls) => Some(tls.get_ref().0),
            Self::Unix(_) => None,
        }
    }

    /// Has TCP probe the other side once it has been silent for this time, so that a dead one is noticed.
    pub fn keep_alive(&self, time: Duration) {
        let keepalive = TcpKeepalive::new()
            .with_time(time)
            .with_interval(Duration::from_secs(10));
        if let Some(Err(error)) = (self.socket()).map(|socket| SockRef::from(socket).set_tcp_keepalive(&keepalive)) {
            tracing::debug!(%error, "cannot set SO_KEEPALIVE");
        }
    }

    /// Holds the last bytes back, so that they arrive together with the end of the connection.
    pub fn cork(&self) {
        #[cfg(target_os = "linux")]
        if let Some(Err(error)) = (self.socket()).map(|socket| socket2::SockRef::from(socket).set_tcp_cork(true)) {
            tracing::debug!(%error, "cannot set TCP_CORK");
        }
    }

    /// The memory held by bytes that were written and still need a flush. Only TLS buffers any.
    pub fn unsent_bytes(&self) -> usize {
        match self {
            Self::Tls(tls) if tls.get_ref().1.wants_write() => TLS_UNSENT_BYTES_MAX,
            Self::Tls(_) | Self::Tcp(_) | Self::Unix(_) => 0,
        }
    }

    /// Waits until the stream is probably readable.
    pub fn poll_read_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        match self {
            Self::Tcp(socket) => socket.poll_read_ready(context),
            Self::Unix(socket) => socket.poll_read_ready(context),
            // The socket does not know of what TLS has decrypted already.
            Self::Tls(_) => self.poll_has_more(context).map_ok(drop),
        }
    }

    /// Waits for a byte without taking it; false at the end of the stream.
    pub fn poll_has_more(&mut self, context: &mut Context<'_>) -> Poll<Result<bool>> {
        match self {
            Self::Tcp(socket) => socket
                .poll_peek(context, &mut ReadBuf::new(&mut [0]))
                .map_ok(|count| count > 0),
            Self::Unix(socket) => socket.poll_read_ready(context).map_ok(|()| true),
            Self::Tls(tls) => Poll::Ready(match ready!(Pin::new(&mut **tls).poll_fill_buf(context)) {
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(false),
                filled => filled.map(|bytes| !bytes.is_empty()),
            }),
        }
    }

    /// True once the other end has reset the connection, or keepalive has given it up. A read does not tell that after
    /// the end of the stream.
    pub fn is_broken(&self) -> bool {
        self.socket().is_some_and(|socket| socket.peer_addr().is_err())
    }

    /// True if the other end has closed its direction, even behind bytes that were not read.
    pub fn is_read_closed(&self, context: &mut Context<'_>) -> bool {
        let ready = self
            .socket()
            .map(|socket| pin!(socket.ready(Interest::READABLE)).poll(context));
        matches!(ready, Some(Poll::Ready(Ok(ready))) if ready.is_read_closed())
    }
}

impl AsyncRead for Stream {
    #[inline]
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        match self.get_mut() {
            Self::Tcp(socket) => Pin::new(socket).poll_read(context, into),
            Self::Unix(socket) => Pin::new(socket).poll_read(context, into),
            Self::Tls(tls) => Poll::Ready(match ready!(Pin::new(tls).poll_read(context, into)) {
                // Most clients close without TLS's `close_notify`. Treating that as a normal end is safe, since every
                // protocol here detects a truncated request.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(()),
                read => read,
            }),
        }
    }
}

impl Stream {
    #[inline]
    fn writer(self: Pin<&mut Self>) -> Pin<&mut (dyn AsyncWrite + Unpin)> {
        Pin::new(match self.get_mut() {
            Self::Tcp(socket) => socket,
            Self::Tls(tls) => tls,
            Self::Unix(socket) => socket,
        })
    }
}

impl AsyncWrite for Stream {
    #[inline]
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        self.writer().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        self.writer().poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.writer().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.writer().poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_connection_that_is_half_closed_is_broken_only_by_a_reset() -> Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut client = TcpStream::connect(listener.local_addr()?).await?;
        let mut stream = Stream::Tcp(listener.accept().await?.0);
        client.shutdown().await?;
        assert_eq!(stream.read(&mut [0]).await?, 0);
        assert!(!stream.is_broken());
        drop(client);
        // Like a keepalive probe, this byte meets no socket.
        stream.write_all(b"x").await?;
        let broken = async {
            while !stream.is_broken() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        Ok(tokio::time::timeout(Duration::from_secs(60), broken).await?)
    }
}
