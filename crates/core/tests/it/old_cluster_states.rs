//! A start whose replay of the cluster's log ends before the creation of buckets that the disk has records of.

use torc_core::base::id::{BucketId, CLUSTER_GROUP, NodeId};
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::storage::{BootState, ReplicaState};
use torc_redis::RedisJob;
use torc_txn::Job;

use crate::cluster::Cluster;

/// Only the complete replicas of available buckets were spared.
#[test]
fn records_of_buckets_that_the_cluster_state_has_yet_to_reach_are_kept() {
    for state in [ReplicaState::Complete, ReplicaState::Rebuilding] {
        let node = NodeId(1);
        let mut cluster = Cluster::with_partitions(3, 4);
        let before = cluster.disks[&node].logs[&CLUSTER_GROUP].clone();
        let buckets = [
            Bucket::available(BucketId(0), "later", Conflict::Lww),
            Bucket::consistent(BucketId(0), "later-strong"),
        ];
        let [available, consistent] = buckets.map(|bucket| {
            let name = bucket.name.clone();
            let create = cluster.ring().cluster().to_create(bucket, Wanted::Copies(3));
            cluster.decide(|_| create);
            cluster.ring().cluster().bucket_named(&name).expect("created").id
        });
        cluster.ask(node, crate::ask::put(available, "k", "v", None, Options::default()));
        let set = Call {
            bucket: consistent,
            job: Job::of(&[&b"SET"[..], b"k", b"v"]),
            wait_ms: 0,
            options: Options::default(),
        };
        cluster.ask(node, Command::Call(set));
        cluster.run_for_ms(2_000);
        let records = cluster.disks[&node].records.clone();
        assert!(
            [available, consistent]
                .iter()
                .all(|id| records.keys().any(|key| key.bucket() == *id))
        );

        cluster.cut(node);
        let mut logs = cluster.disks[&node].logs.clone();
        logs.insert(CLUSTER_GROUP, before);
        let places = cluster.all_complete(node).into_iter();
        let boot = BootState {
            incarnation: 2,
            lineage: vec![100, 7],
            logs: logs.values().cloned().collect(),
            replica_states: places.map(|(place, _)| (place, state)).collect(),
            ..BootState::default()
        };
        cluster.disks.get_mut(&node).expect("a disk").logs = logs;
        cluster.restart(node, boot);
        cluster.run_for_ms(20_000);
        assert_eq!(cluster.disks[&node].records, records, "{state:?}");

        cluster.bring_back(node);
        cluster.run_until(|cluster| {
            let node = &cluster.nodes[&node];
            let mut copies = node.groups().into_iter().filter_map(|group| group.copy);
            copies.any(|copy| copy.is_caught_up && copy.is_voter) && node.rebuilding().is_empty()
        });
        assert_eq!(cluster.nodes[&node].stats().copied_bytes, 0, "the log was kept too");
    }
}
