//! MOVE, COPY to another database, and MIGRATE. They are not atomic: keys are dumped, restored at the target, and then
//! deleted unless they were written meanwhile. A failure in between leaves a key in both places, and never in neither.

use std::borrow::Cow;

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::base::limits::TIMEOUT_MS_REDIS;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Cause, Failure, Outcome};
use torc_redis::RedisReplies as _;
use torc_redis::{JobBuilder, Reply};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::{Answer, Next};
use crate::resp::host::request::{HostRequest, RemoteCommands};
use crate::resp::wire::refused::of_failure;

const IN_BOTH_PLACES: &str = "ERR a key was written while it was copied, so all are in both places now";
const MISFIT: &str = "UNKNOWN a leader gave an answer that does not fit the command";

#[derive(Debug)]
pub(crate) enum Destination {
    /// A bucket, and the key's name there.
    Bucket(BucketId, Bytes),
    /// Another server. The batches hold the commands that precede the keys: AUTH and SELECT.
    Server(RemoteCommands),
}

#[derive(Debug)]
pub(crate) struct Transfer {
    source: BucketId,
    destination: Destination,
    replaces: bool,
    keeps_source: bool,
    /// The keys that are still being transferred. `revision` is the source bucket's revision (its write counter) when
    /// they were dumped.
    keys: Vec<Bytes>,
    revision: u64,
    stage: Stage,
    /// The first error that the other server has replied with.
    refusal: Option<String>,
    bytes: usize,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Dump,
    Restore,
    /// Deletes the source. Holds the destination bucket's revision after the copy.
    Delete(u64),
    /// The key was written meanwhile, so its copy is deleted.
    TakeBack,
}

impl Transfer {
    pub(crate) fn start(
        source: BucketId,
        keys: Vec<Bytes>,
        destination: Destination,
        replaces: bool,
        keeps_source: bool,
    ) -> (Command, Answer) {
        // `torc.watch` replies with the bucket's revision, by which the deletion later notices a write in between.
        let reads = keys
            .iter()
            .flat_map(|key| ["dump", "pttl", "torc.watch"].map(|name| vec![name.into(), key.clone()]));
        let first = transaction(source, &[], reads);
        let transfer = Self {
            source,
            destination,
            replaces,
            keeps_source,
            keys,
            revision: 0,
            stage: Stage::Dump,
            refusal: None,
            bytes: 0,
        };
        (first, Answer::Transfer(Box::new(transfer)))
    }

    pub(crate) fn held_bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn on(
        mut self: Box<Self>,
        outcome: Outcome,
        cx: &mut AnswerContext<'_>,
    ) -> Result<Next, Cow<'static, str>> {
        self.bytes = 0;
        let mut replies = match (outcome, self.stage) {
            (Outcome::Replies(replies, _), _) => replies.decode().ok_or(MISFIT)?,
            (Outcome::Failed(failure), Stage::Dump | Stage::Restore) => return Err(of_failure(&failure)),
            (Outcome::Failed(failure), _) => return Err(after_copy(&of_failure(&failure))),
            _ => return Err(MISFIT.into()),
        };
        if let (Stage::Restore, Destination::Server(_)) = (self.stage, &self.destination) {
            return self.on_sent(&replies, cx);
        }
        let replies = match (replies.pop(), self.stage) {
            (Some(Reply::Array(replies)), _) => replies,
            (Some(Reply::NilArray), Stage::Delete(revision))
                if let Destination::Bucket(bucket, key) = &self.destination =>
            {
                let command = deletion(*bucket, std::slice::from_ref(key), revision);
                return Ok(Next::Ask(command, self.at(Stage::TakeBack)));
            }
            (Some(Reply::NilArray), _) => return Err(IN_BOTH_PLACES.into()),
            (Some(reply), Stage::Delete(_) | Stage::TakeBack) if let Some(error) = error_in(&reply) => {
                return Err(after_copy(&error));
            }
            (other, _) => return Err(other.as_ref().and_then(error_in).unwrap_or(MISFIT.into()).into()),
        };
        match (self.stage, replies.iter().find_map(error_in)) {
            (Stage::Restore, Some(error)) if error.starts_with("BUSYKEY") => self.end(false, cx),
            (_, Some(error)) => Err(error.into()),
            (Stage::Dump, None) => self.on_dumps(&replies, cx),
            (Stage::Restore, None) if let [_, Reply::Integer(revision)] = replies[..] => {
                self.delete(revision.cast_unsigned(), cx)
            }
            (Stage::Restore, None) => Err(MISFIT.into()),
            (Stage::Delete(_), None) => self.end(true, cx),
            (Stage::TakeBack, None) => {
                Err("TRYAGAIN the key was written while it was copied, so it was not moved".into())
            }
        }
    }

    fn at(mut self: Box<Self>, stage: Stage) -> Answer {
        self.stage = stage;
        Answer::Transfer(self)
    }

    fn on_dumps(mut self: Box<Self>, replies: &[Reply], cx: &mut AnswerContext<'_>) -> Result<Next, Cow<'static, str>> {
        let source = cx.host.catalog().bucket(self.source);
        if !self.keeps_source && source.is_some_and(|source| source.fence.is_closed()) {
            return Err(of_failure(&Failure::refused(Cause::ReadOnly)));
        }
        let mut restores = Vec::new();
        for (key, found) in std::mem::take(&mut self.keys).into_iter().zip(replies.chunks(3)) {
            let [Reply::Bulk(payload), Reply::Integer(ttl_ms), Reply::Integer(revision)] = found else {
                continue;
            };
            let name = if let Destination::Bucket(_, name) = &self.destination {
                name
            } else {
                &key
            };
            // To RESTORE, 0 means for ever.
            let ttl_ms = if *ttl_ms < 0 { 0 } else { (*ttl_ms).max(1) };
            let words = [
                "RESTORE".into(),
                name.clone(),
                ttl_ms.to_string().into(),
                payload.clone(),
            ];
            restores.push(Vec::from_iter(
                words.into_iter().chain(self.replaces.then(|| "REPLACE".into())),
            ));
            self.bytes += payload.len();
            self.keys.push(key);
            self.revision = revision.cast_unsigned();
        }
        match &self.destination {
            _ if restores.is_empty() => self.end(false, cx),
            Destination::Bucket(bucket, name) => {
                restores.push(vec!["torc.watch".into(), name.clone()]);
                let command = transaction(*bucket, &[], restores);
                Ok(Next::Ask(command, self.at(Stage::Restore)))
            }
            Destination::Server(remote) => {
                let mut remote = remote.clone();
                remote.batches.push(restores);
                Ok(Next::Send(HostRequest::Send(remote), self.at(Stage::Restore)))
            }
        }
    }

    /// Handles the other server's replies. Keys that it has refused stay in the source.
    fn on_sent(mut self: Box<Self>, lines: &[Reply], cx: &mut AnswerContext<'_>) -> Result<Next, Cow<'static, str>> {
        let Destination::Server(remote) = &self.destination else {
            return Err(MISFIT.into());
        };
        let first = remote.batches.iter().map(Vec::len).sum();
        self.refusal = lines
            .iter()
            .find_map(error_in)
            .map(|error| match error.starts_with("IOERR") {
                true => error,
                false => format!("ERR Target instance replied with error: {error}"),
            });
        let mut of_keys = lines.iter().skip(first);
        self.keys.retain(|_| matches!(of_keys.next(), Some(Reply::Status(_))));
        self.delete(0, cx)
    }

    fn delete(self: Box<Self>, revision_of_copy: u64, cx: &mut AnswerContext<'_>) -> Result<Next, Cow<'static, str>> {
        if self.keeps_source || self.keys.is_empty() {
            return self.end(true, cx);
        }
        let command = deletion(self.source, &self.keys, self.revision);
        Ok(Next::Ask(command, self.at(Stage::Delete(revision_of_copy))))
    }

    fn end(self, is_done: bool, cx: &mut AnswerContext<'_>) -> Result<Next, Cow<'static, str>> {
        match (self.refusal, self.destination) {
            (Some(refusal), _) => return Err(refusal.into()),
            (None, Destination::Bucket(..)) => cx.reply.integer(is_done.into()),
            (None, Destination::Server(_)) => cx.reply.simple(if is_done { "OK" } else { "NOKEY" }),
        }
        Ok(Next::Done)
    }
}

/// A command that runs `commands` atomically in a consistent bucket, unless a watched key has changed after the
/// revision given with it.
fn transaction(bucket: BucketId, watched: &[(Bytes, u64)], commands: impl IntoIterator<Item = Vec<Bytes>>) -> Command {
    let mut builder = JobBuilder::transaction(watched);
    commands.into_iter().for_each(|words| builder.push(words));
    let options = Options {
        timeout_ms: Some(TIMEOUT_MS_REDIS),
        ..Options::default()
    };
    Command::Call(Call {
        bucket,
        job: builder.finish(),
        wait_ms: 0,
        options,
    })
}

/// Deletes the keys, unless one has changed after this revision.
fn deletion(bucket: BucketId, keys: &[Bytes], revision: u64) -> Command {
    let watched = Vec::from_iter(keys.iter().map(|key| (key.clone(), revision)));
    transaction(bucket, &watched, keys.iter().map(|key| vec!["del".into(), key.clone()]))
}

fn error_in(reply: &Reply) -> Option<String> {
    let Reply::Error(line) = reply else { return None };
    Some(String::from_utf8_lossy(line).into_owned())
}

/// The error for a deletion that has failed after its key was copied.
fn after_copy(error: &str) -> Cow<'static, str> {
    format!("UNKNOWN the key was copied, and may still be in both places: {error}").into()
}
