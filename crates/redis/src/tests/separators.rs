//! Searches in a sorted set whose tree by score has separators without keys. Here nodes have four entries.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, proptest};

use super::collections::{Bucket, text};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]

    /// A separator without a key sorts like the empty member. In the end all scores are equal, for a search by name.
    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn searches_are_right_where_separators_have_no_keys(steps in vec((0..4u8, 0..12i64, 0..40usize), 300)) {
        let mut bucket = Bucket::new();
        let mut scores = BTreeMap::new();
        for (choice, score, number) in steps {
            let member = if number < 4 { String::new() } else { text(number) };
            if choice == 0 {
                bucket.run(format!("zrem k {member}"));
                scores.remove(&member);
                continue;
            }
            bucket.run(format!("zadd k {score} {member}"));
            scores.insert(member.clone(), score);
            let before = scores.iter().filter(|(other, its)| (**its, *other) < (score, &member));
            assert_eq!(bucket.count(format!("zrank k {member}")), before.count());
            let tied = scores.values().filter(|its| **its == score);
            assert_eq!(bucket.count(format!("zcount k {score} {score}")), tied.count());
        }
        scores.keys().for_each(|member| _ = bucket.run(format!("zadd k 5 {member}")));
        for (rank, member) in scores.keys().enumerate() {
            assert_eq!(bucket.count(format!("zlexcount k - ({member}")), rank);
            assert_eq!(bucket.count(format!("zlexcount k - [{member}")), rank + 1);
        }
        bucket.check_parts();
    }
}
