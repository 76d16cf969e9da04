//! A stamp beside a test program says that its tests have passed, so that `cargo xtask test` can skip it.
//!
//! The stamp holds until cargo makes the program anew, or the binary of its package, which it may start. Tests take
//! other files of the tree with `include_str!`, so cargo knows of them. Only the tests of `xtask` read the tree; they
//! get no stamp.

use std::path::PathBuf;

use crate::ci::programs::{Kind, Program};

/// What a program's stamp says if its tests pass now.
pub struct Stamp {
    file: PathBuf,
    /// When the program and the binary of its package were made.
    version: String,
    is_kept: bool,
}

impl Stamp {
    /// Take it before the tests run: a build during the run then makes it outdated.
    pub fn of(program: &Program, all: &[Program]) -> std::io::Result<Self> {
        let binaries = all
            .iter()
            .filter(|other| matches!(other.kind, Kind::Server | Kind::Simulator));
        let inputs = binaries
            .filter(|binary| binary.package == program.package)
            .chain([program]);
        let times = inputs.map(|input| Ok(format!("{:?}\n", input.path.metadata()?.modified()?)));
        Ok(Self {
            file: program.path.with_extension("passed"),
            version: times.collect::<std::io::Result<_>>()?,
            is_kept: !program.package.ends_with("xtask"),
        })
    }

    /// True if the program's last run passed, and it is unchanged since.
    pub fn holds(&self) -> bool {
        std::fs::read_to_string(&self.file).is_ok_and(|version| version == self.version)
    }

    pub fn write(&self, has_passed: bool) -> std::io::Result<()> {
        std::fs::write(&self.file, if has_passed && self.is_kept { &self.version } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn a_program_counts_as_passed_until_it_fails_or_its_binary_changes() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let all = [(Kind::ProcessTests, "tests"), (Kind::Server, "torc")]
            .map(|(kind, name)| Program::at(kind, folder.path(), name));
        File::create(&all[0].path)?;
        let binary = File::create(&all[1].path)?;
        let stamp = || Stamp::of(&all[0], &all);
        assert!(!stamp()?.holds());
        for has_passed in [true, false, true] {
            stamp()?.write(has_passed)?;
            assert_eq!(stamp()?.holds(), has_passed);
        }
        binary.set_modified(SystemTime::UNIX_EPOCH)?;
        assert!(!stamp()?.holds());
        Ok(())
    }
}
