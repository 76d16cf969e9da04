//! Stored unions, intersections and differences against a model. Here nodes have four entries, and members collide.

use std::collections::BTreeSet;

use super::collections::{Bucket, text};

/// Sizes around those at which a leaf, and then its parent, is full.
#[test]
fn a_stored_result_can_be_searched_and_changed_and_has_no_stray_parts() {
    for size in [1, 4, 5, 17, 22, 90] {
        let first = BTreeSet::from_iter((0..size).map(text));
        let second = BTreeSet::from_iter((size / 2..size + 3).map(text));
        for (name, expected) in [
            ("union", &first | &second),
            ("inter", &first & &second),
            ("diff", &first - &second),
        ] {
            for is_sorted in [false, true] {
                let mut bucket = Bucket::new();
                for (key, members) in [("a", &first), ("b", &second)] {
                    bucket.run(format!("sadd {key} {}", Vec::from_iter(members.clone()).join(" ")));
                }
                if size % 2 == 1 {
                    bucket.make_nodes_old();
                }
                let (kind, inputs) = if is_sorted { ("z", "2 a b") } else { ("s", "a b") };
                assert_eq!(bucket.count(format!("{kind}{name}store k {inputs}")), expected.len());
                bucket.run("del a b");
                bucket.check_parts();
                for member in &first | &second {
                    let removed = bucket.count(format!("{kind}rem k {member}"));
                    assert_eq!(
                        removed == 1,
                        expected.contains(&member),
                        "{kind}{name} of {size}: {member}"
                    );
                }
                assert_eq!(bucket.count("exists k".into()), 0);
            }
        }
    }
}

#[test]
fn a_sort_of_several_runs_is_in_order() {
    let mut bucket = Bucket::new();
    let numbers = Vec::from_iter((0..2_500).map(|at| (at * 7 % 2_500).to_string()));
    bucket.run(format!("rpush k {}", numbers.join(" ")));
    assert!(bucket.run("sort k").into_iter().eq((0..2_500).map(|at| at.to_string())));
}
