//! Checks the requests of DynamoDB's API that begin a job, and recognises those whose job has begun already.

use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_dynamodb::{
    Attempt, BackupName, BackupReply, CreateBackup, ErrorKind, NamedTable, Response, RestoreSource, RestoreTable,
    Result, SavedTable,
};

use crate::error::Error;
use crate::format::names::folder_of;
use crate::table_backups::catalog::{Catalog, Reach};
use crate::table_backups::running::being_restored;

pub enum Prepared<Order> {
    /// The request's job runs or has succeeded.
    Begun(BackupReply),
    /// The request is valid, and has no such job.
    Ready(Order),
}

/// What a restore of one table is to do.
pub struct TableRestore {
    /// The backup, as `CLUSTER_ID/ID`.
    pub backup: String,
    pub until_ms: Option<u64>,
    pub new_table: SavedTable,
}

impl Catalog<'_> {
    /// `begun` is the ID of the backup that this attempt has begun, if it has.
    ///
    /// # Errors
    /// There is no such table, or the cluster or the target does not answer.
    pub async fn prepare_backup(
        &self,
        request: &CreateBackup,
        attempt: Attempt,
        begun: Option<&str>,
    ) -> Result<Prepared<BackupName>> {
        let jobs = self.cluster.backups();
        let running = jobs.job.iter().map(|job| &*job.backup);
        let recent = running.chain(jobs.last_good.iter().map(|(id, _)| &**id));
        let of_earlier_attempts = (attempt.number > 1).then_some(recent).into_iter().flatten();
        for id in begun.into_iter().chain(of_earlier_attempts) {
            if let Some(backup) = self.find(id, &request.table).await?
                && backup.name.as_ref().is_some_and(|name| name.request == attempt.id)
            {
                return Ok(Prepared::Begun(backup.created()));
            }
        }
        let table = self.live(&request.table.name).await?;
        request.name(table, attempt.id).map(Prepared::Ready)
    }

    /// # Errors
    /// The restore can't be done as requested, or the cluster or the target does not answer.
    pub async fn prepare_restore(&self, request: &RestoreTable, attempt: Attempt) -> Result<Prepared<TableRestore>> {
        let existing = self.live(&request.target).await?;
        if let Some(reply) = request.progress(attempt.id, existing.as_ref(), being_restored(self.cluster).as_ref())? {
            return Ok(Prepared::Begun(reply));
        }
        let (Reach { id, until_ms }, source, at_ms) = match &request.source {
            RestoreSource::Backup(arn) => {
                let backup = self.find(&arn.id, &arn.table).await?.ok_or_else(|| arn.not_found())?;
                RestoreSource::check_backup(&backup)?;
                let reach = Reach {
                    id: backup.id,
                    until_ms: None,
                };
                (reach, backup.table, backup.created_ms)
            }
            RestoreSource::Moment { table, at_ms } => {
                let (source, at_ms) = self.source_at(table, *at_ms).await?;
                let reach = self.reaching(at_ms).await?.ok_or_else(RestoreSource::bad_moment)?;
                (reach, source, at_ms)
            }
        };
        Ok(Prepared::Ready(TableRestore {
            backup: format!("{}/{id}", folder_of(self.cluster)),
            until_ms,
            new_table: request.new_table(&source, at_ms, attempt.id, self.worker.clock.now_ms())?,
        }))
    }

    /// The source of a restore to a point in time, and that point. A table that was deleted has no latest one.
    async fn source_at(&self, table: &NamedTable, at_ms: Option<u64>) -> Result<(SavedTable, u64)> {
        let live = self.live(&table.name).await?.filter(|source| table.is(source));
        if let Some(at_ms) = at_ms
            && live.as_ref().is_some_and(|live| at_ms < live.created_ms())
            && let Some(predecessor) = self.last_known(table, at_ms).await?
        {
            return Ok((predecessor, at_ms));
        }
        if let Some(source) = live {
            let at_ms = RestoreSource::moment(&source, at_ms, self.window().await?)?;
            return Ok((source, at_ms));
        }
        let at_ms = at_ms.ok_or_else(|| table.not_found())?;
        let source = self.last_known(table, at_ms).await?;
        Ok((source.ok_or_else(|| table.not_found())?, at_ms))
    }

    /// The table that has this name now.
    async fn live(&self, name: &str) -> Result<Option<SavedTable>> {
        let Response { status, body } = Response::of(&self.worker.call(TABLES_BUCKET_ID, SavedTable::job(name)).await?);
        if status != 200 {
            return Err(Error::Unavailable(String::from_utf8_lossy(&body).into()).into());
        }
        Ok(SavedTable::of_body(&body))
    }
}

/// The cause goes to the log only, since it may name the target and buckets that the caller's grants hide.
impl From<Error> for torc_dynamodb::Error {
    fn from(error: Error) -> Self {
        tracing::warn!(%error, "a request of DynamoDB's about backups has failed");
        let text = "The cluster or its target for backups does not answer; the node's log has the cause";
        Self::new(ErrorKind::InternalServerError, text)
    }
}
