//! Writes the responses of one call, and its end: gRPC's frames and trailers, or the gateway's JSON.

use std::collections::VecDeque;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use futures_util::stream::LocalBoxStream;
use futures_util::{StreamExt, TryStreamExt};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use hyper::body::{Body, Frame, SizeHint};
use serde_json::{Value, json};
use torc_etcd::protocol::grpc;
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Error, Result};

use super::chunk::Chunk;
use super::connection::{Connection, Held, Transfer};
use super::requests::Codec;

/// A response is handed to hyper in pieces of this size, so that it stays counted until the client has read it.
const PIECE_BYTES: usize = 64 << 10;
/// A response with more bytes of events shares them with others. A shorter one is copied, so that it keeps no page.
const COPIED_BYTES_MAX: usize = 1 << 20;
const GRPC: HeaderValue = HeaderValue::from_static("application/grpc");
const JSON: HeaderValue = HeaderValue::from_static("application/json");
const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");

/// An encoded response, in two parts so that the second need not be copied.
#[derive(Default)]
pub struct Encoded {
    pub front: Vec<u8>,
    pub rest: Bytes,
    /// The events of a watch, in the call's codec. They are counted where they are shared.
    pub events: Vec<Bytes>,
}

/// What a method answers.
pub enum Answer {
    One(Encoded),
    /// An error ends the call.
    Stream(LocalBoxStream<'static, Result<Encoded>>),
    /// One response in pieces, which are in the call's codec already. An error breaks it off.
    Pieces(LocalBoxStream<'static, Result<Bytes>>),
}

/// The body of an HTTP response.
#[derive(Default)]
pub struct Responses {
    pieces: VecDeque<Bytes>,
    stream: Option<(LocalBoxStream<'static, Result<Encoded>>, Codec, Method)>,
    /// The stream has the pieces of one response.
    is_in_pieces: bool,
    trailers: Option<HeaderMap>,
    /// The length of a body that is known from the start, and has no trailers.
    length: Option<u64>,
    held: Option<Rc<Held>>,
}

impl Responses {
    pub fn of(connection: &Rc<Connection>, codec: Codec, method: Method, answer: Answer) -> Response<Self> {
        let mut body = Self {
            held: Some(Rc::new(Held::new(connection))),
            ..Self::default()
        };
        match answer {
            Answer::Stream(stream) => body.stream = Some((stream, codec, method)),
            Answer::Pieces(pieces) => {
                let piece = |rest| Encoded {
                    rest,
                    ..Encoded::default()
                };
                body.is_in_pieces = true;
                body.stream = Some((pieces.map_ok(piece).boxed_local(), codec, method));
            }
            Answer::One(encoded) => match body.push(encoded, codec, method) {
                Err(error) => return Self::failure(codec, &error),
                Ok(()) if codec == Codec::Grpc => body.trailers = Some(status(None)),
                Ok(()) => body.length = Some(body.unsent_bytes() as u64),
            },
        }
        body.with_head(200, if codec == Codec::Grpc { GRPC } else { JSON })
    }

    /// A call that fails before its first response. gRPC then has its status in the head.
    pub fn failure(codec: Codec, error: &Error) -> Response<Self> {
        if codec == Codec::Json {
            return Self::document(error.code.http_status(), &json_of(error));
        }
        let mut response = Self::default().with_head(200, GRPC);
        response.headers_mut().extend(status(Some(error)));
        response
    }

    pub fn document(status: u16, document: &Value) -> Response<Self> {
        let text = Bytes::from(document.to_string());
        let body = Self {
            length: Some(text.len() as u64),
            pieces: [text].into(),
            ..Self::default()
        };
        body.with_head(status, JSON)
    }

    fn with_head(self, status: u16, content_type: HeaderValue) -> Response<Self> {
        let mut response = Response::new(self);
        *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        response.headers_mut().insert(CONTENT_TYPE, content_type);
        response
    }

    fn unsent_bytes(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }

    fn push(&mut self, encoded: Encoded, codec: Codec, method: Method) -> Result<()> {
        let Encoded {
            front,
            rest,
            mut events,
        } = encoded;
        let events_bytes: usize = events.iter().map(Bytes::len).sum();
        match codec {
            _ if self.is_in_pieces => self.pieces.push_back(rest),
            Codec::Grpc => {
                let prefix = grpc::prefix(front.len() + rest.len() + events_bytes)?;
                if rest.len() <= PIECE_BYTES {
                    self.pieces.push_back([&prefix[..], &front, &rest].concat().into());
                } else {
                    self.pieces.extend([[&prefix[..], &front].concat().into(), rest]);
                }
                self.pieces.extend(events);
            }
            Codec::Json => {
                let mut text = method
                    .response_as_json([&front[..], &rest].concat().into())?
                    .to_string();
                if let Some(first) = events.first_mut() {
                    first.advance(",".len());
                    text.pop();
                    self.pieces.push_back(format!(r#"{{"result":{text},"events":["#).into());
                    self.pieces.extend(events);
                    self.pieces.push_back(Bytes::from_static(b"]}}\n"));
                } else if method.has_stream() {
                    self.pieces.push_back(format!("{{\"result\":{text}}}\n").into());
                } else {
                    self.pieces.push_back(text.into());
                }
            }
        }
        let is_shared = events_bytes > COPIED_BYTES_MAX;
        if events_bytes > 0 && !is_shared {
            self.pieces = [self.pieces.make_contiguous().concat().into()].into();
        }
        if let Some(held) = &self.held {
            held.hold(self.unsent_bytes() - if is_shared { events_bytes } else { 0 });
            // A watcher may read as late as it likes, unless it keeps a large revision in memory.
            let is_timed = is_shared || (self.unsent_bytes() > PIECE_BYTES && method != Method::Watch);
            held.enter(is_timed.then_some(Transfer::Reading));
        }
        Ok(())
    }

    fn pop(&mut self) -> Option<Chunk> {
        if matches!(self.stream, Some((_, Codec::Json, _))) && !self.pieces.is_empty() {
            return Some(Chunk::of(std::mem::take(&mut self.pieces), self.held.clone()));
        }
        let piece = match self.pieces.front_mut() {
            Some(long) if long.len() > PIECE_BYTES => Some(long.split_to(PIECE_BYTES)),
            Some(_) | None => self.pieces.pop_front(),
        };
        match (&self.held, &piece) {
            (Some(held), Some(piece)) => held.has_sent(piece.len()),
            // hyper asks for more once it has sent most of the last piece.
            (Some(held), None) => {
                held.hold(0);
                held.enter(None);
            }
            (None, _) => {}
        }
        piece.map(Chunk::from)
    }

    fn end(&mut self, codec: Codec, error: Option<Error>) {
        self.stream = None;
        match (codec, error) {
            (Codec::Grpc, error) => self.trailers = Some(status(error.as_ref())),
            (Codec::Json, Some(error)) => {
                let line = format!("{}\n", json!({"error": json_of(&error)}));
                self.pieces.push_back(line.into());
            }
            (Codec::Json, None) => {}
        }
    }
}

impl Body for Responses {
    type Data = Chunk;
    type Error = !;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<std::result::Result<Frame<Chunk>, !>>> {
        loop {
            if let Some(piece) = self.pop() {
                return Poll::Ready(Some(Ok(Frame::data(piece))));
            }
            let Some((stream, codec, method)) = &mut self.stream else {
                return Poll::Ready(self.trailers.take().map(|trailers| Ok(Frame::trailers(trailers))));
            };
            let codec = *codec;
            let method = *method;
            match ready!(stream.poll_next_unpin(context)) {
                None => self.end(codec, None),
                Some(next) => {
                    if let Err(error) = next.and_then(|encoded| self.push(encoded, codec, method)) {
                        self.end(codec, Some(error));
                    }
                }
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.pieces.is_empty() && self.stream.is_none() && self.trailers.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        self.length.map(SizeHint::with_exact).unwrap_or_default()
    }
}

/// The headers that end a call of gRPC.
fn status(error: Option<&Error>) -> HeaderMap {
    let mut headers = HeaderMap::with_capacity(2);
    let Some(error) = error else {
        headers.insert(GRPC_STATUS, HeaderValue::from_static("0"));
        return headers;
    };
    headers.insert(GRPC_STATUS, (error.code as u16).into());
    let message = grpc::message_trailer(error).try_into();
    headers.insert(GRPC_MESSAGE, message.expect("it is printable ASCII"));
    headers
}

/// etcd has called the text `error` up to its release 3.5, and `message` since 3.3.
fn json_of(error: &Error) -> Value {
    json!({"error": error.message, "code": error.code as u8, "message": error.message})
}
