//! CreateTable. The table and its indexes can be used as soon as the request is answered.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::command::{Command, Mode};
use crate::limits::{GLOBAL_INDEXES_MAX, LOCAL_INDEXES_MAX};
use crate::protocol::caller::{Access, Caller, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::counts::Counts;
use crate::storage::schema::{Keys, Scope, StreamView, Table};
use crate::streams;
use crate::tables::definition::{Definitions, NewIndex, check_schema};
use crate::tables::description::Description;
use crate::tables::policy::{self, Policy};
use crate::tables::settings::{Options, Settings};
use crate::tables::tags::Tags;
use crate::tables::target::{need, table_name};
use crate::tables::throughput::{Billing, RequestedThroughput, Throughput};
use crate::tables::{messages, numbers};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CreateTable {
    table: String,
    region: String,
    keys: Keys,
    local_indexes: Vec<NewIndex>,
    global_indexes: Vec<NewIndex>,
    billing: Billing,
    throughput: RequestedThroughput,
    options: Options,
    tags: Tags,
    policy: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CreateWithStream {
    create: CreateTable,
    view: StreamView,
}

/// A compiled CreateTable. Enabling a stream is a command of its own, since no field can be added to a job's encoding.
pub(super) enum Create {
    Plain(CreateTable),
    WithStream(CreateWithStream),
}

pub(super) fn compile(request: &Json<'_>, caller: &Caller<'_>) -> Result<Create> {
    let table = table_name(request)?;
    let billing = Billing::of(request).unwrap_or_default();
    let throughput = RequestedThroughput::of(request);
    throughput.check_for_table(billing)?;
    let definitions = Definitions::of(request);
    definitions.check_enough_for(request)?;
    let keys = definitions.keys(request, 1)?;
    definitions.check_distinct()?;
    check_all_used(request, &definitions)?;
    let mut names = BTreeSet::new();
    let local_indexes = local_indexes(request, &definitions, &keys, &mut names)?;
    let global_indexes = global_indexes(request, &definitions, billing, &mut names)?;
    let options = Options::of(request, caller)?;
    let view = StreamView::of(request)?;
    if view.is_none() && (request.get("StreamSpecification")).is_some_and(|stream| stream.has("StreamViewType")) {
        return Err(messages::view_without_stream());
    }
    let policy = request.text("ResourcePolicy");
    if policy.is_some() && !caller.is_lenient {
        return Err(messages::policy_refused());
    }
    let create = CreateTable {
        table,
        region: caller.region.into(),
        keys,
        local_indexes,
        global_indexes,
        billing,
        throughput,
        options,
        tags: Tags::of(request)?,
        policy: policy.map(policy::checked).transpose()?,
    };
    match view {
        Some(view) => Ok(Create::WithStream(CreateWithStream { create, view })),
        None => Ok(Create::Plain(create)),
    }
}

fn listed<'a>(request: &'a Json<'a>, member: &str) -> Result<&'a [Json<'a>]> {
    match request.list(member) {
        Some([]) => Err(messages::empty_list(member)),
        indexes => Ok(indexes.unwrap_or_default()),
    }
}

fn named_once(index: NewIndex, names: &mut BTreeSet<String>) -> Result<NewIndex> {
    if !names.insert(index.name.clone()) {
        return Err(messages::duplicate_index(&index.name));
    }
    Ok(index)
}

fn local_indexes(
    request: &Json<'_>,
    definitions: &Definitions,
    keys: &Keys,
    names: &mut BTreeSet<String>,
) -> Result<Vec<NewIndex>> {
    let mut indexes = Vec::new();
    for index in listed(request, "LocalSecondaryIndexes")? {
        if keys.sort.is_empty() {
            return Err(messages::local_index_without_table_range());
        }
        indexes.push(named_once(NewIndex::local(index, definitions, keys)?, names)?);
        if indexes.len() > LOCAL_INDEXES_MAX {
            return Err(messages::too_many_local_indexes());
        }
    }
    Ok(indexes)
}

fn global_indexes(
    request: &Json<'_>,
    definitions: &Definitions,
    billing: Billing,
    names: &mut BTreeSet<String>,
) -> Result<Vec<NewIndex>> {
    let mut indexes = Vec::new();
    for index in listed(request, "GlobalSecondaryIndexes")? {
        let index = NewIndex::global(index, definitions)?;
        index.throughput.check_for_index(billing, &index.name)?;
        indexes.push(named_once(index, names)?);
        if indexes.len() > GLOBAL_INDEXES_MAX {
            return Err(messages::too_many_global_indexes());
        }
    }
    Ok(indexes)
}

fn check_all_used(request: &Json<'_>, definitions: &Definitions) -> Result<()> {
    let lists = ["LocalSecondaryIndexes", "GlobalSecondaryIndexes"].map(|member| request.list(member));
    let owners = lists.into_iter().flatten().flatten().chain([request]);
    let elements = owners.filter_map(|owner| owner.list("KeySchema")).flatten();
    let used: BTreeSet<&str> = elements.filter_map(|element| element.text("AttributeName")).collect();
    let defined = BTreeSet::from_iter(definitions.names());
    // An empty list, and an index with an undefined key, have errors of their own.
    if used == defined || !used.is_subset(&defined) || lists.contains(&Some(&[])) {
        Ok(())
    } else if lists == [None, None] {
        Err(messages::more_definitions_than_keys())
    } else {
        Err(messages::unused_definitions(
            &Vec::from_iter(defined),
            &Vec::from_iter(used),
        ))
    }
}

impl CreateTable {
    fn settings(&self, bucket: &Bucket) -> Result<Settings> {
        let now_ms = bucket.tx.context().wall_ms;
        let mut settings = Settings {
            region: self.region.clone(),
            id: uuid(bucket.tx.random(), bucket.tx.random()),
            created_ms: now_ms,
            billing: self.billing,
            on_demand_since_ms: (self.billing == Billing::OnDemand).then_some(now_ms),
            throughput: Throughput::new(&self.throughput, self.billing, None)?,
            policy: self.policy.as_ref().map(|text| Policy::new(text, None, now_ms)),
            ..Settings::default()
        };
        for index in &self.global_indexes {
            let throughput = Throughput::new(&index.throughput, self.billing, Some(&index.name))?;
            settings.index_throughputs.insert(index.name.clone(), throughput);
        }
        self.options.apply(&mut settings);
        settings.tags.add(&self.tags)?;
        Ok(settings)
    }
}

impl Command for CreateTable {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        self.create(bucket, None).await
    }
}

impl Command for CreateWithStream {
    fn needs(&self) -> Vec<Need> {
        self.create.needs()
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        self.create.create(bucket, Some(self.view)).await
    }
}

impl CreateTable {
    async fn create(&self, bucket: &Bucket, view: Option<StreamView>) -> Result<Reply> {
        if self.local_indexes.len() > LOCAL_INDEXES_MAX || self.global_indexes.len() > GLOBAL_INDEXES_MAX {
            return Err(messages::malformed());
        }
        let settings = self.settings(bucket)?;
        if bucket.find(&self.table).await?.is_some() {
            return Err(messages::table_exists(&self.table));
        }
        bucket.check_space()?;
        let local = self.local_indexes.iter().zip(0..);
        let mut table = Table {
            name: self.table.clone(),
            number: numbers::take(bucket, &self.table).await?,
            salt: numbers::salt(bucket, &self.table).await?,
            keys: self.keys.clone(),
            indexes: local.map(|(index, at)| index.in_scope(Scope::Local(at))).collect(),
            ttl: None,
            former_ttls: Vec::new(),
            first_number: None,
            is_protected: self.options.is_protected == Some(true),
            stream: None,
        };
        for index in &self.global_indexes {
            let number = numbers::take(bucket, &self.table).await?;
            table.indexes.push(index.in_scope(Scope::Global(number)));
        }
        check_schema(&table)?;
        if let Some(view) = view {
            streams::enable(bucket, &mut table, view, &self.region).await?;
        }
        bucket.put_schema(&table);
        settings.write(bucket, &table)?;
        let description = Description::new(bucket, &table, &settings, Counts::default());
        Ok(Reply::new().with("TableDescription", description.whole("ACTIVE")))
    }
}

/// A random UUID, version 4.
pub(super) fn uuid(high: u64, low: u64) -> String {
    let high = high & !0xf000 | 0x4000;
    let low = low >> 2 | 1 << 63;
    let mut text = format!("{high:016x}{low:016x}");
    [20, 16, 12, 8].into_iter().for_each(|at| text.insert(at, '-'));
    text
}
