//! A client's connection, whose bytes pass the [`AuthorityFilter`] on their way to hyper.

use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use http::uri::Authority;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use torc_etcd::protocol::authority::AuthorityFilter;

use crate::shell::net::stream::Stream;

/// The filter gets so much at a time. A byte of compressed headers can stand for thousands.
const PIECE_BYTES: usize = 1 << 10;

pub struct Filtered {
    stream: Stream,
    /// `None` once the bytes pass as they are.
    filter: Option<Box<AuthorityFilter>>,
    filtered: BytesMut,
}

impl Filtered {
    pub fn new(stream: Stream) -> Self {
        let filter = AuthorityFilter::new(|authority| Authority::try_from(authority).is_ok());
        Self {
            stream,
            filter: Some(Box::new(filter)),
            filtered: BytesMut::new(),
        }
    }
}

impl AsyncRead for Filtered {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        let this = self.get_mut();
        while this.filtered.is_empty() {
            let Some(filter) = &mut this.filter else {
                return Pin::new(&mut this.stream).poll_read(context, out);
            };
            let mut piece = [0; PIECE_BYTES];
            let mut piece = ReadBuf::new(&mut piece);
            ready!(Pin::new(&mut this.stream).poll_read(context, &mut piece))?;
            if piece.filled().is_empty() {
                break;
            }
            let pushed = filter.push(piece.filled(), &mut this.filtered);
            pushed.map_err(|_| Error::new(ErrorKind::InvalidData, "a request's headers are malformed or too long"))?;
            this.filter.take_if(|filter| filter.is_done());
        }
        out.put_slice(&this.filtered.split_to(out.remaining().min(this.filtered.len())));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Filtered {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
