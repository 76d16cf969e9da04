//! This node's accounts of buckets and tables: as metrics, and as `GET /v1/accounts`.

use std::collections::BTreeMap;

use torc_core::access::{Need, Rights, allows};
use torc_core::model::bucket::{Mode, TABLES_BUCKET_ID, Tenant};
use torc_core::node::Counted;
use torc_frontends::http::api::{AccountView, AccountsView, BUSIEST_MAX, CallerView, HotKey};
use torc_frontends::http::percent_encode_into;
use torc_txn::limits::SAMPLED_JOBS;

use crate::shell::engine::Engine;
use crate::shell::measures::accounts::Account;
use crate::shell::measures::dynamodb::DynamoDbMeasures;
use crate::shell::measures::exposition::{Exposition, Labels};
use crate::shell::state::Shell;

/// The most tables whose size is shown, the largest ones.
const TABLE_SIZES_MAX: usize = 1_000;
/// The user of clients without a key, as Redis names it.
const DEFAULT_USER: &str = "default";

pub(super) fn expose(engine: &Engine, tables: &DynamoDbMeasures, exposition: &mut Exposition) {
    let ring = engine.node().ring();
    let labels = |tenant: &Tenant| -> Option<Labels> { Some(vec![("bucket", ring.catalog().label_of(tenant)?)]) };
    // A name that a client has made up gets no series.
    let exists = |tenant: &Tenant| tenant.table.as_ref().is_none_or(|table| tables.knows(table));
    let accounts = Vec::from_iter(
        engine
            .accounts
            .all()
            .filter(|(tenant, _)| exists(tenant))
            .filter_map(|(tenant, it)| Some((labels(&tenant)?, it))),
    );
    let counts = |of: fn(&Account) -> u64| Vec::from_iter(accounts.iter().map(|(labels, it)| (labels.clone(), of(it))));
    let numbers =
        |of: fn(&Account) -> f64| Vec::from_iter(accounts.iter().map(|(labels, it)| (labels.clone(), of(it))));
    exposition.counters(
        "torc_bucket_requests",
        "Requests of this node's clients, by bucket or table",
        counts(|it| it.requests),
    );
    exposition.counters(
        "torc_bucket_errors",
        "Those that the cluster has failed, or refused for a quota",
        counts(|it| it.errors),
    );
    exposition.counters_of(
        "torc_bucket_request_seconds",
        "The time that they have taken",
        numbers(|it| it.time_us as f64 / 1e6),
    );
    exposition.gauges(
        "torc_bucket_request_bytes_in_flight",
        "The bytes of those that wait for their answers",
        numbers(|it| it.bytes_in_flight as f64),
    );
    let partitions = ring.partitions().count();
    let sizes = counted(engine)
        .into_iter()
        .filter_map(|(tenant, it)| Some((labels(&tenant)?, it.whole(partitions))));
    let (keys, bytes) = sizes
        .map(|(labels, it)| ((labels.clone(), it.keys as f64), (labels, it.bytes as f64)))
        .unzip();
    exposition.gauges(
        "torc_bucket_keys",
        "About the keys of an available bucket or a table, or of the groups that this node leads",
        keys,
    );
    exposition.gauges(
        "torc_bucket_bytes",
        "About the bytes of one copy of those keys and their values",
        bytes,
    );
}

fn counted(engine: &Engine) -> Vec<(Tenant, Counted)> {
    let mut tables = Vec::from_iter(&engine.accounts.table_sizes);
    tables.sort_by_key(|(_, stored)| std::cmp::Reverse(stored.bytes));
    let of_tables = tables
        .into_iter()
        .take(TABLE_SIZES_MAX)
        .map(|(name, &stored)| (Tenant::of_table(name.clone()), Counted { stored, partitions: 0 }));
    let of_buckets = engine
        .node()
        .counted()
        .into_iter()
        .map(|(id, counted)| (Tenant::of_bucket(id), counted));
    of_buckets.chain(of_tables).collect()
}

/// Keys are shown only of the buckets that these rights may read.
pub fn view(shell: &Shell, rights: &Rights) -> AccountsView {
    let engine = &mut *shell.engine.borrow_mut();
    let now = shell.shared.clock.now().time;
    let mut buckets = BTreeMap::<Tenant, AccountView>::new();
    for (tenant, [requests, errors, time_us]) in engine.accounts.recent.rates(now) {
        let account = buckets.entry(tenant).or_default();
        account.requests_per_second = requests;
        account.errors_per_second = errors;
        account.seconds_per_second = time_us / 1e6;
    }
    for (tenant, account) in engine.accounts.all() {
        buckets.entry(tenant).or_default().bytes_in_flight = account.bytes_in_flight;
    }
    for (tenant, Counted { stored, partitions }) in counted(engine) {
        let account = buckets.entry(tenant).or_default();
        account.keys = Some(stored.keys);
        account.bytes = Some(stored.bytes);
        account.partitions = (partitions > 0).then_some(partitions);
    }
    let catalog = engine.node().ring().catalog();
    let named = |(tenant, account)| {
        Some(AccountView {
            name: catalog.label_of(&tenant)?,
            ..account
        })
    };
    let mut view = AccountsView {
        buckets: buckets.into_iter().filter_map(named).collect(),
        keys: keys(engine, rights),
        ..AccountsView::default()
    };
    for ((user, client), [requests_per_second]) in shell.shared.clients.callers().rates(now) {
        let user = CallerView {
            user: user.as_deref().unwrap_or(DEFAULT_USER).into(),
            client: None,
            requests_per_second,
        };
        view.clients.push(CallerView {
            client: Some(client),
            ..user.clone()
        });
        view.users.push(user);
    }
    tidied(view)
}

/// Adds up the rows that have the same name, and keeps the busiest users, clients and keys.
pub fn tidied(mut view: AccountsView) -> AccountsView {
    let sum = |one: Option<u64>, other| one.into_iter().chain(other).reduce(u64::saturating_add);
    view.buckets.sort_by(|one, other| one.name.cmp(&other.name));
    view.buckets.dedup_by(|more, kept| {
        let is_same = more.name == kept.name;
        if is_same {
            kept.keys = sum(kept.keys, more.keys);
            kept.bytes = sum(kept.bytes, more.bytes);
            kept.partitions = kept
                .partitions
                .into_iter()
                .chain(more.partitions)
                .reduce(u32::saturating_add);
            kept.requests_per_second += more.requests_per_second;
            kept.errors_per_second += more.errors_per_second;
            kept.seconds_per_second += more.seconds_per_second;
            kept.bytes_in_flight = kept.bytes_in_flight.saturating_add(more.bytes_in_flight);
        }
        is_same
    });
    view.buckets
        .sort_by(|one, other| other.requests_per_second.total_cmp(&one.requests_per_second));
    for callers in [&mut view.users, &mut view.clients] {
        let mut rates = BTreeMap::<_, f64>::new();
        for caller in callers.drain(..) {
            *rates.entry((caller.user, caller.client)).or_default() += caller.requests_per_second;
        }
        callers.extend(
            rates
                .into_iter()
                .map(|((user, client), requests_per_second)| CallerView {
                    user,
                    client,
                    requests_per_second,
                }),
        );
        callers.sort_by(|one, other| other.requests_per_second.total_cmp(&one.requests_per_second));
        callers.truncate(BUSIEST_MAX);
    }
    let mut counts = BTreeMap::<_, u64>::new();
    for hot in view.keys.drain(..) {
        let count = counts.entry((hot.bucket, hot.key)).or_default();
        *count = count.saturating_add(hot.requests);
    }
    view.keys.extend(
        counts
            .into_iter()
            .map(|((bucket, key), requests)| HotKey { bucket, key, requests }),
    );
    view.keys.sort_by_key(|hot| std::cmp::Reverse(hot.requests));
    view.keys.truncate(BUSIEST_MAX);
    view
}

/// The node that a client asks counts the keys of available buckets, and a leader samples those of its groups.
fn keys(engine: &Engine, rights: &Rights) -> Vec<HotKey> {
    let now = engine.now().time;
    let catalog = engine.node().ring().catalog();
    let mut counted = engine.hot_keys.busiest(now);
    counted.retain(|hot| {
        catalog
            .bucket(hot.bucket)
            .is_some_and(|bucket| bucket.mode == Mode::Available)
    });
    let mut sampled = engine.sampled_keys.busiest(now);
    sampled.iter_mut().for_each(|hot| hot.requests *= SAMPLED_JOBS);
    let shown = counted.into_iter().chain(sampled).filter_map(|hot| {
        let mut tenant = Tenant::of_bucket(hot.bucket);
        let mut key = &hot.key[..];
        if hot.bucket == TABLES_BUCKET_ID {
            let (table, rest) = key.split_at(key.iter().position(|byte| *byte == b'/')?);
            tenant.table = Some(String::from_utf8_lossy(table).into());
            key = &rest[1..];
        }
        let bucket = catalog
            .label_of(&tenant)
            .filter(|bucket| allows(rights, Need::Read(bucket)).is_ok())?;
        let mut encoded = String::new();
        percent_encode_into(key, &mut encoded);
        Some(HotKey {
            bucket,
            key: encoded,
            requests: hot.requests,
        })
    });
    shown.collect()
}
