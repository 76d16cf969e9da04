//! `--strict` and `--timeout-ms`, which the commands on single keys share.

use clap::Args;

use crate::flags::values;

/// The flags for how strict a read or write is, and how long it waits.
#[derive(Clone, Debug, Default, Args)]
pub struct StrictnessArgs {
    /// Count the key's own replicas only, no fallbacks, and fail clearly otherwise
    #[arg(long)]
    pub strict: bool,

    /// How long to wait: milliseconds, or a time such as 2s
    #[arg(long, value_name = "MS", value_parser = values::timeout_ms)]
    pub timeout_ms: Option<u32>,
}

impl StrictnessArgs {
    pub fn pairs(&self) -> [(&'static str, Option<String>); 2] {
        [
            ("strict", self.strict.then(|| "true".to_owned())),
            ("timeout_ms", self.timeout_ms.map(|ms| ms.to_string())),
        ]
    }
}
