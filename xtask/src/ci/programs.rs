//! The programs that the build of the tests makes. They are started without cargo: it would run one after another, and
//! would wait for the lints, which hold its lock.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

/// What a program is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Tests that start real nodes, and mostly wait for them.
    ProcessTests,
    OtherTests,
    /// `torc`.
    Server,
    /// `torc-sim`.
    Simulator,
}

#[derive(Clone)]
pub struct Program {
    pub kind: Kind,
    pub path: PathBuf,
    /// The folder of its package.
    pub package: PathBuf,
    /// What chooses its package on cargo's command line.
    pub package_id: String,
    /// What chooses it within the package, such as `--lib`.
    pub target_flag: String,
}

impl Program {
    /// The program that a line of cargo's `--message-format json` names, if it is of one of the kinds.
    pub fn read(message: &Value) -> Option<Self> {
        let path = message["executable"].as_str()?.into();
        let mut package = PathBuf::from(message["manifest_path"].as_str()?);
        package.pop();
        let target = &message["target"];
        let kind = match message["profile"]["test"].as_bool()? {
            true if target["kind"][0] == "test" && package.ends_with("server") => Kind::ProcessTests,
            true => Kind::OtherTests,
            false if target["name"] == "torc" => Kind::Server,
            false if target["name"] == "torc-sim" => Kind::Simulator,
            false => return None,
        };
        let target_flag = match target["kind"][0].as_str()? {
            "lib" => "--lib".to_owned(),
            other => format!("--{other}={}", target["name"].as_str()?),
        };
        let package_id = message["package_id"].as_str()?.to_owned();
        Some(Self {
            kind,
            path,
            package,
            package_id,
            target_flag,
        })
    }

    #[cfg(test)]
    pub fn at(kind: Kind, folder: &std::path::Path, name: &str) -> Self {
        Self {
            kind,
            path: folder.join(name),
            package: folder.into(),
            package_id: String::new(),
            target_flag: String::new(),
        }
    }

    pub fn has_tests(&self) -> bool {
        !matches!(self.kind, Kind::Server | Kind::Simulator)
    }

    /// Runs it in the folder where cargo would.
    pub fn command(&self) -> Command {
        self.in_its_folder(Command::new(&self.path))
    }

    /// Like `command`, under coreutils' `timeout`, which ends a hung program even if this task was interrupted.
    pub fn command_within(&self, time_max: Duration) -> Command {
        let mut command = Command::new("timeout");
        command
            .args(["-s", "KILL", &time_max.as_secs().to_string()])
            .arg(&self.path);
        self.in_its_folder(command)
    }

    fn in_its_folder(&self, mut command: Command) -> Command {
        command
            .current_dir(&self.package)
            .env("CARGO_MANIFEST_DIR", &self.package);
        command
    }
}
