//! Serves the requests by which scripts are copied between the groups' caches.

use bytes::Bytes;

use crate::model::feed::calls::Refusal;
use crate::model::script_records::Script;
use crate::protocol::requests::Reply;
use crate::scripts;
use crate::tx::Tx;

pub(crate) async fn has_scripts(tx: &Tx, shas: &[Bytes]) -> Reply {
    if tx.state().awaits_slots() {
        return Reply::Busy;
    }
    let mut flags = Vec::new();
    for sha in shas {
        flags.push(scripts::find(tx, sha).await.is_some());
    }
    Reply::HasScripts(flags, tx.slots().end)
}

pub(crate) async fn keep_script(tx: &Tx, script: &Script) -> Reply {
    let is_busy = {
        let state = &mut *tx.state();
        // A flush of the cache may be prepared. The script would follow it in the feed, and so come back with a
        // restore.
        state.awaits_slots() || state.root.restored.is_loading() || state.group().is_all_locked()
    };
    if is_busy {
        Reply::Busy
    } else if tx.context().is_full {
        Reply::Refused(Refusal::DiskFull)
    } else if script.store(tx).await {
        Reply::Done
    } else {
        Reply::Lost
    }
}
