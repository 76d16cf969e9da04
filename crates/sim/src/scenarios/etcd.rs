//! Scenarios of etcd buckets.

use prost::Message;
use torc_core::base::id::{BucketId, GroupId};
use torc_core::model::bucket::{Api, Bucket};
use torc_core::model::command::{self, Command, LeaderWait, Options};
use torc_core::model::outcome::Outcome;
use torc_etcd::client::Call;
use torc_etcd::protocol::messages::lease::{LeaseGrantRequest, LeaseId};
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Reply, Summary};
use torc_txn::Job;

use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::setup::releases::ReleasePlan;

const ETCD: BucketId = BucketId(1);

fn job_of(method: Method, request: &impl Message) -> Job {
    Call::of(method, &request.encode_to_vec().into())
        .expect("it is valid")
        .job
}

/// Runs a job. Returns whether it has succeeded, and how many milliseconds it took.
fn ask(fixture: &mut Fixture, host: usize, job: Job, stale: bool, leader_wait: LeaderWait) -> (bool, u64) {
    let options = Options {
        stale,
        leader_wait,
        timeout_ms: Some(7_000),
        ..Options::default()
    };
    let call = command::Call {
        bucket: ETCD,
        job,
        wait_ms: 0,
        options,
    };
    let began_us = fixture.world.now_us;
    let id = fixture.world.request(host, Command::Call(call)).expect("the host runs");
    while !fixture.outcomes.contains_key(&id) {
        fixture.pass_ms(10);
    }
    let has_succeeded = matches!(&fixture.outcomes[&id], Outcome::Replies(replies, _) if Reply::of(replies).is_ok());
    (has_succeeded, (fixture.world.now_us - began_us) / 1_000)
}

/// The other nodes fall silent. A renewal must fail in time for its client to try another node, and serializable reads
/// go on.
pub(crate) fn a_follower_is_cut_off(seed: u64) {
    let bucket = Bucket {
        api: Api::Etcd,
        ..Bucket::consistent(ETCD, BUCKET)
    };
    let fixture = &mut Fixture::with_setup(seed, 3, bucket, |setup| setup.releases = ReleasePlan::PRESENT);
    let grant = job_of(Method::LeaseGrant, &LeaseGrantRequest { ttl: 600, id: 7 });
    assert!(ask(fixture, 0, grant, false, LeaderWait::Usual).0);
    fixture.pass_ms(5_000);
    let follows = |host: &usize| !fixture.node(*host).leads(GroupId::of(ETCD));
    let alone = (0..3).find(follows).expect("two follow");
    let renewal = job_of(Method::LeaseKeepAlive, &LeaseId { id: 7 });
    assert!(ask(fixture, alone, renewal.clone(), false, LeaderWait::Brief).0);

    for other in (0..3).filter(|host| *host != alone) {
        fixture.world.network.cut(alone, other);
        fixture.world.network.cut(other, alone);
    }
    let (has_succeeded, ms) = ask(fixture, alone, renewal, false, LeaderWait::Brief);
    assert!(!has_succeeded && ms < 2_600, "the renewal has taken {ms} ms");
    fixture.pass_ms(20_000);
    let (has_succeeded, ms) = ask(fixture, alone, Summary::job(), false, LeaderWait::UnlessCutOff);
    assert!(!has_succeeded && ms < 600, "the refusal has taken {ms} ms");
    let (has_succeeded, ms) = ask(fixture, alone, Summary::job(), true, LeaderWait::Usual);
    assert!(has_succeeded && ms < 600, "the serializable read has taken {ms} ms");
}
