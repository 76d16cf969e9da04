//! Idempotency checker: a put that is retried under one request id is applied once. It is not found under two *dots*
//! (ids of versions) at the end, and a repeat of an acknowledged request gets the same answer as the first.

use torc_core::model::causality::ClientContext;

use crate::checkers::Violation;
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::contexts::{covers, own_dots};
use crate::history::puts::{KeyId, PutId};
use crate::history::reads::Shown;
use crate::world::World;

/// Checks that a read of a key at the end of the run shows no put twice.
pub(crate) fn check_end(history: &History, key: KeyId, shown: &Shown) -> Result<(), Violation> {
    let mut seen: Vec<PutId> = shown.puts.clone();
    seen.sort_unstable();
    for pair in seen.windows(2) {
        if pair[0] == pair[1] {
            return Violation::new(
                "request ids",
                format!("put {} of {:?} stands twice", pair[0], history.keys[key].name),
            );
        }
    }
    Ok(())
}

/// Judges a put without a request id, which nobody may have tried twice.
pub(crate) fn check_once(history: &History, id: PutId) -> Result<(), Violation> {
    let put = &history.puts[id];
    if put.request.is_some() || put.dots.len() <= 1 || !history.keys[put.key].keeps_siblings() {
        return Ok(());
    }
    Violation::new(
        "request ids",
        format!("put {id} was sent once and stamped as {:?}", put.dots),
    )
}

/// Judges the answers of one request. A later one may name the put under more dots, if several replicas gave it one.
pub(crate) fn check_answers(history: &History, id: PutId, world: &World) -> Result<(), Violation> {
    let put = &history.puts[id];
    let key = &history.keys[put.key];
    // Equal answers are promised only if the quorum is a majority of the key's own replicas. Fallbacks (stand-ins for
    // unreachable replicas) are not asked about the request id while their replica is reachable.
    let is_promised = put.strict && 2 * put.w > key.n && put.request.is_some();
    let is_told_again = |pair: &[ClientContext]| match &pair[1] {
        ClientContext::Dots(again) => own_dots(put.sent.as_ref(), &pair[0])
            .iter()
            .all(|dot| covers(again, *dot)),
        ClientContext::Clock(_) => pair[0] == pair[1],
    };
    let differ = is_promised
        && !put.answers.windows(2).all(is_told_again)
        && !(world.coverage).grants(Excuse::LossSinceWrite, key.has_loss_since(put.started_us));
    if key.lookup.sharing.contains(&id) || differ {
        return Violation::new("request ids", format!("put {id} was answered {:?}", put.answers));
    }
    Ok(())
}
