//! Answers `Range` and `RangeStream`. The keys of a long one are sent job by job, as the client reads them.

use bytes::Bytes;
use futures_util::stream::{iter, try_unfold};
use futures_util::{Stream, StreamExt};
use prost::Message;
use torc_etcd::client::{Ranging, RangingStep};
use torc_etcd::protocol::long_range::LongRange;
use torc_etcd::protocol::messages::kv::{RangeResponse, RangeStreamResponse, ResponseHeader};
use torc_etcd::{Code, Error, Reply, Result};

use super::bucket::Bucket;
use super::connection::{Held, SHORT_BYTES};
use super::guard::Guard;
use super::requests::Requests;
use super::responses::{Answer, Encoded};

/// A `Range` whose keys take more memory is sent in parts, for which the rest of its keys is scanned twice.
const WHOLE_BYTES_MAX: usize = 4 << 20;

/// A range under way.
struct Reading {
    bucket: Bucket,
    ranging: Ranging,
    held: Held,
    is_begun: bool,
}

pub async fn range(bucket: Bucket, guard: Guard, request: &Bytes, requests: Requests) -> Result<Answer> {
    let is_json = requests.is_json();
    let mut reading = Reading::new(bucket, Ranging::new(request)?, requests.held);
    reading.ranging.measure_above(WHOLE_BYTES_MAX);
    let (revision, bytes) = loop {
        if let RangingStep::Done { revision, response } = reading.step().await? {
            return Ok(Answer::One(reading.bucket.encoded(Reply::new(revision, &response))));
        } else if let Some(measured) = reading.ranging.measured() {
            break measured;
        }
    };
    let header = reading.header(revision);
    let (mut long, first) = match is_json {
        true => LongRange::in_json(&header),
        false => LongRange::in_grpc(header, bytes)?,
    };
    let pieces = reading.parts(guard).map(move |part| {
        let mut part = part?;
        let is_last = part.header.take().is_some();
        long.piece(&part, is_last)
    });
    Ok(Answer::Pieces(iter([Ok(first)]).chain(pieces).boxed_local()))
}

pub fn range_stream(bucket: Bucket, guard: Guard, request: &Bytes, held: Held) -> Result<Answer> {
    let reading = Reading::new(bucket, Ranging::streamed(request)?, held);
    let responses = reading.parts(guard).map(|part| {
        let range_response = Some(part?);
        Ok(Encoded {
            rest: RangeStreamResponse { range_response }.encode_to_vec().into(),
            ..Encoded::default()
        })
    });
    Ok(Answer::Stream(responses.boxed_local()))
}

/// The response of a short range, for the node's own use.
pub async fn whole(bucket: &Bucket, request: &impl Message) -> Result<(i64, RangeResponse)> {
    let mut ranging = Ranging::new(&request.encode_to_vec().into())?;
    loop {
        let reply = bucket.call_patiently(ranging.call()).await;
        if let RangingStep::Done { revision, response } = ranging.on_reply(reply)? {
            return Ok((revision, response));
        }
    }
}

impl Reading {
    fn new(bucket: Bucket, ranging: Ranging, held: Held) -> Self {
        Self {
            bucket,
            ranging,
            held,
            is_begun: false,
        }
    }

    fn header(&self, revision: i64) -> ResponseHeader {
        ResponseHeader {
            revision,
            ..self.bucket.sender
        }
    }

    /// Runs the next job, and takes its reply if the clients' budget has room for it beside the earlier ones.
    async fn step(&mut self) -> Result<RangingStep> {
        let call = self.ranging.call();
        let reply = match self.is_begun {
            true => Box::pin(self.bucket.call_patiently(call)).await,
            false => self.bucket.call(call).await,
        };
        // The response will be a copy of the keys.
        let bytes = 2 * (self.ranging.held_bytes() + reply.as_ref().map_or(0, |reply| reply.body.len()));
        if bytes > SHORT_BYTES && self.held.try_hold(bytes).is_err() {
            let text = "the node has no memory for this range now (limits.in_flight_bytes_max); try again, or read it \
                in pages, with a limit";
            return Err(Error::new(Code::ResourceExhausted, text));
        }
        self.ranging.on_reply(reply)
    }

    /// The keys of each job, which runs when the client has read those before. Only the last part has a header.
    fn parts(self, guard: Guard) -> impl Stream<Item = Result<RangeResponse>> {
        try_unfold(Some((self, guard)), async |state| {
            let Some((mut reading, guard)) = state else {
                return Ok(None);
            };
            loop {
                guard.may_read()?;
                if let Some(part) = reading.ranging.take_part() {
                    reading.held.hold(0);
                    reading.is_begun = true;
                    return Ok(Some((part, Some((reading, guard)))));
                } else if let RangingStep::Done { revision, response } = reading.step().await? {
                    let header = Some(reading.header(revision));
                    return Ok(Some((RangeResponse { header, ..response }, None)));
                }
            }
        })
    }
}
