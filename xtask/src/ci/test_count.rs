//! How many tests ran, for the summary of a run.

/// The sums over all test binaries of one run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TestCount {
    /// Tests that passed.
    pub passed: u32,
    /// Tests that failed.
    pub failed: u32,
    /// Tests that were not run.
    pub ignored: u32,
}

impl TestCount {
    /// Adds up the `test result:` lines of `cargo test`.
    pub fn read(output: &str) -> TestCount {
        let mut count = TestCount::default();
        for line in output
            .lines()
            .filter_map(|line| line.trim().strip_prefix("test result:"))
        {
            for part in line.split([';', '.']) {
                match part.split_whitespace().collect::<Vec<_>>()[..] {
                    [number, "passed"] => count.passed += number.parse().unwrap_or(0),
                    [number, "failed"] => count.failed += number.parse().unwrap_or(0),
                    [number, "ignored"] => count.ignored += number.parse().unwrap_or(0),
                    _ => {}
                }
            }
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "running 2 tests\ntest a ... ok\n\n\
        test result: ok. 2 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.02s\n\n\
        test result: FAILED. 10 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.02s\n";

    #[test]
    fn the_results_of_all_binaries_are_added_up() {
        assert_eq!(
            TestCount::read(OUTPUT),
            TestCount {
                passed: 12,
                failed: 1,
                ignored: 1
            }
        );
        assert_eq!(TestCount::read("nothing ran\n"), TestCount::default());
    }
}
