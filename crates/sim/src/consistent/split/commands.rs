//! Sends one of Redis's commands to the simulated bucket, and decodes the reply.

use torc_core::base::id::RequestId;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_redis::{JobBuilder, RedisReplies, Reply};

use crate::checkers::Violation;
use crate::consistent::split::clients::TIMEOUT_MS;
use crate::setup::consistent::BUCKET;
use crate::world::World;

/// Sends a command; `None` if nobody listens at that host.
pub(super) fn send(host: usize, command: &str, wait_ms: u64, world: &mut World) -> Option<RequestId> {
    send_words(host, &Vec::from_iter(command.split(' ')), wait_ms, world)
}

pub(super) fn send_words(
    host: usize,
    words: &[impl AsRef<[u8]>],
    wait_ms: u64,
    world: &mut World,
) -> Option<RequestId> {
    let mut job = JobBuilder::pipeline();
    job.push(words);
    let call = Call {
        bucket: BUCKET,
        job: job.finish(),
        wait_ms,
        options: Options {
            timeout_ms: Some(TIMEOUT_MS),
            ..Options::default()
        },
    };
    world.request(host, Command::Call(call))
}

/// The reply in an outcome; `None` if the command has failed and a fault may explain that. There is no outcome if the
/// node has died.
pub(super) fn reply_in(outcome: Option<&Outcome>, host: usize, world: &World) -> Result<Option<Reply>, Violation> {
    let reply = match outcome {
        Some(Outcome::Replies(replies, _)) => replies.decode().and_then(|mut replies| replies.pop()),
        _ => None,
    };
    let reply = reply.filter(|reply| !matches!(reply, Reply::Error(_)));
    if reply.is_none() && world.setup.is_calm() && !world.is_removed(host) {
        return Violation::new("availability", format!("no fault explains {outcome:?} at host {host}"));
    }
    Ok(reply)
}

/// All strings in a reply, in order.
pub(super) fn words_in(reply: &Reply) -> Vec<String> {
    match reply {
        Reply::Bulk(word) => vec![String::from_utf8_lossy(word).into()],
        Reply::Array(replies) => replies.iter().flat_map(words_in).collect(),
        _ => Vec::new(),
    }
}
