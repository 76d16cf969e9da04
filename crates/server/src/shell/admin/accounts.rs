//! Keeps the accounts of buckets and tables up to date: their rates, and the sizes of tables, which only a job of the
//! tables' bucket can tell.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use torc_core::access::TABLE_PREFIX;
use torc_core::base::id::GroupId;
use torc_core::model::bucket::{Stored, TABLES_BUCKET_ID};
use torc_core::model::command::Options;
use torc_dynamodb::{TableNames, inventory};
use torc_frontends::dynamodb::command;
use torc_frontends::http::api::BucketMode;

use crate::shell::measures::tables::entries_in;
use crate::shell::state::Shell;

const SECOND: Duration = Duration::from_secs(1);
/// How often one node reads the sizes of all tables. Every node reads those with a size limit every second.
const ALL_TABLES_EVERY: Duration = Duration::from_secs(10);

pub(super) fn start(shell: &Rc<Shell>) {
    tokio::task::spawn_local(follow_rates_and_limits(Rc::clone(shell)));
    tokio::task::spawn_local(follow_all_tables(Rc::clone(shell)));
}

async fn follow_rates_and_limits(shell: Rc<Shell>) {
    loop {
        tokio::time::sleep(SECOND).await;
        let ring = shell.shared.ring();
        let now = shell.shared.clock.now().time;
        shell.engine.borrow_mut().accounts.pass_second(ring.catalog(), now);
        let quotas = ring
            .catalog()
            .tables_bucket()
            .into_iter()
            .flat_map(|bucket| &bucket.table_quotas);
        let limited = Vec::from_iter(
            quotas
                .filter(|(_, quota)| quota.bytes_max > 0)
                .map(|(name, _)| TableNames {
                    text: name.to_string(),
                    is_prefix: false,
                }),
        );
        drop(ring);
        if !limited.is_empty()
            && let Some(sizes) = sizes_of(&shell, Some(&limited)).await
        {
            for TableNames { text, .. } in &limited {
                // A table that is deleted keeps its quota, and is empty.
                if let Some(stored) = sizes.get(&**text).unwrap_or(&Some(Stored::default())) {
                    shell.engine.borrow_mut().set_table_bytes(text, stored.bytes);
                }
            }
        }
    }
}

async fn follow_all_tables(shell: Rc<Shell>) {
    loop {
        tokio::time::sleep(ALL_TABLES_EVERY).await;
        let is_leader = shell.engine.borrow().node().leads(GroupId::of(TABLES_BUCKET_ID));
        let sizes = if is_leader { sizes_of(&shell, None).await } else { None };
        let known = sizes
            .into_iter()
            .flatten()
            .filter_map(|(name, stored)| Some((name, stored?)));
        shell.engine.borrow_mut().accounts.table_sizes = known.collect();
    }
}

/// The items of each table, and its bytes with those of its global indexes. A long list of tables may lack some sizes.
async fn sizes_of(shell: &Shell, tables: Option<&[TableNames]>) -> Option<BTreeMap<Arc<str>, Option<Stored>>> {
    let command = command(shell.shared.ring().catalog(), inventory(tables).job, Options::default()).ok()?;
    let outcome = shell.request(command).await?;
    let mut sizes = BTreeMap::<Arc<str>, Option<Stored>>::new();
    for entry in entries_in(Ok(outcome)).ok()? {
        let table = entry.name.strip_prefix(TABLE_PREFIX)?.split('/').next()?;
        let keys = if entry.mode == BucketMode::Table {
            entry.items
        } else {
            Some(0)
        };
        let sum = sizes.entry(table.into()).or_insert(Some(Stored::default()));
        *sum = sum
            .zip(keys.zip(entry.bytes))
            .map(|(sum, (keys, bytes))| sum.plus(Stored { keys, bytes }));
    }
    Some(sizes)
}
