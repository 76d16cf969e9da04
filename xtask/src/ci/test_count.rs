//! How many tests passed, by the output of Rust's test runner.

/// The sum over all test programs of one run.
#[derive(Debug, Clone, Copy)]
pub struct TestCount {
    pub passed: u32,
}

impl TestCount {
    /// Adds up the `test result:` lines of `cargo test`.
    pub fn read(output: &str) -> TestCount {
        let passed_in = |line: &str| {
            let (start, _) = line.trim().strip_prefix("test result:")?.split_once(" passed")?;
            start.rsplit(' ').next()?.parse::<u32>().ok()
        };
        let passed = output.lines().filter_map(passed_in).sum();
        TestCount { passed }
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
        assert_eq!(TestCount::read(OUTPUT).passed, 12);
        assert_eq!(TestCount::read("nothing ran\n").passed, 0);
    }
}
