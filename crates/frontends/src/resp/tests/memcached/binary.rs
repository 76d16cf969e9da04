//! memcached's binary protocol. `xtask/frameworks/like_memcached_binary.py` compares its responses with memcached's.

use bytes::{Buf, BufMut, BytesMut};
use proptest::collection::vec;
use proptest::prelude::{Strategy, any, prop_oneof, proptest};
use torc_core::access::{Identity, Rights};

use crate::resp::connection::Connection;
use crate::resp::tests::node::Client;

const GET: u8 = 0x00;
const SET: u8 = 0x01;
const ADD: u8 = 0x02;
const DELETE: u8 = 0x04;
const INCREMENT: u8 = 0x05;
const QUIT: u8 = 0x07;
const FLUSH: u8 = 0x08;
const NOOP: u8 = 0x0a;
const VERSION: u8 = 0x0b;
const GETK: u8 = 0x0c;
const GETKQ: u8 = 0x0d;
const STAT: u8 = 0x10;
const SETQ: u8 = 0x11;
const TOUCH: u8 = 0x1c;
const LIST_MECHS: u8 = 0x20;
const AUTH: u8 = 0x21;
/// The flags 7, and no expiry.
const STORED: &[u8] = &[0, 0, 0, 7, 0, 0, 0, 0];

#[derive(Debug)]
struct Response {
    opcode: u8,
    status: u16,
    opaque: u32,
    cas: u64,
    /// Extras, key and value, escaped and with `|` between them.
    body: String,
}

fn request(opcode: u8, extras: &[u8], key: &[u8], value: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0x80, opcode];
    bytes.put_u16(key.len() as u16);
    bytes.put_slice(&[extras.len() as u8, 0, 0, 0]);
    bytes.put_u32((extras.len() + key.len() + value.len()) as u32);
    bytes.put_bytes(0, 12);
    [&bytes, extras, key, value].concat()
}

fn bare(opcode: u8) -> Vec<u8> {
    request(opcode, b"", b"", b"")
}

fn with_cas(mut request: Vec<u8>, cas: u64) -> Vec<u8> {
    request[16..24].copy_from_slice(&cas.to_be_bytes());
    request
}

/// Joins requests, and gives each its position as its opaque value.
fn pipeline(requests: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (opaque, request) in (0..).zip(requests) {
        bytes.put_slice(&request[..12]);
        bytes.put_u32(opaque);
        bytes.put_slice(&request[16..]);
    }
    bytes
}

fn client(rights: Rights) -> Client {
    let mut client = Client::new();
    client.connection = Connection::new(1, String::new()).speaking_memcached("strong");
    client.world.identity = Identity::keyless(rights);
    client
}

/// Gives the input, and parses all output. Panics unless that consists of whole responses.
fn exchange(client: &mut Client, input: &[u8]) -> Vec<Response> {
    let mut output = BytesMut::new();
    let mut responses = Vec::new();
    client.give(input);
    loop {
        client.settle();
        output.unsplit(client.connection.output().split());
        if !client.connection.can_go_on() {
            break;
        }
        client.give(b"");
    }
    while !output.is_empty() {
        assert_eq!(output.get_u8(), 0x81);
        let opcode = output.get_u8();
        let key_bytes = output.get_u16();
        let extras_bytes = output.get_u8();
        assert_eq!(output.get_u8(), 0);
        let status = output.get_u16();
        let body_bytes = output.get_u32();
        let opaque = output.get_u32();
        let cas = output.get_u64();
        let mut value = output.split_to(body_bytes as usize);
        let parts = [
            value.split_to(extras_bytes.into()),
            value.split_to(key_bytes.into()),
            value,
        ];
        responses.push(Response {
            opcode,
            status,
            opaque,
            cas,
            body: parts.map(|part| part.escape_ascii().to_string()).join("|"),
        });
    }
    responses
}

/// Each response's opaque value and status, and the body of a success.
fn shown(responses: &[Response]) -> Vec<String> {
    let show = |response: &Response| match response.status {
        0 => format!("{} {}", response.opaque, response.body),
        status => format!("{} {status:#04x}", response.opaque),
    };
    responses.iter().map(show).collect()
}

fn ask(client: &mut Client, requests: &[Vec<u8>]) -> Vec<String> {
    shown(&exchange(client, &pipeline(requests)))
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_pipeline_is_answered_in_order_wherever_it_is_cut() {
    let count = [&2_u64.to_be_bytes()[..], &9_u64.to_be_bytes(), &[0; 4]].concat();
    let input = pipeline(&[
        request(SETQ, STORED, b"k", b"v\r\n"),
        bare(VERSION),
        request(GETKQ, b"", b"absent", b""),
        request(0xee, b"", b"", &bare(FLUSH)),
        request(GETKQ, b"", b"k", b""),
        request(ADD, STORED, b"k", b"w"),
        request(INCREMENT, &count, b"k", b""),
        request(INCREMENT, &count, b"n", b""),
        request(TOUCH, &[0, 0, 0, 9], b"k", b""),
        bare(NOOP),
        bare(QUIT),
        bare(NOOP),
    ]);
    let expected = [
        "1 ||1.6.21",
        "3 0x81",
        r"4 \x00\x00\x00\x07|k|v\r\n",
        "5 0x02",
        "6 0x06",
        r"7 ||\x00\x00\x00\x00\x00\x00\x00\t",
        r"8 \x00\x00\x00\x07||",
        "9 ||",
        "10 ||",
    ];
    for at in 0..input.len() {
        let mut client = client(Rights::Open);
        client.give(&input[..at]);
        assert_eq!(shown(&exchange(&mut client, &input[at..])), expected, "{at}");
        assert!(client.connection.is_closing());
    }
}

#[test]
fn a_write_tells_the_cas_value_that_the_next_must_have() {
    let mut client = client(Rights::Open);
    let set = request(SET, STORED, b"k", b"v");
    let delete = request(DELETE, b"", b"k", b"");
    let first = exchange(
        &mut client,
        &pipeline(&[set.clone(), set.clone(), request(GET, b"", b"k", b"")]),
    );
    let old = first[0].cas;
    let new = first[1].cas;
    assert!(old != 0 && old != new && new == first[2].cas, "{first:?}");
    let requests = [(&set, old), (&delete, old), (&delete, new), (&set, new)];
    assert_eq!(
        ask(
            &mut client,
            &requests.map(|(request, cas)| with_cas(request.clone(), cas))
        ),
        ["0 0x02", "1 0x02", "2 ||", "3 0x01"]
    );
}

#[test]
fn a_key_may_hold_any_bytes() {
    let mut client = client(Rights::Open);
    let short = (0..=u8::MAX).map(|byte| vec![b'k', byte]);
    for key in short.chain([vec![b' '; 250], b"k T-1\r\nflush_all".to_vec()]) {
        let get = request(GETK, b"", &key, b"");
        let responses = exchange(
            &mut client,
            &pipeline(&[get.clone(), request(SETQ, STORED, &key, b"v"), get]),
        );
        let key = key.escape_ascii();
        assert_eq!((responses[0].status, &responses[0].body), (1, &format!("|{key}|")));
        assert_eq!(shown(&responses[1..]), [format!(r"2 \x00\x00\x00\x07|{key}|v")]);
    }
    let statistics = ask(&mut client, &[bare(STAT), request(STAT, b"", b"nonsense", b"")]);
    assert_eq!(statistics[0], "0 |version|1.6.21");
    assert!(statistics.contains(&"0 |curr_items|258".to_owned()), "{statistics:?}");
    assert_eq!(statistics[statistics.len() - 2..], ["0 ||", "1 0x01"]);
}

#[test]
fn a_request_over_a_limit_is_skipped_and_a_malformed_one_ends_the_connection() {
    for (key_bytes, value_bytes, status) in [(251, 24, "0 0x04"), (1, 3 << 19, "0 0x03"), (1, 9 << 20, "0 0x03")] {
        let refused = request(
            SETQ,
            STORED,
            &vec![b'k'; key_bytes],
            &bare(NOOP).repeat(value_bytes / 24),
        );
        assert_eq!(ask(&mut client(Rights::Open), &[refused, bare(NOOP)]), [status, "1 ||"]);
    }
    let mut short_body = request(GET, b"", b"key", b"");
    short_body[11] = 2;
    for malformed in [short_body, bare(GET), request(SET, b"", b"k", b"v"), vec![b'g'; 24]] {
        let mut client = client(Rights::Open);
        let responses = exchange(&mut client, &pipeline(&[bare(NOOP), malformed, bare(NOOP)]));
        assert_eq!(Vec::from_iter(responses.iter().map(|it| it.status)), [0, 4]);
        assert!(client.connection.is_closing());
    }
}

/// The connection pauses several times in so long a pipeline.
#[test]
fn responses_keep_their_requests_across_pauses() {
    let three = [
        bare(STAT),
        request(GET, b"", b"k", b""),
        request(SETQ, STORED, b"other", b"v"),
    ];
    let requests = Vec::from_iter(three.iter().cycle().take(3_000).cloned());
    let responses = exchange(&mut client(Rights::Open), &pipeline(&requests));
    for response in &responses {
        let expected = [(STAT, 0), (GET, 1)][response.opaque as usize % 3];
        assert_eq!((response.opcode, response.status), expected, "{response:?}");
    }
    assert_eq!(responses.iter().filter(|it| it.opcode == GET).count(), 1_000);
}

#[test]
fn sasl_gives_a_client_the_grants_of_its_key() {
    let plain = |key: &str| request(AUTH, b"", b"PLAIN", format!("\0ann\0{key}").as_bytes());
    let get = request(GETKQ, b"", b"k", b"");
    let set = request(SETQ, STORED, b"k", b"v");
    let mut secured = client(Rights::Unauthenticated);
    let requests = [
        get.clone(),
        bare(VERSION),
        bare(LIST_MECHS),
        plain("ann,read:strong"),
        set,
        get.clone(),
        plain("ann,write:strong"),
        bare(FLUSH),
    ];
    secured.give(&pipeline(&requests));
    assert!(secured.world.audited.is_empty(), "the next user waits for the get");
    let expected = [
        "0 0x20",
        "1 ||1.6.21",
        "2 ||PLAIN",
        "3 ||Authenticated",
        "4 0x20",
        "6 ||Authenticated",
        "7 ||",
    ];
    assert_eq!(shown(&exchange(&mut secured, b"")), expected);
    assert_eq!(secured.world.audited, ["flush_all strong"]);

    for wrong in [plain("x"), request(AUTH, b"", b"CRAM-MD5", b"\0ann\0ann,read:strong")] {
        assert_eq!(
            ask(&mut client(Rights::Unauthenticated), &[wrong, bare(VERSION)]),
            ["0 0x20"]
        );
    }
    let requests = [bare(LIST_MECHS), plain("x"), bare(NOOP)];
    assert_eq!(ask(&mut client(Rights::Open), &requests), ["0 0x81", "1 0x81", "2 ||"]);
}

#[test]
fn only_an_admin_resets_the_counters() {
    for (grant, answer, misses) in [("write:strong", "0 0x20", 1), ("admin", "0 ||", 0)] {
        let mut client = client(Rights::Granted([grant.parse().expect("a grant")].into()));
        ask(&mut client, &[request(GET, b"", b"k", b"")]);
        let answers = ask(&mut client, &[request(STAT, b"", b"reset", b""), bare(STAT)]);
        assert_eq!(answers[0], answer);
        assert!(answers.contains(&format!("1 |get_misses|{misses}")), "{answers:?}");
    }
}

#[test]
fn a_client_without_a_key_may_send_little() {
    let large = request(0xee, b"", b"", &[0; 1 << 20]);
    for repeated in [
        bare(VERSION),
        bare(LIST_MECHS),
        bare(NOOP),
        bare(0xee),
        large[..24].to_vec(),
    ] {
        let mut client = client(Rights::Unauthenticated);
        let responses = exchange(&mut client, &repeated.repeat(1_000));
        assert!(responses.len() <= 257 && client.connection.is_closing(), "{repeated:?}");
        assert!(client.world.submitted.is_empty());
    }
}

/// Requests that mostly have the shape of some operation.
fn requests() -> impl Strategy<Value = Vec<u8>> {
    let extras = prop_oneof![
        vec(0..1_u8, 0..1),
        vec(any::<u8>(), 4),
        vec(0..2_u8, 8),
        vec(any::<u8>(), 20)
    ];
    let parts = (0..0x26_u8, extras, "[k \r\n]{0,2}", "(1|\0a\0a,read:strong)?", 0..3_u64);
    parts.prop_map(|(opcode, extras, key, value, cas)| {
        with_cas(request(opcode, &extras, key.as_bytes(), value.as_bytes()), cas)
    })
}

proptest! {
    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn any_input_gets_whole_responses(
        inputs in vec((requests(), any::<u8>(), any::<u8>()), 50),
        is_secured in any::<bool>(),
    ) {
        let mut client = client(if is_secured { Rights::Unauthenticated } else { Rights::Open });
        for (mut input, at, byte) in inputs {
            // The magic byte and the body's length stay, so that each input is one request.
            if let Some(changed) = input.get_mut(usize::from(at)) && !matches!(at, 0 | 8..12) {
                *changed = byte;
            }
            let responses = exchange(&mut client, &input);
            assert!(responses.iter().all(|response| response.opcode == input[1]), "{responses:?}");
            assert!(responses.iter().all(|response| response.status != 0x84), "{responses:?}");
            if client.connection.is_closing() {
                client.connection = Connection::new(1, String::new()).speaking_memcached("strong");
                client.input.clear();
            }
        }
    }
}

#[test]
fn a_set_that_is_too_large_deletes_the_old_item_and_an_add_does_not() {
    for value_bytes in [3 << 19, 9 << 20] {
        for (opcode, found) in [(SET, 1), (ADD, 0)] {
            let requests = [
                request(SET, STORED, b"k", b"old"),
                request(opcode, STORED, b"k", &vec![0; value_bytes]),
                request(GET, b"", b"k", b""),
            ];
            let responses = exchange(&mut client(Rights::Open), &pipeline(&requests));
            assert_eq!(Vec::from_iter(responses.iter().map(|it| it.status)), [0, 3, found]);
        }
    }
}
