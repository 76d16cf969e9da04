//! Scripts in a merging bucket. One may read anything of its key, but writes only by counting and by setting an expiry.
//! Both sides of a cut would run it, so whatever could take a lock ends it, even under `pcall`.

use bytes::Bytes;
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::Cause;
use torc_redis::Reply;
use torc_redis::interpreter::{End, Goal, Interpreter, Slice, Stop, Task};

use super::{Run, malformed};
use crate::resp::commands::all;
use crate::resp::program::{CodeKind, Effect};
use crate::resp::wire::args::OwnedArgs;

impl Run<'_> {
    /// Runs a script, given its name, its source and its arguments.
    pub(super) fn script(&mut self, interpreter: &dyn Interpreter, words: Vec<Bytes>) -> Result<Reply, Cause> {
        let [name, text, arguments @ ..] = &words[..] else {
            return Err(malformed());
        };
        let task = Task {
            goal: Goal::Eval,
            text: text.clone(),
            name: name.clone(),
            keys: vec![self.host.0.target.key.clone()],
            arguments: arguments.to_vec(),
            seed: self.host.0.now.0,
            caller: None,
        };
        let mut script = interpreter.start(task).ok_or(Cause::NoMemory)?;
        let mut reply = None;
        while !self.key.is_stopped() {
            let Slice { stop, work_us } = script.advance(reply.take());
            self.key.charge(work_us);
            match stop {
                Stop::Pause => {}
                Stop::Command(words) => reply = Some(self.call(&words)?),
                Stop::End(End::Returned(reply)) => return Ok(reply),
                Stop::End(End::Failed(error)) => return Err(Cause::Redis(error.replace(['\r', '\n'], " "))),
                Stop::End(End::Registered(_)) => return Err(malformed()),
            }
        }
        Ok(Reply::Nil)
    }

    fn call(&mut self, words: &[Bytes]) -> Result<Reply, Cause> {
        let command = OwnedArgs::of_words(words);
        let args = command.args();
        let Some(spec) = all::find(args.at(0)) else {
            return Ok(Reply::error("ERR Unknown Redis command called from script"));
        };
        if !spec.takes(args.len()) {
            return Ok(Reply::error(
                "ERR Wrong number of args calling Redis command from script",
            ));
        }
        match self.effect_on_key(spec, args) {
            Some(Effect::Counts | Effect::Expires) if self.kind == CodeKind::ReadingScript => Ok(Reply::error(
                "ERR Write commands are not allowed from read-only scripts.",
            )),
            Some(Effect::Asks | Effect::Reads | Effect::Counts | Effect::Expires) => self.command(spec, args),
            _ => Err(needs_agreement(&format!("this '{}'", spec.name))),
        }
    }

    /// An expiry that has passed would delete the key.
    pub(super) fn check_in_script(&self, update: &Update) -> Result<(), Cause> {
        let deletes = matches!(update, Update::Expire { at, .. } if *at <= self.host.0.now);
        if deletes && self.kind != CodeKind::Transaction {
            return Err(needs_agreement("an expiry in the past"));
        }
        Ok(())
    }
}

fn needs_agreement(what: &str) -> Cause {
    Cause::WrongMode(format!(
        "{what} needs agreement, so nothing was written. In a merging bucket a script may only read KEYS[1], and write \
         it with INCR, INCRBY, DECR, DECRBY, EXPIRE and their kin. Use a consistent bucket"
    ))
}
