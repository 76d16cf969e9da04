//! The CRDT merge laws: every merge is associative, commutative and idempotent. Replicas whose merge breaks one of them
//! may never converge.

use proptest::prelude::*;

use crate::model::causality::arbitrary::{context, lww_record, marks};
use crate::model::causality::tests::histories::history;
use crate::model::causality::{Dot, LwwRecord, Payload, SiblingsRecord};

fn merged<T: Clone>(a: &T, b: &T, merge: fn(&mut T, &T)) -> T {
    let mut both = a.clone();
    merge(&mut both, b);
    both
}

/// Checks the three laws on three values.
fn laws<T: Clone + PartialEq + std::fmt::Debug>(
    a: &T,
    b: &T,
    c: &T,
    merge: fn(&mut T, &T),
) -> Result<(), TestCaseError> {
    prop_assert_eq!(&merged(a, a, merge), a, "idempotent");
    prop_assert_eq!(merged(a, b, merge), merged(b, a, merge), "commutative");
    let left = merged(&merged(a, b, merge), c, merge);
    let right = merged(a, &merged(b, c, merge), merge);
    prop_assert_eq!(left, right, "associative");
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn contexts_merge_lawfully(a in context(), b in context(), c in context()) {
        laws(&a, &b, &c, |into, from| into.merge(from))?;
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn request_records_merge_lawfully(a in marks(16), b in marks(16), c in marks(16)) {
        laws(&a, &b, &c, |into, from| {
            into.merge(from);
            into.trim(|_| false);
        })?;
    }

    #[test]
    fn last_writer_wins_records_merge_lawfully(a in lww_record(), b in lww_record(), c in lww_record()) {
        laws(&a, &b, &c, LwwRecord::merge)?;
    }

    #[test]
    fn siblings_of_one_history_merge_lawfully(history in history(), picks: [prop::sample::Index; 3]) {
        let [a, b, c] = picks.map(|pick| &history.states[pick.index(history.states.len())]);
        laws(a, b, c, SiblingsRecord::merge)?;
    }

    /// This must hold whatever was lost, late or repeated on the way, and wherever requests were retried.
    #[test]
    fn replicas_that_heard_everything_hold_each_write_that_nobody_replaced_once(
        history in history(),
        order in Just([0, 1, 2]).prop_shuffle(),
    ) {
        let [a, b, c] = order.map(|replica| &history.replicas[replica]);
        let all = merged(&merged(a, b, SiblingsRecord::merge), c, SiblingsRecord::merge);
        let held: Vec<Dot> = all.siblings.iter().map(|sibling| sibling.0).collect();
        prop_assert_eq!(held, history.standing());
    }

    #[test]
    fn siblings_never_cover_one_another(history in history()) {
        for state in &history.states {
            for (dot, version) in &state.siblings {
                prop_assert!(state.seen.covers(*dot));
                prop_assert!(!matches!(version.payload, Payload::HashHead));
            }
            prop_assert!(state.siblings.is_sorted_by(|a, b| a.0 < b.0));
        }
    }
}
