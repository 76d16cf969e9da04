//! A site for the tests of protocols.

use super::*;
use crate::base::time::Wall;
use crate::cluster::{Cluster, Member};

/// The only node of its cluster.
pub(crate) fn alone() -> Site {
    let cluster = Cluster::found(1, 16, vec![Member::named("n1")], Bucket::initial());
    let ring = Arc::new(Ring::of(Arc::new(cluster)));
    let now = Now {
        time: Time(1_000_000),
        wall: Wall(1_700_000_000_000),
    };
    Site::new(NodeId(1), ring, HlcClock::default(), 1, now)
}
