//! The finding `records_lost`. The core forgets its losses at a restart, and a scrub may need a day to find them again.
//! So the file `DIR/losses` has their numbers, as JSON.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;
use torc_host::config::read_file;
use torc_host::files::durable::replace_file;

use super::on_thread;
use crate::shell::state::Shell;
use crate::shell::state::health::Losses;

const FILE: &str = "losses";
const SAVE_PERIOD: Duration = Duration::from_secs(1);

/// What the node knew to be lost when it last ran. The file exists only while something is lost, so an unreadable
/// file counts as one lost range.
pub fn read(dir: &Path) -> Losses {
    let path = dir.join(FILE);
    if !path.exists() {
        return Losses::default();
    }
    let losses = read_file(&path).and_then(|text| Ok(serde_json::from_str(&text)?));
    losses.unwrap_or_else(|error| {
        tracing::error!(file = %path.display(), %error, "cannot read how many records are lost");
        Losses { records: 0, ranges: 1 }
    })
}

fn save(dir: &Path, losses: Losses) -> anyhow::Result<()> {
    if losses != Losses::default() {
        replace_file(dir, FILE, &serde_json::to_string(&losses)?)?;
    } else if dir.join(FILE).exists() {
        std::fs::remove_file(dir.join(FILE))?;
    }
    Ok(())
}

/// Saves the numbers whenever they have changed. A failure is logged once, and the write is tried again.
pub(super) async fn keep_saving(shell: Rc<Shell>) {
    let mut saved = shell.health.borrow().earlier_losses;
    let mut is_failing = false;
    loop {
        tokio::time::sleep(SAVE_PERIOD).await;
        let losses = known(&shell);
        if losses == saved {
            continue;
        }
        let dir = shell.shared.config.dir.clone();
        match on_thread(move || save(&dir, losses)).await {
            Some(Ok(())) => {
                saved = losses;
                is_failing = false;
            }
            Some(Err(error)) if !is_failing => {
                tracing::error!(%error, "cannot save how many records are lost, so a restart would forget that");
                is_failing = true;
            }
            _ => {}
        }
    }
}

/// An operator accepts the losses. Records that were not found again since the start can't be removed, and stay lost.
pub fn accept(shell: &Shell) {
    let mut engine = shell.engine.borrow_mut();
    tracing::warn!(losses = engine.node().losses(), "an operator removes the lost records");
    shell
        .health
        .borrow_mut()
        .earlier_losses
        .accept(engine.node().lost_records());
    engine.drop_lost();
}

fn known(shell: &Shell) -> Losses {
    let engine = shell.engine.borrow();
    let node = engine.node();
    let mut earlier = shell.health.borrow().earlier_losses;
    // A whole scrub finds every record that is still lost, and the first of a run may be the rest of an earlier one.
    // A lost range may have left no trace on the disk.
    if node.stats().scrubs > 1 && node.damaged_records() == node.lost_records() {
        earlier.records = 0;
    }
    Losses {
        records: earlier.records.max(node.lost_records()),
        ranges: earlier.ranges.max(node.losses() - node.lost_records()),
    }
}

pub(super) fn finding(shell: &Shell, has_damaged_files: bool) -> Option<Finding> {
    let Losses { records, ranges } = known(shell);
    let count = records.saturating_add(ranges);
    if count == 0 {
        return None;
    }
    let subject = match count {
        1 => "record or range of records is",
        _ => "records or ranges of records are",
    };
    let cause = format!("{count} {subject} lost: no replica has a good copy");
    let mut lost = table::RECORDS_LOST.found(cause);
    if records > shell.engine.borrow().node().lost_records() {
        let first = "The node has restarted since: `torc admin scrub --run` finds the records again. ";
        lost.remedy.insert_str(0, first);
    }
    if has_damaged_files {
        let first = "If you have a copy of the corrupt file, put that back first. ";
        lost.remedy.insert_str(0, first);
    }
    if ranges > 0 && !has_damaged_files {
        lost.remedy += " A consistent bucket that has stopped needs `torc cluster rescue` first.";
    }
    Some(lost)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_file_counts_as_a_loss_until_that_is_accepted() -> anyhow::Result<()> {
        let dir = tempfile::tempdir()?;
        let losses = Losses { records: 3, ranges: 2 };
        save(dir.path(), losses)?;
        assert_eq!(read(dir.path()), losses);

        std::fs::write(dir.path().join(FILE), "{\"rec")?;
        let mut losses = read(dir.path());
        assert_ne!(losses, Losses::default());

        losses.accept(0);
        save(dir.path(), losses)?;
        assert!(!dir.path().join(FILE).exists());
        assert_eq!(read(dir.path()), Losses::default());
        Ok(())
    }
}
