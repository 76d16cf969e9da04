//! Reads the requests in the body of one call: gRPC's frames, or the gateway's JSON.

use std::rc::Rc;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use torc_etcd::limits::JSON_BYTES_MAX;
use torc_etcd::protocol::grpc::Frames;
use torc_etcd::protocol::methods::{JsonTexts, Method};
use torc_etcd::{Code, Error, Result};

use super::connection::{Connection, Held, Transfer};

/// What a silent stream may have sent after its last request, such as the end of a line.
const IDLE_BYTES_MAX: usize = 1 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Codec {
    Grpc,
    Json,
}

enum Unread {
    Frames(Frames),
    Texts(JsonTexts),
}

pub struct Requests {
    pub method: Method,
    /// The memory of the call, which its response takes over.
    pub held: Held,
    /// How much may have arrived of a request that is not whole.
    pub bytes_max: usize,
    body: Incoming,
    unread: Unread,
}

impl Requests {
    pub fn new(connection: &Rc<Connection>, codec: Codec, method: Method, body: Incoming) -> Self {
        Self {
            method,
            held: Held::new(connection),
            bytes_max: JSON_BYTES_MAX,
            body,
            unread: match codec {
                Codec::Grpc => Unread::Frames(Frames::default()),
                Codec::Json => Unread::Texts(JsonTexts::default()),
            },
        }
    }

    pub fn is_json(&self) -> bool {
        matches!(self.unread, Unread::Texts(_))
    }

    /// The one request of a call that is not bidirectional. An empty body at the gateway is an empty request.
    pub async fn only(&mut self) -> Result<Bytes> {
        self.held.enter(Some(Transfer::Sending));
        let request = match self.next().await? {
            Some(request) => request,
            None if self.is_json() => Bytes::new(),
            None => return Err(Error::invalid("the call has no request")),
        };
        if self.next().await?.is_some() {
            return Err(Error::invalid("the call has more than one request"));
        }
        self.held.enter(None);
        // The job is a copy of it.
        self.held.try_hold(2 * request.len())?;
        Ok(request)
    }

    /// The next request, in protobuf; `None` if the client has sent its last.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            let (request, unread_bytes) = match &mut self.unread {
                Unread::Frames(frames) => (frames.pop()?, frames.held_bytes()),
                Unread::Texts(texts) => {
                    let request = texts.pop().map(|text| self.method.request_of_json(&text));
                    (request.transpose()?, texts.held_bytes())
                }
            };
            if self.method.is_bidirectional() {
                // A stream may be silent for ever, but not within a long request.
                let is_sending = request.is_none() && unread_bytes > IDLE_BYTES_MAX;
                self.held.enter(is_sending.then_some(Transfer::Sending));
            }
            if request.is_some() {
                return Ok(request);
            } else if unread_bytes > self.bytes_max {
                return Err(Error::TOO_LARGE);
            }
            self.held.try_hold(unread_bytes)?;
            let Some(frame) = self.body.frame().await else {
                return self.at_end();
            };
            let lost = |error| Error::new(Code::Unavailable, format!("the request broke off: {error}"));
            let piece = frame.map_err(lost)?.into_data().unwrap_or_default();
            match &mut self.unread {
                Unread::Frames(frames) => frames.push(&piece),
                Unread::Texts(texts) => texts.push(&piece),
            }
        }
    }

    fn at_end(&mut self) -> Result<Option<Bytes>> {
        match &mut self.unread {
            Unread::Frames(frames) if frames.held_bytes() > 0 => Err(Error::invalid("the call ends within a request")),
            Unread::Frames(_) => Ok(None),
            Unread::Texts(texts) => {
                let rest = Some(texts.rest()).filter(|rest| !rest.trim_ascii().is_empty());
                rest.map(|rest| self.method.request_of_json(&rest)).transpose()
            }
        }
    }
}
