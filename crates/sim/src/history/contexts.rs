//! Dots and causal contexts, read by their definitions and without the core's own functions. A *dot* identifies a write
//! by its *actor* (author) and a counter. A *context* is a set of dots: a version vector, plus single dots.

use torc_core::base::time::Hlc;
use torc_core::model::causality::{ClientContext, Context, Dot};

/// Whether a context has seen a dot, by the definition: up to its actor's counter in the vector, or as a single dot.
#[must_use]
pub(crate) fn covers(context: &Context, dot: Dot) -> bool {
    context
        .vector()
        .iter()
        .any(|&(actor, counter)| actor == dot.actor && dot.counter <= counter)
        || context.dots().contains(&dot)
}

/// The dots that an answer names beyond what was sent: the put's own.
#[must_use]
pub(crate) fn own_dots(sent: Option<&ClientContext>, answer: &ClientContext) -> Vec<Dot> {
    let ClientContext::Dots(answer) = answer else {
        return Vec::new();
    };
    let empty = Context::new();
    let sent = match sent {
        Some(ClientContext::Dots(sent)) => sent,
        Some(ClientContext::Clock(_)) | None => &empty,
    };
    let tops = answer.vector().iter().map(|&(actor, counter)| Dot { actor, counter });
    let all = tops.chain(answer.dots().iter().copied());
    all.filter(|&dot| !covers(sent, dot)).collect()
}

/// The timestamp in a context of a last-write-wins bucket; `None` for one with dots.
#[must_use]
pub(crate) fn clock_of(context: &ClientContext) -> Option<Hlc> {
    match context {
        ClientContext::Clock(hlc) => Some(*hlc),
        ClientContext::Dots(_) => None,
    }
}

/// A dot in a few characters.
#[must_use]
pub(crate) fn short(dot: Dot) -> String {
    let Dot { actor, counter } = dot;
    format!(
        "{:02x}-{:04x}.{}:{counter}",
        actor.node.0 & 0xff,
        actor.actor_epoch.0 & 0xffff,
        actor.key_epoch
    )
}
