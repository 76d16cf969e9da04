//! Tests that span all protocols.

use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_redis::Redis;
use torc_txn::Language;

use crate::http::Problem;
use crate::requests::Verdict;

#[test]
fn a_failure_has_the_same_verdict_in_every_protocol() {
    let needed = 2;
    let answered = 1;
    let n = 3;
    let causes = [
        Cause::Busy { retry_after_ms: 1 },
        Cause::NoMemory,
        Cause::NotEnoughReplicas { needed, answered, n },
        Cause::Deadline { needed, answered, n },
        Cause::DiskFull,
        Cause::Unavailable("the clock is off".into()),
    ];
    for cause in causes {
        for (certainty, verdict) in [
            (Certainty::NotApplied, Verdict::Failed),
            (Certainty::Unknown, Verdict::Unknown),
        ] {
            let cause = cause.clone();
            let failure = Failure { cause, certainty };
            let seen = [
                Verdict::of_redis_error(crate::resp::of_failure(&failure).as_bytes()),
                Verdict::of_http(&Problem::from(failure.clone()).reply()),
                Verdict::of_dynamodb(&crate::dynamodb::failed(&failure, false).into()),
                Verdict::of(&Outcome::Batch(vec![Outcome::Failed(failure.clone())]), Redis::ID),
            ];
            assert_eq!(seen, [verdict; 4], "{failure:?}");
        }
    }
}
