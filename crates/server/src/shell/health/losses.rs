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

/// What the node knew to be lost when it last ran.
pub fn read(dir: &Path) -> Losses {
    let text = read_file(&dir.join(FILE)).unwrap_or_default();
    serde_json::from_str(&text).unwrap_or_default()
}

/// Writes the file whenever the numbers have changed. A failed write is tried again.
pub(super) async fn keep_saving(shell: Rc<Shell>) {
    let mut saved = shell.health.borrow().earlier_losses;
    loop {
        tokio::time::sleep(SAVE_PERIOD).await;
        let losses = known(&shell);
        if losses == saved {
            continue;
        }
        let dir = shell.shared.config.dir.clone();
        let text = serde_json::to_string(&losses).expect("it has only numbers");
        if let Some(Ok(())) = on_thread(move || replace_file(&dir, FILE, &text)).await {
            saved = losses;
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
    let cause = format!("{count} records or ranges of records are lost: no replica has a good copy");
    let mut lost = table::RECORDS_LOST.found(cause);
    if records > shell.engine.borrow().node().lost_records() {
        let first = "The node has restarted since: `torc admin scrub --run` finds the records again. ";
        lost.remedy.insert_str(0, first);
    }
    if has_damaged_files {
        let first = "If you have a copy of the damaged file, put that back first. ";
        lost.remedy.insert_str(0, first);
    }
    if ranges > 0 && !has_damaged_files {
        lost.remedy += " A consistent bucket that has stopped needs `torc cluster rescue` first.";
    }
    Some(lost)
}
