//! Tells the core when a time service has set the machine's clock. Until then the clock may not tell how long the node
//! was down.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;
use torc_core::site::clocks::TimeService;
use torc_host::checkup::time_service;

use super::on_thread;
use crate::shell::state::Shell;

/// The machine is asked every second so many times, which covers the wait of an election, and then seldom.
const EARLY_ASKS: u64 = 30;
const LATER_PAUSE: Duration = Duration::from_secs(600);

/// Asks until the clock is synchronized, or the machine can't tell.
pub(super) async fn watch(shell: Rc<Shell>) {
    for asks in 1.. {
        let state = on_thread(time_service).await.unwrap_or(TimeService::Unsynchronized);
        shell.engine.borrow_mut().set_time_service(state);
        if state != TimeService::Unsynchronized {
            return;
        }
        sleep(if asks < EARLY_ASKS {
            Duration::from_secs(1)
        } else {
            LATER_PAUSE
        })
        .await;
    }
}
