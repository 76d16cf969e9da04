//! Idempotent retries: a put repeats another if it carries the same client request id and asks for the same thing.

use twox_hash::XxHash3_64;

use crate::base::id::ClientRequestId;
use crate::base::mutants::{Mutant, active};
use crate::model::causality::ClientContext;
use crate::model::command::{Put, PutAction, PutContext, Ttl};

/// Hashes what a retry must repeat: the action, the value, the context, and the expiry as requested. A relative time to
/// live ends later on a retry but counts as the same. The command's expiry must already be fixed.
#[must_use]
pub(crate) fn body_hash(command: &Put) -> u64 {
    let mut bytes = Vec::new();
    match &command.action {
        PutAction::Value(value, ttl) => {
            bytes.push(1);
            for part in [&value.content_type, &value.data] {
                bytes.extend_from_slice(&(part.len() as u32).to_le_bytes());
                bytes.extend_from_slice(part);
            }
            let (code, ms) = match *ttl {
                Ttl::At(at) => (2, at.0),
                Ttl::AfterMs(ms) | Ttl::Counted { after_ms: ms, .. } => (1, ms),
                Ttl::BucketDefault | Ttl::Never => (0, 0),
            };
            bytes.push(code);
            bytes.extend_from_slice(&ms.to_le_bytes());
        }
        PutAction::Delete => bytes.push(2),
        PutAction::ClearPartition => bytes.push(3),
    }
    match &command.context {
        PutContext::Seen(ClientContext::Dots(context)) => {
            // The length keeps vector entries from being confused with single dots.
            bytes.extend_from_slice(&(context.vector().len() as u32).to_le_bytes());
            let singles = context.dots().iter().map(|dot| (dot.actor, dot.counter));
            for (actor, counter) in context.vector().iter().copied().chain(singles) {
                for number in [actor.actor_epoch.0, actor.key_epoch, counter] {
                    bytes.extend_from_slice(&number.to_le_bytes());
                }
            }
        }
        PutContext::Seen(ClientContext::Clock(hlc)) => bytes.extend_from_slice(&hlc.0.to_le_bytes()),
        PutContext::Blind => bytes.push(1),
        PutContext::ReadFirst => bytes.push(2),
    }
    XxHash3_64::oneshot(&bytes)
}

/// True if a retry of this put at another replica can be told from a second put.
#[must_use]
pub(crate) fn is_idempotent(request: Option<&ClientRequestId>) -> bool {
    request.is_some() || active(Mutant::ForwardStampedTwice)
}
