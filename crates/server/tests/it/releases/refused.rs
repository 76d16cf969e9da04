//! A rolling upgrade from a release before the previous one is refused, and changes nothing on disk.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use bytes::BytesMut;
use torc_core::base::features;
use torc_core::cluster::Member;
use torc_core::cluster::handshake::{Hello, PROTOCOL, Reply};
use torc_core::protocol::wire::encode_reply_frame;

use super::fixtures::unpack_into;
use super::format_8::one_node;

fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(dir).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            files.extend(contents(&path));
        } else {
            let bytes = std::fs::read(&path).expect("readable");
            files.insert(path, bytes);
        }
    }
    files
}

/// Answers one call as a member with these features would. Returns its address.
fn member_with(features: u64) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let hello = Hello {
        cluster: "torc".into(),
        member: Member {
            address: "127.0.0.1:7000".into(),
            features,
            ..Member::named("n2")
        },
        version: PROTOCOL,
        seals: 0,
        is_tls_only: false,
        process: 1,
        standing: None,
        to: None,
    };
    let mut reply = BytesMut::new();
    encode_reply_frame(&Reply::Noted(hello), &mut reply).expect("short");
    std::thread::spawn(move || {
        let (mut caller, _) = listener.accept().expect("the node calls");
        caller.write_all(&reply).expect("short");
        drop(caller.read_to_end(&mut Vec::new()));
    });
    address
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_first_start_beside_an_older_member_is_refused_and_writes_nothing() {
    // Release 0.4.0 lacks the last feature of 0.5.0. A held node of 0.5.0 has it, although its cluster does not.
    for (release, archive, features) in [
        ("0.4.0", "node", features::OF_0_5 >> 1),
        ("0.5.0", "held", features::OF_0_5),
    ] {
        let mut cluster = one_node();
        unpack_into(cluster.dir.path(), release, archive, &[]);
        let before = contents(&cluster[0].dir);
        let address = member_with(features);
        cluster[0].start_with(&["--join", &address]);
        assert_eq!(cluster[0].await_end().code(), Some(1));
        let log = cluster[0].log();
        assert!(log.contains("Stop all nodes") && log.contains(&address), "{log}");
        assert!(
            contents(&cluster[0].dir) == before,
            "{release}: the directory has changed"
        );

        cluster.start_all();
        assert_eq!(torc_store::format_of(&cluster[0].dir), Some(torc_store::FORMAT));
    }
}
