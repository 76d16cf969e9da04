//! Checks that no call of a follower makes a copy's leader panic, or leaves a record that the next leader can't read.

use bytes::Bytes;

use super::{group, mutated};
use crate::follow::{Found, Step};
use crate::model::feed::entries::put_write;
use crate::model::follow::calls::{Batch, Call, ReachedMark};
use crate::model::follow::state::{Progress, SourceId, Status, Switch};
use crate::model::job::{FOLLOW_LANGUAGE, JobWriter};
use crate::model::names;
use crate::model::slots::SlotRange;
use crate::model::step::Ending;

/// One call of each kind, in an order that makes sense. A batch gets this number.
fn samples(number: u64) -> Vec<Call> {
    let source = SourceId::default();
    let session = 1;
    let id = 2;
    let switch = Switch {
        id,
        epoch: 0,
        converted_into: None,
    };
    let progress = Progress {
        revision: 7,
        complete_ms: Some(9),
        ..Progress::default()
    };
    let mut writes = Vec::new();
    let head = names::head(1, names::place_in(9_000, 5), b"key");
    put_write(&mut writes, &head, Some(b"\0\x07value"));
    let batch = Batch {
        session,
        number,
        flushes: false,
        clocks: vec![(0, 5)],
        progress: Some(progress),
        mark: Some(ReachedMark::default()),
        writes: Bytes::from(writes),
    };
    #[rustfmt::skip]
    let all = vec![
        Call::Claim { source, previous: 0, session, start: Progress::default() },
        Call::Apply(Batch { progress: None, ..batch.clone() }),
        Call::Apply(batch),
        Call::Begin { session, switch },
        Call::Abort { id },
        Call::Open { session, id },
        Call::Force,
        Call::Detach { session },
        Call::Retire(switch),
        Call::Reopen(switch),
        Call::GiveWay { source, opened_by: None, is_trial: false },
    ];
    all
}

/// Decodes `bytes` as a step and its answer, and runs them as a call. Then each three bytes mutate a sample call.
pub(super) fn take_untrusted(bytes: &[u8]) {
    drop((Step::decode(bytes), Found::decode(bytes)));
    let mut copy = group(SlotRange::ALL);
    let mut raw = JobWriter::new(FOLLOW_LANGUAGE);
    raw.set_may_write();
    raw.out().extend_from_slice(bytes);
    copy.call(&samples(0)[0].job());
    copy.call(&raw.finish());
    let mut batches = 0;
    for change in bytes.as_chunks::<3>().0.iter().take(64) {
        let all = samples(batches + 1);
        let job = mutated(&all[usize::from(change[0]) % all.len()].job(), *change);
        if let Ending::Answered(replies) = copy.call(&job).ending
            && let Some(standby) = Status::of(&replies).ok().and_then(|status| status.record.standby)
        {
            batches = standby.batches;
        }
        copy.pass(u64::from(change[2]));
        copy.sweep_once();
    }
    copy.change_leader();
    let ending = copy.call(&Call::Status.job()).ending;
    assert!(matches!(ending, Ending::Answered(replies) if Status::of(&replies).is_ok()));
}
