//! RestoreTableFromBackup and RestoreTableToPointInTime: their requests, and the table that they create. As at AWS, it
//! has the source's keys, indexes and throughputs, and not its tags, TTL, stream, protection or recovery.

use crate::protocol::caller::Caller;
use crate::protocol::error::{Error, Result};
use crate::protocol::json::Json;
use crate::protocol::reply::{BackupReply, Reply};
use crate::storage::counts::Count;
use crate::storage::schema::{Index, KeyAttribute, Keys, Projected, Scope, Table};
use crate::tables::backups::backup::Backup;
use crate::tables::backups::continuous::Window;
use crate::tables::backups::messages;
use crate::tables::backups::resources::{BackupArn, NamedTable};
use crate::tables::create::uuid;
use crate::tables::definition::{Definitions, NewIndex, repeated};
use crate::tables::description::Description;
use crate::tables::messages as table_messages;
use crate::tables::saved::SavedTable;
use crate::tables::settings::{Options, Restored, Settings};
use crate::tables::throughput::{Billing, RequestedThroughput, Throughput};
use crate::validation::arn;
use crate::value::Scalar;

#[derive(Clone, Debug, PartialEq)]
pub struct RestoreTable {
    pub source: RestoreSource,
    /// The name of the new table.
    pub target: String,
    region: String,
    billing: Option<Billing>,
    throughput: RequestedThroughput,
    options: Options,
    /// The local indexes to keep; `None` for all. The types of their keys mean nothing.
    local_indexes: Option<Vec<NewIndex>>,
    global_indexes: Option<Vec<NewIndex>>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum RestoreSource {
    Backup(BackupArn),
    /// A table at a moment; without `at_ms`, at the latest that can be restored.
    Moment {
        table: NamedTable,
        at_ms: Option<u64>,
    },
}

pub(super) fn from_backup(request: &Json<'_>, caller: &Caller<'_>) -> Result<RestoreTable> {
    compile(RestoreSource::Backup(BackupArn::of(request, caller)?), request, caller)
}

pub(super) fn to_point_in_time(request: &Json<'_>, caller: &Caller<'_>) -> Result<RestoreTable> {
    let table = match (request.text("SourceTableName"), request.text("SourceTableArn")) {
        (Some(text), None) | (None, Some(text)) => NamedTable::of(text, caller)?,
        _ => return Err(messages::not_one_of("SourceTableName", "SourceTableArn")),
    };
    let at_ms = request.time_ms("RestoreDateTime");
    if at_ms.is_some() == (request.bool("UseLatestRestorableTime") == Some(true)) {
        return Err(messages::not_one_of("RestoreDateTime", "UseLatestRestorableTime"));
    }
    compile(RestoreSource::Moment { table, at_ms }, request, caller)
}

fn compile(source: RestoreSource, request: &Json<'_>, caller: &Caller<'_>) -> Result<RestoreTable> {
    Ok(RestoreTable {
        source,
        target: request.text("TargetTableName").unwrap_or_default().into(),
        region: caller.region.into(),
        billing: request.text("BillingModeOverride").map(Billing::named),
        throughput: RequestedThroughput::of_overrides(request),
        options: Options::of_overrides(request, caller)?,
        local_indexes: request.list("LocalSecondaryIndexOverride").map(indexes).transpose()?,
        global_indexes: request.list("GlobalSecondaryIndexOverride").map(indexes).transpose()?,
    })
}

/// Reads a list of indexes. A restore's request has no `AttributeDefinitions`, so every key counts as a string.
fn indexes(list: &[Json<'_>]) -> Result<Vec<NewIndex>> {
    let attribute = |key: &Json<'_>| KeyAttribute {
        name: key.text("AttributeName").unwrap_or_default().into(),
        scalar: Scalar::S,
    };
    let mut indexes = Vec::new();
    for index in list {
        let keys = index.list("KeySchema").unwrap_or_default();
        let definitions = Definitions(keys.iter().map(attribute).collect());
        indexes.push(NewIndex::global(index, &definitions)?);
    }
    if let Some(name) = repeated(indexes.iter().map(|index| &*index.name)) {
        return Err(table_messages::duplicate_index(name));
    }
    Ok(indexes)
}

impl RestoreSource {
    pub fn table(&self) -> &NamedTable {
        match self {
            Self::Backup(arn) => &arn.table,
            Self::Moment { table, .. } => table,
        }
    }

    /// Checks that a backup can be restored from.
    pub fn check_backup(backup: &Backup) -> Result<()> {
        (backup.is_available.then_some(())).ok_or_else(|| messages::backup_in_use(&backup.arn()))
    }

    /// The moment to which a table that exists is restored: `at_ms`, or else the latest of the cluster's window.
    pub fn moment(table: &SavedTable, at_ms: Option<u64>, window: Option<Window>) -> Result<u64> {
        let recovery = (table.settings.recovery).ok_or_else(|| messages::no_recovery(table.name()))?;
        let window = window.ok_or_else(|| messages::not_backed_up(table.name()))?;
        let at_ms = at_ms.unwrap_or(window.latest_ms);
        let is_valid = (recovery.since_ms..=window.latest_ms).contains(&at_ms);
        is_valid.then_some(at_ms).ok_or_else(Self::bad_moment)
    }

    pub fn bad_moment() -> Error {
        messages::bad_restore_time()
    }
}

impl RestoreTable {
    /// The reply if this request has begun its restore already; `None` if the target's name is free. `existing` is the
    /// table that has this name, and `restoring` the one that a restore is loading. `request` is the id that all
    /// attempts of the request have.
    pub fn progress(
        &self,
        request: [u8; 16],
        existing: Option<&SavedTable>,
        restoring: Option<&SavedTable>,
    ) -> Result<Option<BackupReply>> {
        let reply = |table: &SavedTable, status| Ok(Some(table.describe("TableDescription", status)));
        let id = table_id(request);
        match (existing, restoring.filter(|table| table.name() == self.target)) {
            (Some(table), _) if table.id() == id => reply(table, "ACTIVE"),
            (Some(_), _) => Err(messages::target_exists(&self.target)),
            (None, Some(table)) if table.id() == id => reply(table, "CREATING"),
            (None, Some(_)) => Err(messages::target_in_use(&self.target)),
            (None, None) => Ok(None),
        }
    }

    /// The table to create from `source`, with the items that this had at `at_ms`.
    pub fn new_table(&self, source: &SavedTable, at_ms: u64, request: [u8; 16], now_ms: u64) -> Result<SavedTable> {
        let old = &source.settings;
        let billing = self.billing.unwrap_or(old.billing);
        let asked = self.throughput.or_kept(&old.throughput, billing);
        asked.check_for_table(billing)?;
        let mut settings = Settings {
            region: self.region.clone(),
            id: table_id(request),
            created_ms: now_ms,
            billing,
            on_demand_since_ms: (billing == Billing::OnDemand).then_some(now_ms),
            throughput: Throughput::new(&asked, billing, None)?,
            class: old.class.clone(),
            encryption_key: old.encryption_key.clone(),
            restored: Some(Restored {
                table_arn: arn::of_table(&old.region, source.name()),
                backup_arn: match &self.source {
                    RestoreSource::Backup(arn) => Some(arn.text.clone()),
                    RestoreSource::Moment { .. } => None,
                },
                at_ms,
            }),
            ..Settings::default()
        };
        self.options.apply(&mut settings);
        let mut indexes = Vec::new();
        for (index, asked) in self.kept_indexes(&source.schema)? {
            let is_global = matches!(index.scope, Scope::Global(_));
            if is_global {
                let kept = old.index_throughputs.get(&index.name).cloned().unwrap_or_default();
                let asked = asked.or_kept(&kept, billing);
                asked.check_for_index(billing, &index.name)?;
                let throughput = Throughput::new(&asked, billing, Some(&index.name))?;
                settings.index_throughputs.insert(index.name.clone(), throughput);
            }
            indexes.push(Index {
                is_backfilling: is_global,
                ..index.clone()
            });
        }
        let schema = Table {
            name: self.target.clone(),
            indexes,
            ttl: None,
            former_ttls: Vec::new(),
            is_protected: false,
            stream: None,
            ..source.schema.clone()
        };
        let count = Count::default();
        Ok(SavedTable {
            schema,
            settings,
            count,
        })
    }

    /// The source's indexes that the request keeps, each with the throughput that it asks for.
    fn kept_indexes<'a>(&self, source: &'a Table) -> Result<Vec<(&'a Index, RequestedThroughput)>> {
        let mut kept = Vec::new();
        for (is_local, asked) in [(true, &self.local_indexes), (false, &self.global_indexes)] {
            let own = (source.indexes.iter()).filter(|index| matches!(index.scope, Scope::Local(_)) == is_local);
            let Some(asked) = asked else {
                kept.extend(own.map(|index| (index, RequestedThroughput::default())));
                continue;
            };
            for wanted in asked {
                let found = own.clone().find(|index| is_described_by(index, wanted));
                kept.push((
                    found.ok_or_else(|| messages::other_index(&wanted.name))?,
                    wanted.throughput,
                ));
            }
        }
        Ok(kept)
    }
}

impl SavedTable {
    /// The reply to DescribeTable while a restore loads this table.
    pub fn being_restored(&self) -> BackupReply {
        self.describe("Table", "CREATING")
    }

    fn describe(&self, member: &str, status: &str) -> BackupReply {
        BackupReply(Reply::new().with(member, Description::of_saved(self).whole(status)))
    }
}

fn is_described_by(index: &Index, wanted: &NewIndex) -> bool {
    let names = |keys: &Keys| {
        (
            keys.partition.len(),
            Vec::from_iter(keys.all().map(|key| key.name.clone())),
        )
    };
    let mut projected = index.projected.clone();
    if let Projected::Include(names) = &mut projected {
        names.sort_unstable();
    }
    index.name == wanted.name && names(&index.keys) == names(&wanted.keys) && projected == wanted.projected
}

/// The new table's id derives from the request's, so that a retry knows the table as its own.
fn table_id(request: [u8; 16]) -> String {
    let bits = u128::from_be_bytes(request);
    uuid((bits >> 64) as u64, bits as u64)
}
