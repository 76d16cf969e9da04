//! Wire format of the handshake that opens a connection between nodes: the caller's [`Hello`] and the [`Reply`] to it.
//! Their texts end up in logs, so they must be short and have no control characters.

use crate::base::id::NodeId;
use crate::base::limits::MEMBER_TEXT_BYTES_MAX;
use crate::cluster::handshake::{Hello, Reply, Standing};
use crate::cluster::{Member, Snapshot};
use crate::protocol::wire::{HELLO_BYTES_MAX, WireError, counted, v1};

// Values of `reply_code`, one for each variant of `Reply`.
const LINKED: u32 = 1;
const NOTED: u32 = 2;
const SNAPSHOT: u32 = 3;
const NO_CLUSTER: u32 = 4;
const WAIT: u32 = 5;
const REFUSED: u32 = 6;
const REMOVED: u32 = 7;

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
        machine: member.machine.as_deref().map(str::to_owned),
        capacity: member.capacity,
        features: member.features,
        is_tls_only: hello.is_tls_only,
    }
}

pub(super) fn unpack_hello(packed: v1::Hello) -> Result<Hello, WireError> {
    let short = |said| text(said, MEMBER_TEXT_BYTES_MAX);
    let id = |number| (number != 0).then_some(NodeId(number));
    let cluster = packed.cluster_id;
    let ring = counted(packed.ring)?;
    Ok(Hello {
        cluster: short(packed.cluster)?,
        member: Member {
            name: short(packed.name)?.into(),
            address: short(packed.address)?.into(),
            dc: short(packed.dc)?.into(),
            rack: short(packed.rack)?.into(),
            machine: packed.machine.map(short).transpose()?.map(Into::into),
            capacity: packed.capacity,
            features: packed.features,
            is_gone: false,
        },
        version: packed.version,
        seals: packed.seals,
        is_tls_only: packed.is_tls_only,
        process: packed.process,
        standing: id(packed.node).map(|node| Standing { cluster, node, ring }),
        to: id(packed.to),
    })
}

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
        Reply::Removed(hello) => of(REMOVED, hello),
        Reply::Snapshot(hello, snapshot) => v1::HelloReply {
            snapshot: snapshot.to_bytes(),
            ..of(SNAPSHOT, hello)
        },
        Reply::NoCluster(hello, follows) => v1::HelloReply {
            follows: *follows,
            ..of(NO_CLUSTER, hello)
        },
        Reply::Wait(why) => words(WAIT, why),
        Reply::Refused(why) => words(REFUSED, why),
    }
}

pub(super) fn unpack_reply(packed: v1::HelloReply) -> Result<Reply, WireError> {
    let hello = packed.hello.ok_or(WireError::Malformed).and_then(unpack_hello);
    Ok(match packed.reply_code {
        LINKED => Reply::Linked(hello?),
        NOTED => Reply::Noted(hello?),
        REMOVED => Reply::Removed(hello?),
        SNAPSHOT => {
            let snapshot = Snapshot::from_bytes(&packed.snapshot).ok_or(WireError::Malformed)?;
            Reply::Snapshot(hello?, Box::new(snapshot))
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

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use crate::base::cursor::crc32c;
    use crate::cluster::handshake::tests::{self, CLUSTER_ID, joiner, snapshot, tls_only};
    use crate::cluster::handshake::{Hello, Reply};
    use crate::cluster::ring::Ring;
    use crate::protocol::wire::{Frame, FrameDecoder, HEADER_BYTES, WireError, encode_hello_frame, encode_reply_frame};

    /// A member with only the first feature, as the golden bytes have it.
    fn member(number: u32, ring: u64, to: Option<u32>) -> Hello {
        let mut hello = tests::member(number, ring, to);
        hello.member.features = 1;
        hello
    }

    fn framed(reply: &Reply) -> BytesMut {
        let mut frame = BytesMut::new();
        encode_reply_frame(reply, &mut frame).expect("short");
        frame
    }

    #[test]
    fn a_hello_has_these_bytes_for_ever() {
        let mut hello = member(1, 5, Some(2));
        let mut frame = BytesMut::new();
        hello.version = 5;
        encode_hello_frame(&hello, &mut frame).expect("short");
        assert_eq!(
            format!("{frame:x}"),
            "52000000e078be64024a4f0a04746f726315010000001a026e3120053134c7c1b629c02efc394d00000000000000400549010000\
             000000000050025a0d31302e302e302e313a3730303062036463316a057261636b3170017801"
        );
        assert_eq!(
            FrameDecoder::before_hello().next_frame(&mut frame),
            Ok(Some(Frame::Hello(Box::new(hello))))
        );
    }

    #[test]
    fn a_hello_without_plain_links_and_a_dismissal_have_these_bytes_for_ever() {
        let mut hello = tls_only(member(1, 5, Some(2)));
        let mut frame = BytesMut::new();
        hello.version = 5;
        encode_hello_frame(&hello, &mut frame).expect("short");
        assert_eq!(
            format!("{frame:x}"),
            "5500000069c4e448024a520a04746f726315010000001a026e3120053134c7c1b629c02efc394d0000000000000040054901\
             0000000000000050025a0d31302e302e302e313a3730303062036463316a057261636b3170017801800101"
        );
        assert_eq!(
            FrameDecoder::before_hello().next_frame(&mut frame),
            Ok(Some(Frame::Hello(Box::new(hello.clone()))))
        );
        let reply = Reply::Removed(hello);
        assert_eq!(
            format!("{:x}", framed(&reply)),
            "59000000d0de6f0d024256080712520a04746f726315010000001a026e3120053134c7c1b629c02efc394d00000000000000\
             400549010000000000000050025a0d31302e302e302e313a3730303062036463316a057261636b3170017801800101"
        );
        assert_eq!(
            FrameDecoder::new().next_frame(&mut framed(&reply)),
            Ok(Some(Frame::Reply(Box::new(reply))))
        );
    }

    #[test]
    fn a_hello_with_a_machine_ends_with_these_bytes_for_ever() {
        let mut hello = member(1, 5, Some(2));
        let mut frame = BytesMut::new();
        hello.member.machine = Some("m1".into());
        encode_hello_frame(&hello, &mut frame).expect("short");
        assert!(frame.ends_with(b"\x70\x01\x78\x01\x8a\x01\x02m1"), "{frame:x}");
        assert_eq!(
            FrameDecoder::before_hello().next_frame(&mut frame),
            Ok(Some(Frame::Hello(Box::new(hello))))
        );
    }

    #[test]
    fn every_reply_gives_itself_back_unless_its_words_could_corrupt_a_log() {
        let read = |reply: &Reply| FrameDecoder::new().next_frame(&mut framed(reply));
        for reply in [
            Reply::Linked(member(1, 5, None)),
            Reply::Noted(member(1, 5, None)),
            Reply::Removed(member(1, 5, None)),
            Reply::Snapshot(member(1, 5, None), Box::new(snapshot(CLUSTER_ID, &[4]))),
            Reply::NoCluster(joiner(1), Some(0)),
            Reply::NoCluster(joiner(1), None),
            Reply::Wait("later".into()),
            Reply::Refused("never".into()),
        ] {
            assert_eq!(read(&reply), Ok(Some(Frame::Reply(Box::new(reply)))));
        }
        for words in ["two\r\nlines".to_owned(), "x".repeat(5_000)] {
            assert_eq!(read(&Reply::Wait(words)), Err(WireError::Malformed));
        }
    }

    /// A fuzzer that starts from nothing hardly ever makes a snapshot that can be read.
    #[test]
    fn a_snapshot_with_any_bit_changed_is_refused_or_makes_a_ring() {
        let good = framed(&Reply::Snapshot(
            member(1, 5, None),
            Box::new(snapshot(CLUSTER_ID, &[4])),
        ));
        let mut rings = 0;
        for bit in HEADER_BYTES * 8..good.len() * 8 {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            let checksum = crc32c(&bad[HEADER_BYTES..]);
            bad[4..HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
            if let Ok(Some(Frame::Reply(reply))) = FrameDecoder::new().next_frame(&mut bad)
                && let Reply::Snapshot(_, snapshot) = *reply
            {
                drop(Ring::of(snapshot.cluster.into()));
                rings += 1;
            }
        }
        assert!(rings > 100, "{rings}");
    }
}
