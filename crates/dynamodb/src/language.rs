//! DynamoDB as a language of jobs. A job is one request.

use std::rc::Rc;

use torc_txn::{Job, Language, LanguageId, Tx};

use crate::job::{Envelope, Task};
use crate::pool::Pool;
use crate::reply::Outcome;

#[derive(Clone, Copy, Debug, Default)]
pub struct DynamoDb;

impl Language for DynamoDb {
    const ID: LanguageId = LanguageId(1);

    fn check(&self, job: Job) -> Option<Job> {
        Envelope::of(&job).map(|_| job)
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> torc_txn::Result<()> {
        let Envelope { attempt: _, request } = Envelope::of(job).ok_or(torc_txn::Error::Malformed)?;
        let pool = Pool::new(tx);
        let outcome = Outcome::from(&pool.tx.operation(request.run(&pool)).await);
        pool.tx.reply(|out, _| {
            out.extend_from_slice(&outcome.0);
            true
        })
    }

    fn refuse(&self, error: torc_txn::Error, replies: &mut Vec<u8>) {
        replies.extend_from_slice(&Outcome::from(&Err(error.into())).0);
    }

    async fn sweep(self: Rc<Self>, tx: Rc<Tx>) -> bool {
        crate::sweep::piece(&Pool::new(tx)).await
    }
}
