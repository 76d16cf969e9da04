//! Opening the store at start-up. With `--rebuild`, damaged data are set aside or salvaged first.

use std::sync::Arc;

use anyhow::Context;
use torc_core::consistent;
use torc_host::config::flags::Rebuild;
use torc_host::config::{Config, why_not_opened};
use torc_host::data_dir::privacy;
use torc_store::{OpenError, Opened, Store};

use crate::shell::budget::Budget;
use crate::shell::engine::completions::Completions;
use crate::shell::lifecycle::salvage;
use crate::shell::peers;

/// Closes the node's files to other accounts. Call it once the store has shown that the directory is this node's.
pub fn close_to_others(config: &Config) {
    for (path, error) in privacy::close_own_files(&config.dir) {
        let path = path.display();
        tracing::warn!(%error, "others may be able to read this node's data; run `chmod go= {path}`");
    }
}

/// Opens the store, and acts on `--rebuild`.
pub fn open(config: &Config, completions: &Arc<Completions>, rebuild: Option<Rebuild>) -> anyhow::Result<Opened> {
    torc_store::leave_files_to_clients(Budget::of(config).connections());
    let options = config.store_options();
    let open = || {
        let opened = Store::open(options.clone(), Arc::<Completions>::clone(completions))?;
        if consistent::can_read(&opened.boot.logs) {
            return Ok(opened);
        }
        let what = "this release can't read the log of a consistent bucket, or it lacks entries; if a later release \
             wrote it, start that one";
        Err(OpenError::Damaged(config.dir.clone(), what.into()))
    };
    let why = match (open(), rebuild) {
        (Ok(opened), Some(Rebuild::Always)) if !opened.boot.is_rebuilding() => {
            drop(opened);
            "as --rebuild=always asks for".to_owned()
        }
        (Ok(opened), Some(Rebuild::Salvage)) => {
            salvage::run(&config.dir, opened)?;
            return Ok(open()?);
        }
        (Err(error), Some(Rebuild::Salvage)) => anyhow::bail!("nothing can be salvaged: {}", why_not_opened(&error)),
        (Ok(opened), asked) => {
            if asked.is_some() {
                tracing::warn!("--rebuild changes nothing: the data can be opened, or are being rebuilt already");
            }
            return Ok(opened);
        }
        (Err(error), Some(_)) if error.is_damage() => error.to_string(),
        (Err(error), _) => anyhow::bail!("{}", why_not_opened(&error)),
    };
    if !peers::knows_others(config) {
        anyhow::bail!(
            "{why}; but there is no other node to rebuild from: restore {} from a copy",
            config.dir.display()
        );
    }
    let aside = torc_store::set_aside(&config.dir)?;
    tracing::warn!(
        why,
        aside = %aside.display(),
        "the data are set aside; this node's copies are rebuilt from the other nodes"
    );
    open().with_context(|| format!("cannot open {}", config.dir.display()))
}
