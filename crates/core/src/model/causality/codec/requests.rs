//! The encoding of [`RequestRecords`], by which a record remembers request ids. The `plain` form has no room for
//! `ahead_ms` or replaced requests; request records with either take the `whole` form. `v` is a LEB128 number.
//! ```text
//! plain: | count v, (order u64, length u8, id, body u64, actor or its index v, counter v)* |
//! whole: | count v, (order u64, ahead v, length u8, id, body u64, actor or its index v, counter v)*
//!        | replaced requests: count v, (order since the one before v, ahead v, hash u64)* |
//! ```

use crate::base::cursor::{Cursor, Malformed, push_varint};
use crate::base::id::{ActorId, ClientRequestId};
use crate::base::time::Hlc;
use crate::model::causality::Dot;
use crate::model::causality::request_records::{ReplacedRequest, RequestRecord, RequestRecords};

const REQUEST_BYTES_MIN: usize = 20;
const REPLACED_BYTES_MIN: usize = 10;

/// Which of the two encodings is used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Form {
    Plain,
    Whole,
}

/// The canonical form of these request records.
pub(super) fn form_of(requests: &RequestRecords) -> Form {
    let is_plain = requests.replaced().is_empty() && requests.as_slice().iter().all(|request| request.ahead_ms == 0);
    if is_plain { Form::Plain } else { Form::Whole }
}

pub(super) fn push(
    requests: &RequestRecords,
    form: Form,
    out: &mut Vec<u8>,
    push_actor: impl Fn(ActorId, &mut Vec<u8>),
) {
    push_varint(out, requests.as_slice().len() as u64);
    for request in requests.as_slice() {
        out.extend_from_slice(&request.order.0.to_le_bytes());
        if form == Form::Whole {
            push_varint(out, request.ahead_ms);
        }
        out.push(request.id.as_str().len() as u8);
        out.extend_from_slice(request.id.as_str().as_bytes());
        out.extend_from_slice(&request.body.to_le_bytes());
        push_actor(request.dot.actor, out);
        push_varint(out, request.dot.counter);
    }
    if form == Form::Whole {
        push_replaced(requests.replaced(), out);
    }
}

fn push_replaced(replaced: &[ReplacedRequest], out: &mut Vec<u8>) {
    push_varint(out, replaced.len() as u64);
    let mut last = 0;
    for old in replaced {
        push_varint(out, old.order.0 - last);
        push_varint(out, old.ahead_ms);
        out.extend_from_slice(&old.hash.to_le_bytes());
        last = old.order.0;
    }
}

#[inline]
pub(super) fn read(
    cursor: &mut Cursor<'_>,
    form: Form,
    read_actor: impl FnMut(&mut Cursor<'_>) -> Result<ActorId, Malformed>,
) -> Result<RequestRecords, Malformed> {
    match (cursor.count(REQUEST_BYTES_MIN)?, form) {
        (0, Form::Plain) => Ok(RequestRecords::new()),
        (count, _) => read_requests(cursor, count, form, read_actor),
    }
}

fn read_requests(
    cursor: &mut Cursor<'_>,
    count: usize,
    form: Form,
    mut read_actor: impl FnMut(&mut Cursor<'_>) -> Result<ActorId, Malformed>,
) -> Result<RequestRecords, Malformed> {
    let mut requests = Vec::with_capacity(count);
    for _ in 0..count {
        let order = Hlc(cursor.u64()?);
        let ahead_ms = match form {
            Form::Plain => 0,
            Form::Whole => cursor.varint()?,
        };
        let length = usize::from(cursor.u8()?);
        let id = str::from_utf8(cursor.take(length)?)
            .ok()
            .and_then(ClientRequestId::parse)
            .ok_or(Malformed)?;
        let body = cursor.u64()?;
        let actor = read_actor(cursor)?;
        let counter = cursor.varint()?;
        requests.push(RequestRecord {
            order,
            ahead_ms,
            id,
            body,
            dot: Dot { actor, counter },
        });
    }
    let replaced = match form {
        Form::Plain => Vec::new(),
        Form::Whole => read_replaced(cursor)?,
    };
    let requests = RequestRecords::from_sorted(requests, replaced).ok_or(Malformed)?;
    if form_of(&requests) == form {
        Ok(requests)
    } else {
        Err(Malformed)
    }
}

fn read_replaced(cursor: &mut Cursor<'_>) -> Result<Vec<ReplacedRequest>, Malformed> {
    let count = cursor.count(REPLACED_BYTES_MIN)?;
    let mut replaced = Vec::with_capacity(count);
    let mut order = Hlc::ZERO;
    for _ in 0..count {
        order = Hlc(order.0.checked_add(cursor.varint()?).ok_or(Malformed)?);
        let ahead_ms = cursor.varint()?;
        let hash = cursor.u64()?;
        replaced.push(ReplacedRequest { order, ahead_ms, hash });
    }
    Ok(replaced)
}
