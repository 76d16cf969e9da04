//! Watches for what would keep the node from starting again: see [`NextStart`]. One check runs at a time, so a disk
//! that hangs holds only one thread.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};
use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;
use torc_host::checkup::next_start::NextStart;

use super::on_thread;
use crate::shell::state::Shell;

/// The pause after a check is this multiple of its duration, within the bounds: a terabyte may have 36,000 files.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// A request for a check cuts the pause short, but never below one in so many parts of it.
const PAUSE_PARTS: u32 = 64;
/// A new obstacle counts only if it is still there after this time, since a file may just be being replaced.
const CONFIRM_AFTER: Duration = Duration::from_millis(250);

/// Checks periodically and on request, until the node stops.
pub(super) async fn watch(shell: Rc<Shell>) {
    let request = Arc::clone(&shell.health.borrow().next_start.request);
    let next_start = record_inputs(&shell).await;
    loop {
        let begun = Instant::now();
        let mut found = check(&shell, &next_start).await;
        let pause = (PAUSE_FACTOR * begun.elapsed()).clamp(PAUSE_MIN, PAUSE_MAX);
        let is_new = |obstacle: &String| !shell.health.borrow().next_start.obstacles.contains(obstacle);
        if found.iter().flatten().any(is_new) {
            sleep(CONFIRM_AFTER).await;
            found = check(&shell, &next_start).await;
        }
        if let Some(obstacles) = found {
            for obstacle in obstacles.iter().filter(|obstacle| is_new(obstacle)) {
                tracing::error!("the node could not start again: {obstacle}");
            }
            let state = &mut shell.health.borrow_mut().next_start;
            state.obstacles = obstacles;
            state.checked_at = Some(begun);
        }
        let rest = pause / PAUSE_PARTS;
        sleep(rest).await;
        let _ = timeout(pause.saturating_sub(rest), request.notified()).await;
    }
}

/// Has the next start checked out of turn. Requests that come together share one check.
pub fn request_check(shell: &Shell) {
    shell.health.borrow().next_start.request.notify_one();
}

/// True once every obstacle that was there at this time is known to [`why_blocked`].
pub fn is_checked_since(shell: &Shell, time: Instant) -> bool {
    let checked_at = shell.health.borrow().next_start.checked_at;
    checked_at.is_some_and(|begun| begun >= time)
}

/// The obstacles as of the last check, with their remedies.
pub fn why_blocked(shell: &Shell) -> Option<String> {
    let obstacles = &shell.health.borrow().next_start.obstacles;
    (!obstacles.is_empty()).then(|| obstacles.join(". Also, "))
}

pub(super) fn finding(shell: &Shell) -> Option<Finding> {
    let why = why_blocked(shell)?;
    Some(table::START_BLOCKED.found(format!("the node could not start again: {why}")))
}

async fn record_inputs(shell: &Shell) -> Arc<NextStart> {
    loop {
        let config = shell.shared.config.clone();
        let args = shell.health.borrow().args.clone().unwrap_or_default();
        if let Some(next_start) = on_thread(move || NextStart::new(config, args)).await {
            return Arc::new(next_start);
        }
        sleep(PAUSE_MIN).await;
    }
}

/// The obstacles; `None` if no thread could be started.
async fn check(shell: &Shell, next_start: &Arc<NextStart>) -> Option<Vec<String>> {
    let next_start = Arc::clone(next_start);
    let trust = shell.shared.security.peer_trust();
    let obstacles = on_thread(move || next_start.obstacles(&trust)).await?;
    Some(obstacles.iter().map(ToString::to_string).collect())
}
