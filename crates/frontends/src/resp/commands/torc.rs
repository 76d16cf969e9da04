//! Torc's own Redis commands, for what Redis lacks: choosing a bucket by name, setting quorums, and reading and writing
//! with a *context*, the token that says which versions of a key the client has seen. A context's *seal* is a keyed
//! checksum that ties it to its key.

use torc_core::model::causality::{Value, token};
use torc_core::model::command::{Command, Put, PutAction, PutContext, Ttl};
use torc_core::model::quorum::QuorumSize;

use crate::resp::answer::Answer;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::session::choice::BucketChoice;
use crate::resp::wire::refused::Refused;

/// `TORC.GET key` → context, value, …
pub(crate) fn get(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let seal = Box::new(call.seal()?);
    call.get(|_| Answer::Siblings(seal))
}

/// `TORC.PUT key context value` → context. An empty context replaces nothing.
pub(crate) fn put(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let seal = Box::new(call.seal()?);
    let context = match call.args.at(2) {
        b"" => PutContext::Blind,
        text => PutContext::Seen(token::decode(text, &seal, call.host.now()).map_err(|error| {
            Refused::of(format!(
                "ERR {error}; read the key again with TORC.GET and send the context that it gives"
            ))
        })?),
    };
    let value = Value::plain(call.args.bytes(3));
    let command = Put {
        target: call.target(1)?,
        action: PutAction::Value(value, Ttl::BucketDefault),
        context,
        request: None,
        options: call.session.options,
    };
    Ok(CommandPlan::Key(Command::Put(command), Answer::Context(seal)))
}

/// `TORC.QUORUM r w`: `default` is what the bucket says.
pub(crate) fn quorum(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let read = size(call, 1)?;
    let write = size(call, 2)?;
    call.session.options.read = read;
    call.session.options.write = write;
    call.reply.ok();
    Ok(CommandPlan::Replied)
}

fn size(call: &Call<'_>, index: usize) -> Result<Option<QuorumSize>, Refused> {
    let word = call.args.shown(index).to_lowercase();
    if word == "default" {
        return Ok(None);
    }
    let size = QuorumSize::parse(&word);
    size.map(Some).ok_or_else(|| {
        let names = "1 to 9, one, quorum, all, local_one, local_quorum, each_quorum or default";
        Refused::of(format!("ERR '{word}' is no quorum; use {names}"))
    })
}

/// `TORC.USE bucket`
pub(crate) fn use_bucket(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.session
        .choose(BucketChoice::named(call.args), call.host.catalog())?;
    call.reply.ok();
    Ok(CommandPlan::Replied)
}
