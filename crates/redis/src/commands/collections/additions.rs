//! Batches consecutive LPUSH, RPUSH, SADD, HSET or ZADD commands on one key in a pipeline. They run as one operation,
//! which reads and writes the key's main record and each B+tree node once. If one of them fails, all are taken back and
//! run one by one.

use bytes::Bytes;
use torc_txn::Kind;

use crate::collection::Collection;
use crate::commands::arguments::End;
use crate::commands::collections::{hashes, lists, sets, sorted_sets};
use crate::dispatch;
use crate::execution::command_reader::CommandReader;
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;

/// The limits of one batch. They are far below the limits of a job (a whole pipeline at the leader), so a batch fails
/// only where one of its commands would.
const WORDS_MAX: usize = 512;
const BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Copy)]
enum Verb {
    Push(End),
    Sadd,
    Hset,
    Zadd,
}

/// At least two commands of one name, on one key.
pub(crate) struct Additions {
    verb: Verb,
    kind: Kind,
    pub commands: Vec<Vec<Bytes>>,
}

impl Additions {
    /// Takes `first` and the commands after it that can join its batch. If none can, takes nothing.
    #[inline]
    pub(crate) fn gather(tx: &Tx, first: &mut Vec<Bytes>, rest: &mut CommandReader<'_>) -> Option<Self> {
        let front = first.get(..2)?;
        rest.next_key().filter(|key| front[1] == key)?;
        let (verb, kind) = match tx.commands.find(&front[0])?.name {
            "lpush" => (Verb::Push(End::Low), Kind::List),
            "rpush" => (Verb::Push(End::High), Kind::List),
            "sadd" => (Verb::Sadd, Kind::Set),
            "hset" => (Verb::Hset, Kind::Hash),
            "zadd" => (Verb::Zadd, Kind::SortedSet),
            _ => return None,
        };
        let mut words = 0;
        let mut bytes = 0;
        let mut fits = |command: &[Bytes]| {
            words += command.len();
            bytes += command.iter().take(WORDS_MAX).map(Bytes::len).sum::<usize>();
            command.get(..2) == Some(front) && words <= WORDS_MAX && bytes <= BYTES_MAX
        };
        if !fits(first) {
            return None;
        }
        let mut commands = vec![Vec::new(), rest.next_if(&mut fits)?];
        commands.extend(std::iter::from_fn(|| rest.next_if(&mut fits)));
        commands[0] = std::mem::take(first);
        Some(Self { verb, kind, commands })
    }

    /// Runs the batch, and returns its replies. `None` if a command has failed; then nothing was written.
    pub(crate) async fn run(&self, tx: &Tx) -> Option<Vec<Reply>> {
        tx.operation(Box::pin(self.add_all(tx))).await.ok()
    }

    async fn add_all(&self, tx: &Tx) -> Result<Vec<Reply>> {
        let mut collection = Collection::open(tx, &self.commands[0][1], self.kind).await?;
        if collection.has_due_fields() {
            return Err(Error::fixed(
                "ERR the commands must remove their expired fields one by one",
            ));
        }
        let mut replies = Vec::with_capacity(self.commands.len());
        for words in &self.commands {
            dispatch::admit(tx, words)?;
            replies.push(match self.verb {
                Verb::Push(end) => lists::push_to(&mut collection, words, end).await?,
                Verb::Sadd => sets::sadd_to(&mut collection, words).await?,
                Verb::Hset => hashes::hset_to(&mut collection, hashes::pairs_of(words)?).await?,
                Verb::Zadd => {
                    sorted_sets::zadd_to(&mut collection, sorted_sets::parse_zadd(tx, words, 0).await?).await?
                }
            });
        }
        collection.save().await?;
        Ok(replies)
    }
}
