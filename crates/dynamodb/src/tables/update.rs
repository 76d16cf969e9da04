//! UpdateTable. All changes are in effect as soon as the request is answered, but a new index is `CREATING` until a
//! background task has backfilled it. The answer itself says `UPDATING` where AWS's does.

use serde::{Deserialize, Serialize};

use crate::command::{Command, Mode};
use crate::limits::GLOBAL_INDEXES_MAX;
use crate::protocol::caller::{Access, Caller, Need};
use crate::protocol::error::{Error, Result};
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Slot};
use crate::storage::schema::{Index, Scope, StreamView, Table};
use crate::streams;
use crate::sweep::tasks;
use crate::tables::definition::{Definitions, NewIndex, check_schema, index_name, repeated};
use crate::tables::description::Description;
use crate::tables::settings::{Options, Settings};
use crate::tables::target::{existing, need, table_name};
use crate::tables::throughput::{Billing, RequestedThroughput, Throughput};
use crate::tables::{messages, numbers};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UpdateTable {
    table: String,
    billing: Option<Billing>,
    throughput: RequestedThroughput,
    index_throughputs: Vec<(String, RequestedThroughput)>,
    index_change: Option<IndexChange>,
    options: Options,
    disables_stream: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UpdateWithStream {
    update: UpdateTable,
    view: StreamView,
}

/// A compiled UpdateTable. Enabling a stream is a command of its own, since no field can be added to a job's encoding.
pub(super) enum Update {
    Plain(UpdateTable),
    WithStream(UpdateWithStream),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum IndexChange {
    Create(NewIndex),
    Delete(String),
}

pub(super) fn compile(request: &Json<'_>, caller: &Caller<'_>) -> Result<Update> {
    let view = StreamView::of(request)?;
    let mut update = UpdateTable {
        table: table_name(request)?,
        billing: Billing::of(request),
        throughput: RequestedThroughput::of(request),
        index_throughputs: Vec::new(),
        index_change: None,
        options: Options::of(request, caller)?,
        disables_stream: request.has("StreamSpecification") && view.is_none(),
    };
    check_members(request, update.disables_stream)?;
    if update.billing == Some(Billing::Provisioned) && update.throughput.provisioned.is_none() {
        return Err(messages::update_not_provisioned());
    }
    update.throughput.check_bounds()?;
    update.read_index_updates(request)?;
    if update.index_change.is_some() && update.throughput.provisioned.is_some() && update.billing.is_none() {
        return Err(messages::index_with_throughput());
    }
    match view {
        Some(view) => Ok(Update::WithStream(UpdateWithStream { update, view })),
        None => Ok(Update::Plain(update)),
    }
}

/// Checks that the request changes something, and that settings which must be changed alone are.
fn check_members(request: &Json<'_>, disables_stream: bool) -> Result<()> {
    let alone = [
        ("SSESpecification", "Server-Side Encryption"),
        ("TableClass", "TableClass"),
        ("DeletionProtectionEnabled", "DeletionProtection"),
    ];
    let others = [
        "ProvisionedThroughput",
        "BillingMode",
        "StreamSpecification",
        "OnDemandThroughput",
        "WarmThroughput",
    ];
    let members = others.into_iter().chain(alone.map(|(member, _)| member));
    let index_updates = request.list("GlobalSecondaryIndexUpdates").map(<[_]>::len);
    let count = members.filter(|member| request.has(member)).count() + index_updates.unwrap_or(0);
    let has_view = (request.get("StreamSpecification")).is_some_and(|stream| stream.has("StreamViewType"));
    match (count, alone.into_iter().find(|(member, _)| request.has(member))) {
        (0, _) => Err(messages::nothing_to_update()),
        _ if index_updates == Some(0) => Err(messages::empty_list("GlobalSecondaryIndexUpdates")),
        (2.., Some((_, setting))) => Err(messages::not_alone(setting)),
        _ if has_view && disables_stream => Err(messages::view_of_disabled_stream()),
        _ => Ok(()),
    }
}

impl UpdateTable {
    fn read_index_updates(&mut self, request: &Json<'_>) -> Result<()> {
        let definitions = Definitions::of(request);
        let mut actions = Vec::new();
        for update in request.list("GlobalSecondaryIndexUpdates").unwrap_or_default() {
            let kinds = ["Update", "Create", "Delete"].into_iter();
            let mut own = kinds.filter_map(|kind| Some((kind, update.get(kind)?)));
            actions.push(own.next().ok_or_else(messages::empty_index_update)?);
            if own.next().is_some() {
                return Err(messages::two_index_actions());
            }
        }
        if let Some(name) = repeated(actions.iter().map(|(_, action)| index_name(action))) {
            return Err(messages::index_updated_twice(name));
        }
        for (kind, action) in actions {
            let name = index_name(action);
            match kind {
                "Update" => self
                    .index_throughputs
                    .push((name.into(), RequestedThroughput::of(action))),
                _ if self.index_change.is_some() => return Err(messages::one_index_at_a_time()),
                "Delete" => self.index_change = Some(IndexChange::Delete(name.into())),
                _ if definitions.0.is_empty() => return Err(messages::no_definitions(name)),
                _ => {
                    definitions.check_enough_for(action)?;
                    definitions.check_distinct()?;
                    self.index_change = Some(IndexChange::Create(NewIndex::global(action, &definitions)?));
                }
            }
        }
        Ok(())
    }

    fn change_throughputs(&self, table: &Table, settings: &mut Settings, now_ms: u64) -> Result<()> {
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
            let throughput = throughput.ok_or_else(|| no_global_index(table, "update", name))?;
            let is_empty = *asked == RequestedThroughput::default() && !is_switch;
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
                Billing::OnDemand => throughput.change(&RequestedThroughput::default(), billing, Some(name), now_ms)?,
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

impl Command for UpdateTable {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        self.update(bucket, None).await
    }
}

impl Command for UpdateWithStream {
    fn needs(&self) -> Vec<Need> {
        self.update.needs()
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        self.update.update(bucket, Some(self.view)).await
    }
}

impl UpdateTable {
    async fn update(&self, bucket: &Bucket, view: Option<StreamView>) -> Result<Reply> {
        let mut table = existing(bucket, &self.table).await?;
        let now_ms = bucket.tx.context().wall_ms;
        let mut settings = Settings::read(bucket, &table).await?;
        match (view, self.disables_stream) {
            (Some(view), _) => streams::enable(bucket, &mut table, view, &settings.region).await?,
            (None, true) if table.stream_topic().is_none() => return Err(messages::no_stream(&table.name)),
            (None, true) => streams::disable(bucket, &mut table).await?,
            (None, false) => {}
        }
        if self.options.ends_encryption() && settings.encryption_key.is_none() {
            return Err(messages::already_unencrypted());
        }
        self.change_throughputs(&table, &mut settings, now_ms)?;
        self.options.apply(&mut settings);
        table.is_protected = self.options.is_protected.unwrap_or(table.is_protected);
        if self.options.class.is_some() {
            settings.class_changed_ms = Some(now_ms);
        }
        if let Some(IndexChange::Create(index)) = &self.index_change {
            add_index(bucket, &mut table, &mut settings, index).await?;
        }
        let mut description = Description::new(bucket, &table, &settings, bucket.counts(&table).await);
        description.changed = self.index_change.as_ref().map(|change| match change {
            IndexChange::Create(index) => (&*index.name, "CREATING"),
            IndexChange::Delete(name) => (&**name, "DELETING"),
        });
        let reply = Reply::new().with("TableDescription", description.whole(self.status()));
        if let Some(name) = self.deleted() {
            delete_index(bucket, &mut table, &mut settings, name).await?;
        }
        bucket.put_schema(&table);
        settings.write(bucket, &table)?;
        Ok(reply)
    }
}

async fn add_index(bucket: &Bucket, table: &mut Table, settings: &mut Settings, index: &NewIndex) -> Result<()> {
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
    bucket.check_space()?;
    let number = numbers::take(bucket, &table.name).await?;
    let is_backfilling = tasks::backfill_index(bucket, table, number).await;
    table.indexes.push(Index {
        is_backfilling,
        ..index.in_scope(Scope::Global(number))
    });
    check_schema(table)
}

async fn delete_index(bucket: &Bucket, table: &mut Table, settings: &mut Settings, name: &str) -> Result<()> {
    let found = table.global_indexes().find(|(_, index)| index.name == name);
    let (number, _) = found.ok_or_else(|| no_global_index(table, "delete", name))?;
    table.indexes.retain(|index| index.name != name);
    settings.index_throughputs.remove(name);
    let mut counts = bucket.take_counts(table).await;
    counts.0.remove(&Some(Scope::Global(number)));
    bucket.put_counts(names::counts(table.number, Slot(0)), &counts);
    numbers::mark_dropped(bucket, number, Vec::new()).await
}

fn no_global_index(table: &Table, verb: &str, name: &str) -> Error {
    match table.index(name) {
        Some(_) => messages::index_not_global(verb, name),
        None => messages::no_index(&table.name, name),
    }
}
