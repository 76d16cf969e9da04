//! UpdateTable. All changes hold as soon as it is answered, but a new index is `CREATING` until the sweep has
//! backfilled it. The answer itself says `UPDATING` where AWS's does.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::caller::{Access, Caller, Need};
use crate::error::Result;
use crate::job::{Mode, Task};
use crate::json::Json;
use crate::limits::GLOBAL_INDEXES_MAX;
use crate::messages::tables as messages;
use crate::operations::Compiled;
use crate::pool::Pool;
use crate::reply::Reply;
use crate::schema::{Index, Scope, Table};
use crate::sweep::chores;
use crate::tables::definition::{Definitions, NewIndex, check_schema, index_name};
use crate::tables::describe::Description;
use crate::tables::settings::{Options, Settings};
use crate::tables::throughput::{Asked, Billing, Throughput};
use crate::tables::{Request, existing, need, numbers, table_name};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UpdateTable {
    table: String,
    definitions: Definitions,
    billing: Option<Billing>,
    throughput: Asked,
    index_throughputs: Vec<(String, Asked)>,
    index_change: Option<IndexChange>,
    options: Options,
    disables_stream: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum IndexChange {
    Create(NewIndex),
    Delete(String),
}

pub(super) fn compile(request: &Json<'_>, caller: &Caller<'_>) -> Result<Compiled> {
    let mut update = UpdateTable {
        table: table_name(request)?,
        definitions: Definitions::of(request),
        billing: Billing::of(request),
        throughput: Asked::of(request)?,
        index_throughputs: Vec::new(),
        index_change: None,
        options: Options::of(request, caller)?,
        disables_stream: request.has("StreamSpecification"),
    };
    let of_indexes = request.list("GlobalSecondaryIndexUpdates").unwrap_or_default();
    let has_settings = update.billing.is_some() || update.throughput != Asked::default();
    if !has_settings && of_indexes.is_empty() && update.options == Options::default() && !update.disables_stream {
        return Err(messages::nothing_to_update());
    }
    if update.billing == Some(Billing::Provisioned) && update.throughput.provisioned.is_none() {
        return Err(messages::update_not_provisioned());
    }
    update.throughput.check_bounds()?;
    update.definitions.check_distinct()?;
    update.read_index_updates(of_indexes)?;
    Request::Update(update).compiled()
}

impl UpdateTable {
    fn read_index_updates(&mut self, updates: &[Json<'_>]) -> Result<()> {
        let (mut names, mut actions) = (BTreeSet::new(), Vec::new());
        for update in updates {
            let known = actions.len();
            let kinds = ["Update", "Create", "Delete"].into_iter();
            actions.extend(kinds.filter_map(|kind| Some((kind, update.get(kind)?))));
            if actions.len() == known {
                return Err(messages::empty_index_update());
            }
            let mut new = actions[known..].iter().map(|(_, action)| index_name(action));
            if let Some(name) = new.find(|name| !names.insert(*name)) {
                return Err(messages::index_updated_twice(name));
            }
        }
        for (kind, action) in actions {
            let name = index_name(action);
            match kind {
                "Update" => self.index_throughputs.push((name.into(), Asked::of(action)?)),
                _ if self.index_change.is_some() => return Err(messages::one_index_at_a_time()),
                "Delete" => self.index_change = Some(IndexChange::Delete(name.into())),
                _ if self.definitions.0.is_empty() => return Err(messages::no_definitions(name)),
                _ => {
                    self.definitions.check_enough_for(action)?;
                    self.index_change = Some(IndexChange::Create(NewIndex::global(action, &self.definitions)?));
                }
            }
        }
        Ok(())
    }

    fn change_throughputs(&self, settings: &mut Settings, now_ms: u64) -> Result<()> {
        let billing = self.billing.unwrap_or(settings.billing);
        if billing == Billing::OnDemand && self.throughput.provisioned.is_some() {
            return Err(messages::provisioned_on_demand());
        }
        let is_switch = std::mem::replace(&mut settings.billing, billing) != billing;
        if is_switch && billing == Billing::OnDemand {
            settings.on_demand_since_ms = Some(now_ms);
        }
        settings.throughput.change(&self.throughput, billing, None, now_ms)?;
        if self.index_throughputs.len() > GLOBAL_INDEXES_MAX {
            return Err(messages::no_room_for_index());
        }
        for (name, asked) in &self.index_throughputs {
            asked.check_bounds().map_err(|_| messages::index_update_blocked())?;
            let throughput = settings.index_throughputs.get_mut(name);
            let throughput = throughput.ok_or_else(|| messages::no_index(&self.table, name))?;
            let is_empty = *asked == Asked::default() && !is_switch;
            match billing {
                Billing::OnDemand if is_empty || asked.provisioned.is_some() => {
                    return Err(messages::updated_index_provisioned_on_demand(name));
                }
                Billing::Provisioned if is_empty => return Err(messages::updated_indexes_not_provisioned(&[name])),
                _ => throughput.change(asked, billing, Some(name), now_ms)?,
            }
        }
        let mut unprovisioned = Vec::new();
        for (name, throughput) in &mut settings.index_throughputs {
            match billing {
                Billing::OnDemand => throughput.change(&Asked::default(), billing, Some(name), now_ms)?,
                Billing::Provisioned if throughput.provisioned.is_some() || self.deleted() == Some(name) => {}
                Billing::Provisioned => unprovisioned.push(name.as_str()),
            }
        }
        if !unprovisioned.is_empty() {
            return Err(messages::updated_indexes_not_provisioned(&unprovisioned));
        }
        Ok(())
    }

    fn deleted(&self) -> Option<&str> {
        match &self.index_change {
            Some(IndexChange::Delete(name)) => Some(name),
            _ => None,
        }
    }

    fn status(&self) -> &'static str {
        let is_slow_at_aws = self.billing.is_some()
            || self.throughput.provisioned.is_some()
            || self.index_change.is_some()
            || self.options.class.is_some();
        if is_slow_at_aws { "UPDATING" } else { "ACTIVE" }
    }
}

impl Task for UpdateTable {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let (mut table, now_ms) = (existing(pool, &self.table).await?, pool.tx.moment().wall_ms);
        if self.disables_stream {
            return Err(messages::no_stream(&table.name));
        }
        let types = table.key_types();
        let mut defined = self.definitions.0.iter();
        if defined.any(|key| types.get(&*key.name).is_some_and(|known| *known != key.scalar)) {
            return Err(messages::redefined());
        }
        let mut settings = Settings::read(pool, &table).await?;
        self.change_throughputs(&mut settings, now_ms)?;
        self.options.apply(&mut settings);
        if self.options.class.is_some() {
            settings.class_changed_ms = Some(now_ms);
        }
        if let Some(IndexChange::Create(index)) = &self.index_change {
            add_index(pool, &mut table, &mut settings, index).await?;
        }
        let mut description = Description::new(pool, &table, &settings, pool.counts(&table).await);
        description.deleting = self.deleted();
        let reply = Reply::new().with("TableDescription", description.whole(self.status()));
        match &self.index_change {
            None => {}
            Some(IndexChange::Create(_)) => chores::backfill_last_index(pool, &mut table).await,
            Some(IndexChange::Delete(name)) => delete_index(pool, &mut table, &mut settings, name).await?,
        }
        pool.put_schema(&table);
        settings.write(pool, &table)?;
        Ok(reply)
    }
}

async fn add_index(pool: &Pool, table: &mut Table, settings: &mut Settings, index: &NewIndex) -> Result<()> {
    let name = &index.name;
    if table.index(name).is_some() {
        return Err(messages::index_exists());
    }
    match (settings.billing, index.throughput.provisioned) {
        (Billing::OnDemand, Some(_)) => return Err(messages::added_index_provisioned_on_demand(name)),
        (Billing::Provisioned, None) => return Err(messages::added_index_not_provisioned(name)),
        _ => index.throughput.check_bounds()?,
    }
    if table.global_indexes().count() >= GLOBAL_INDEXES_MAX {
        return Err(messages::no_room_for_index());
    }
    let throughput = Throughput::new(&index.throughput, settings.billing, Some(name))?;
    settings.index_throughputs.insert(name.clone(), throughput);
    pool.check_space()?;
    let scope = Scope::Global(numbers::take(pool, &table.name).await?);
    table.indexes.push(Index {
        is_backfilling: true,
        ..index.in_scope(scope)
    });
    check_schema(table)
}

async fn delete_index(pool: &Pool, table: &mut Table, settings: &mut Settings, name: &str) -> Result<()> {
    let found = table.global_indexes().find(|(_, index)| index.name == name);
    let (number, _) = found.ok_or_else(|| messages::no_index(&table.name, name))?;
    table.indexes.retain(|index| index.name != name);
    settings.index_throughputs.remove(name);
    let mut counts = pool.counts(table).await;
    counts.0.remove(&Some(Scope::Global(number)));
    pool.put_counts(table, &counts);
    numbers::give_up(pool, number, Vec::new()).await
}
