//! Writes that reach another data centre through a relay. The even hosts are in one data centre, and the odd ones in
//! the other.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::quorum::QuorumSize::LocalQuorum;
use torc_core::protocol::work::Work;

use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::setup::releases::ReleasePlan;

const COORDINATOR: usize = 0;
const FAR: [usize; 2] = [1, 3];

fn two_data_centres(seed: u64) -> Fixture {
    let bucket = Bucket {
        n: 4,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Lww)
    };
    Fixture::with_setup(seed, 4, bucket, |setup| {
        setup.dcs = 2;
        setup.releases = ReleasePlan::PRESENT;
    })
}

/// The write arrives after the session tokens in it have ended. Tombstone GC relies on no replica taking it then.
pub(crate) fn a_write_reaches_its_relay_minutes_late(seed: u64) {
    let mut fixture = two_data_centres(seed);
    FAR.iter()
        .for_each(|host| fixture.world.network.slow_down(*host, 150_000_000));
    fixture.put(COORDINATOR, "late", LocalQuorum, &[]);
    FAR.iter().for_each(|host| fixture.world.network.slow_down(*host, 0));
    fixture.pass_ms(160_000);
    assert!(!FAR.iter().any(|host| fixture.holds(*host)));
}

/// The write has its local quorum and ends. Its coordinator must still notice that no far replica has got it, long
/// before a routine comparison would.
pub(crate) fn a_write_is_lost_on_its_way_to_the_relay(seed: u64) {
    let mut fixture = two_data_centres(seed);
    fixture.put(COORDINATOR, "lost", LocalQuorum, &FAR);
    fixture.pass_ms(3_000);
    assert_eq!(fixture.node(COORDINATOR).anti_entropy().dirty_ranges, FAR.len());
    fixture.world.pause_work(COORDINATOR, Work::AntiEntropy, false);
    fixture.until(|fixture| FAR.iter().all(|host| fixture.holds(*host)));
}
