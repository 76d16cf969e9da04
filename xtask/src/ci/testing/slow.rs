//! The tests that only `cargo xtask ci --all` runs. `slow_tests.txt` lists them.

use anyhow::ensure;

use super::Test;

pub struct SlowTests(Vec<&'static str>);

impl SlowTests {
    /// Reads the list. Fails if it names a test that is not among `all`.
    pub fn among(all: &[Test]) -> anyhow::Result<Self> {
        Self::read(include_str!("slow_tests.txt"), all)
    }

    fn read(list: &'static str, all: &[Test]) -> anyhow::Result<Self> {
        let names = Vec::from_iter(list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')));
        for name in &names {
            let exists = all.iter().any(|test| test.name == *name && !test.is_ignored);
            ensure!(exists, "slow_tests.txt names `{name}`, but no such test exists");
        }
        Ok(Self(names))
    }

    pub fn contains(&self, test: &Test) -> bool {
        self.0.contains(&test.name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ci::testing::{fake_program, list};

    #[test]
    fn the_list_chooses_by_whole_names_and_may_not_outlive_a_test() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let program = fake_program(folder.path())?;
        let all = list([&program])?;
        let slow = SlowTests::read("# Why.\n\nfails\n", &all)?;
        let chosen = all.iter().filter(|test| slow.contains(test));
        assert_eq!(Vec::from_iter(chosen.map(|test| &test.name)), ["fails"]);
        assert!(SlowTests::read("fail\n", &all).is_err());
        Ok(())
    }
}
