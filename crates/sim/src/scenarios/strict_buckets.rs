//! Scenarios of buckets whose requests are strict without saying so, as those of Redis's clients can't.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, CommandBatch};
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::model::quorum::QuorumSize::{All, Quorum};

use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::setup::releases::ReleasePlan;

const HOSTS: usize = 5;

/// Fallbacks would complete the quorums, but the two replicas could later answer a read without them.
pub(crate) fn two_replicas_are_down(seed: u64) {
    let bucket = Bucket {
        strict: true,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Lww)
    };
    let mut fixture = Fixture::with_setup(seed, HOSTS, bucket, |setup| setup.releases = ReleasePlan::PRESENT);
    fixture.is_strict = false;
    fixture.put(0, "old", All, &[]);
    fixture.pass_ms(1_000);
    let (replicas, others): (Vec<_>, Vec<_>) = (0..HOSTS).partition(|host| fixture.holds(*host));
    replicas[1..].iter().for_each(|host| fixture.kill(*host));
    fixture.pass_ms(20_000);

    let put = fixture.to_write(Some("new"), Quorum);
    let mut sloppy = put.clone();
    if let Command::Put(put) = &mut sloppy {
        put.options.is_sloppy = true;
    }
    let commands = vec![put, fixture.to_update(Update::Del, Quorum), fixture.to_read(Quorum)];
    let is_refused =
        |outcome: &Outcome| matches!(outcome, Outcome::Failed(failure) if failure.certainty == Certainty::NotApplied);
    for host in [replicas[0], others[0]] {
        // The hint of this write lets a fallback answer a sloppy read.
        let outcome = fixture.outcome_of(host, sloppy.clone());
        assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
        for command in &commands {
            let outcome = fixture.outcome_of(host, command.clone());
            assert!(is_refused(&outcome), "{command:?} gave {outcome:?}");
        }
        let commands = commands.clone();
        let outcome = fixture.outcome_of(host, Command::Batch(CommandBatch { commands }));
        assert!(
            matches!(&outcome, Outcome::Batch(items) if items.iter().all(is_refused)),
            "{outcome:?}"
        );
    }
}
