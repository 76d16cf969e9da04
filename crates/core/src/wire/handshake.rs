//! The handshake, to its prost form and back. Its texts end up in logs, so they are short and have no control characters.

use crate::cluster::{Member, Page};
use crate::handshake::{Hello, Reply, Standing};
use crate::id::NodeId;
use crate::limits::MEMBER_TEXT_BYTES_MAX;
use crate::wire::{HELLO_BYTES_MAX, WireError, counted, v1};

const LINKED: u32 = 1;
const NOTED: u32 = 2;
const PAGE: u32 = 3;
const NO_CLUSTER: u32 = 4;
const WAIT: u32 = 5;
const REFUSED: u32 = 6;

/// The prost form.
pub(super) fn pack_hello(hello: &Hello) -> v1::Hello {
    let Hello { member, standing, .. } = hello;
    v1::Hello {
        cluster: hello.cluster.clone(),
        node: standing.map_or(0, |standing| standing.node.0),
        name: member.name.to_string(),
        version: hello.version,
        seals: hello.seals,
        cluster_id: standing.map_or(0, |standing| standing.cluster),
        ring: standing.map_or(0, |standing| standing.ring),
        process: hello.process,
        to: hello.to.map_or(0, |to| to.0),
        address: member.address.to_string(),
        dc: member.dc.to_string(),
        rack: member.rack.to_string(),
        capacity: member.capacity,
        features: member.features,
    }
}

/// Reads the prost form.
pub(super) fn unpack_hello(packed: v1::Hello) -> Result<Hello, WireError> {
    let short = |said| text(said, MEMBER_TEXT_BYTES_MAX);
    let id = |number| (number != 0).then_some(NodeId(number));
    let (cluster, ring) = (packed.cluster_id, counted(packed.ring)?);
    Ok(Hello {
        cluster: short(packed.cluster)?,
        member: Member {
            name: short(packed.name)?.into(),
            address: short(packed.address)?.into(),
            dc: short(packed.dc)?.into(),
            rack: short(packed.rack)?.into(),
            capacity: packed.capacity,
            features: packed.features,
            is_gone: false,
        },
        version: packed.version,
        seals: packed.seals,
        process: packed.process,
        standing: id(packed.node).map(|node| Standing { cluster, node, ring }),
        to: id(packed.to),
    })
}

/// The prost form.
pub(super) fn pack_reply(reply: &Reply) -> v1::HelloReply {
    let of = |reply_code, hello| v1::HelloReply {
        reply_code,
        hello: Some(pack_hello(hello)),
        ..v1::HelloReply::default()
    };
    let words = |reply_code, why: &str| v1::HelloReply {
        reply_code,
        why: why.to_owned(),
        ..v1::HelloReply::default()
    };
    match reply {
        Reply::Linked(hello) => of(LINKED, hello),
        Reply::Noted(hello) => of(NOTED, hello),
        Reply::Page(hello, page) => v1::HelloReply {
            page: page.to_bytes(),
            ..of(PAGE, hello)
        },
        Reply::NoCluster(hello, follows) => v1::HelloReply {
            follows: *follows,
            ..of(NO_CLUSTER, hello)
        },
        Reply::Wait(why) => words(WAIT, why),
        Reply::Refused(why) => words(REFUSED, why),
    }
}

/// Reads the prost form.
pub(super) fn unpack_reply(packed: v1::HelloReply) -> Result<Reply, WireError> {
    let hello = packed.hello.ok_or(WireError::Malformed).and_then(unpack_hello);
    Ok(match packed.reply_code {
        LINKED => Reply::Linked(hello?),
        NOTED => Reply::Noted(hello?),
        PAGE => {
            let page = Page::from_bytes(&packed.page).ok_or(WireError::Malformed)?;
            Reply::Page(hello?, Box::new(page))
        }
        NO_CLUSTER => Reply::NoCluster(hello?, packed.follows),
        WAIT => Reply::Wait(text(packed.why, HELLO_BYTES_MAX)?),
        REFUSED => Reply::Refused(text(packed.why, HELLO_BYTES_MAX)?),
        _ => return Err(WireError::Malformed),
    })
}

fn text(said: String, bytes_max: usize) -> Result<String, WireError> {
    let is_plain = said.len() <= bytes_max && !said.contains(char::is_control);
    is_plain.then_some(said).ok_or(WireError::Malformed)
}
