//! Runs one command: looks it up, refuses it if it may not run, calls its handler, and publishes its notifications.
//!
//! Commands that add data are refused here while the disk or the bucket is full, and all writes while it is read-only.

use bytes::Bytes;

use crate::execution::flags::{GROWS, WRITE};
use crate::execution::spec::Spec;
use crate::execution::tx::Tx;
use crate::notifications;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// Runs a command, also from within another one. If the command fails, it has written nothing.
pub(crate) async fn call(tx: &Tx, words: &[Bytes]) -> Reply {
    tx.work(1 + words.len() / 16).await;
    let spec = match admit(tx, words) {
        Ok(spec) => spec,
        Err(error) => return error.into(),
    };
    let notifies = tx.has_events();
    if notifies {
        Box::pin(notifications::on_read(tx, spec, words)).await;
    }
    let reply = tx.operation((spec.handler)(tx, words)).await;
    if notifies {
        notifications::notify(tx, spec.name, words);
    }
    reply.unwrap_or_else(Reply::from)
}

/// Finds the command's row in the table, and checks that it may run with these words and in this job.
pub(crate) fn admit(tx: &Tx, words: &[Bytes]) -> Result<&'static Spec> {
    let name = words.first().map_or(&[][..], |name| name);
    let spec = tx
        .commands
        .find(name)
        .ok_or_else(|| Error::new(format!("ERR unknown command '{}'", name.shown())))?;
    if !spec.takes(words.len()) {
        Err(Error::arity(spec.name))
    } else if spec.may_write() && !tx.may_write() {
        Err(Error::fixed(
            "ERR Write commands are not allowed from read-only scripts.",
        ))
    } else if spec.has(GROWS) {
        tx.check_room().map(|()| spec)
    } else if spec.has(WRITE) {
        Ok(tx.check_open().map(|()| spec)?)
    } else {
        Ok(spec)
    }
}
