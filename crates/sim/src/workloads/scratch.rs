//! Bucket churn: a bucket is created and dropped again and again while it is used. Every request must end, and at rest
//! nothing of a dropped bucket may be left on any disk. The answers to the requests are not checked.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::cluster;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::Value;
use torc_core::model::command::{
    Clear, Command, Get, Keys, KeysStart, KeysWant, Options, Put, PutAction, PutContext, Target, Ttl,
};

use crate::rng::Rng;
use crate::world::World;

const NAME: &str = "scratch";

fn id_in(cluster: &cluster::Cluster) -> Option<BucketId> {
    cluster
        .buckets()
        .find(|bucket| *bucket.0.name == *NAME)
        .map(|bucket| bucket.0.id)
}

/// The command that drops the bucket if it is there, and else makes it.
pub(crate) fn make_or_drop(rng: &mut Rng, world: &World) -> cluster::Command {
    let cluster = world.ring.cluster();
    let bucket = Bucket::available(BucketId(0), NAME, rng.pick(&[Conflict::Lww, Conflict::Siblings]));
    let wanted = Wanted::Copies(rng.between(2, 3) as u8);
    id_in(cluster).map_or_else(|| cluster.to_create(bucket, wanted), cluster::Command::Drop)
}

/// Sends a random request for the bucket to every host that knows it.
pub(crate) fn ask(rng: &mut Rng, world: &mut World) {
    for host in 0..world.hosts.len() {
        let Some(bucket) = world.cluster_at(host).and_then(id_in) else {
            continue;
        };
        let key = Bytes::from(vec![b'a' + rng.below(4) as u8]);
        let sort = Bytes::new();
        let target = Target { bucket, key, sort };
        let options = Options {
            strict: rng.percent(50),
            ..Options::default()
        };
        let command = match rng.below(10) {
            0 => Command::Keys(Keys {
                bucket,
                start: KeysStart::Beginning,
                want: KeysWant::Records(3),
                options,
            }),
            1 => Command::Clear(Clear { bucket, options }),
            2..5 => Command::Get(Get { target, options }),
            _ => Command::Put(Put {
                target,
                action: PutAction::Value(Value::plain(Bytes::new()), Ttl::Never),
                context: PutContext::ReadFirst,
                request: None,
                options,
            }),
        };
        world.request(host, command);
    }
}
