//! Two nodes of three hear only each other, and their clocks are far apart. The earlier clock wins that tie, although
//! the third node may prove it wrong.

use torc_core::base::id::{BucketId, ClientRequestId};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, Put};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::model::quorum::QuorumSize;

use crate::scenarios::fixture::{BUCKET, Fixture};

const SLOW: usize = 0;
const RIGHT: usize = 1;
const ABSENT: usize = 2;
/// After this many milliseconds the nodes have forgotten the clock of a dead peer.
const FORGOTTEN_MS: u64 = 60_000;

/// A put that was acknowledged during the tie must not be applied again by a retry after it. Retries of earlier puts,
/// and writes without an id, must go on.
pub(crate) fn a_slow_clock_wins_a_tie_and_is_outvoted(seed: u64) {
    for conflict in [Conflict::Siblings, Conflict::Lww] {
        let mut fixture = Fixture::with_bucket(seed, 3, Bucket::available(BucketId(1), BUCKET, conflict));
        assert!(is_written(&mut fixture, SLOW, "before the tie"));
        fixture.kill(ABSENT);
        fixture.pass_ms(FORGOTTEN_MS);
        fixture.world.hosts[SLOW].clock.offset_ms -= 3_600_000;
        fixture.pass_ms(5_000);

        assert!(is_written(&mut fixture, SLOW, "before the tie"));
        let was_written = is_written(&mut fixture, SLOW, "during the tie");
        let deleted = fixture.ask(SLOW, fixture.to_write(None, QuorumSize::Quorum), &[]);
        assert!(matches!(deleted, Some(Outcome::Written(_))), "{deleted:?}");

        fixture.start(ABSENT);
        assert!(is_written(&mut fixture, RIGHT, "during the tie"));
        let values = fixture.get(RIGHT, QuorumSize::Quorum, &[]);
        assert_eq!(values.len(), usize::from(!was_written), "{conflict:?}: {values:?}");
    }
}

/// Puts `name` under a request id made from it. False if the put was refused with nothing applied.
fn is_written(fixture: &mut Fixture, host: usize, name: &'static str) -> bool {
    let Command::Put(put) = fixture.to_write(Some(name), QuorumSize::Quorum) else {
        unreachable!("it makes a put")
    };
    let request = Some(ClientRequestId::parse(&name.replace(' ', "-")).expect("it is a valid id"));
    match fixture.ask(host, Command::Put(Put { request, ..put }), &[]) {
        Some(Outcome::Written(_)) => true,
        Some(Outcome::Failed(failure)) if failure.certainty == Certainty::NotApplied => false,
        other => panic!("the put {name} gave {other:?}"),
    }
}
