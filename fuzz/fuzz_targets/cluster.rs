//! Commands and snapshots of the metadata log, which frames carry as plain bytes: what is understood can be written and
//! read again. After any changes of users, a secured cluster still has a snapshot that other nodes accept.
#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use torc_core::access::{Authority, Change, Grant, Key, KeyHash, KeyId, Keyring, Secret};
use torc_core::base::features;
use torc_core::base::id::NodeId;
use torc_core::cluster::{Cluster, Command, Member, Snapshot};
use torc_core::model::bucket::Bucket;

/// It has one user.
static SECURED: LazyLock<Cluster> = LazyLock::new(|| {
    let founder = Member {
        features: features::ALL,
        ..Member::named("n1")
    };
    let authority = Authority {
        certificate: "c".into(),
        key: Secret::new("k"),
    };
    let mut cluster = Cluster::found(1, 1, vec![founder], Bucket::initial()).secured(authority, None);
    let key = Key {
        id: KeyId(0),
        hash: KeyHash([0; 32]),
        created_ms: 0,
        secret: None,
    };
    let creation = cluster.changing(Change::CreateUser("a".into(), vec![Grant::Monitor], key));
    cluster.apply(2, creation.expect("a new user")).expect("it is current");
    cluster
});

fuzz_target!(|data: &[u8]| {
    read_snapshot(data);
    // From nothing, the fuzzer hardly gets as far as the users, which come last.
    if let Some((&cut, tail)) = data.split_first() {
        let valid = snapshot_of(SECURED.clone()).to_bytes();
        read_snapshot(&[&valid[..valid.len().saturating_sub(cut.into())], tail].concat());
    }
    let mut cluster = SECURED.clone();
    for (index, bytes) in (3..).zip(data.split(|byte| *byte == 0xff).chain([data])) {
        let Some(command) = Command::from_bytes(bytes) else {
            continue;
        };
        assert_eq!(Command::from_bytes(&command.to_bytes()).as_ref(), Some(&command));
        if let Command::Access { change, .. } = command
            && let Ok(command) = cluster.changing(change)
        {
            cluster.apply(index, command).expect("it was checked");
        }
    }
    let snapshot = snapshot_of(cluster);
    assert_eq!(Snapshot::from_bytes(&snapshot.to_bytes()), Some(snapshot));
});

fn snapshot_of(cluster: Cluster) -> Snapshot {
    Snapshot::founding(cluster, NodeId(1), 1)
}

fn read_snapshot(bytes: &[u8]) {
    if let Some(snapshot) = Snapshot::from_bytes(bytes) {
        drop(Keyring::new(snapshot.cluster.access().map(|access| &**access), &[]));
        assert_eq!(Snapshot::from_bytes(&snapshot.to_bytes()), Some(snapshot));
    }
}
