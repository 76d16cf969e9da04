//! Creating and changing buckets, `PUT /v1/buckets/{bucket}`: the body names the settings that differ from the current
//! ones or the defaults.

use std::collections::BTreeMap;
use std::fmt::Display;

use http::header::{HeaderName, IF_MATCH, IF_NONE_MATCH};
use serde_json::Value;
use torc_core::access::TABLE_PREFIX;
use torc_core::base::id::BucketId;
use torc_core::base::limits::{DATABASES_MAX, SCRIPT_SECONDS};
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Cluster, Command, Flaw, UPGRADE_MARKER, Upgrade};
use torc_core::model::bucket::{
    Api, Bucket, Conflict, Databases, Durability, Eviction, Mode, PipelineOrder, Quota, Size, Splitting, StorageClass,
    TABLES_BUCKET, TABLES_BUCKET_ID, TtlFor,
};
use torc_core::model::quorum::QuorumSize;

use crate::http::api::{
    BucketApi, BucketMode, BucketSettings, ConflictRule, DurabilityLevel, OrderScope, PlacementView, StorageKind,
    TtlScope,
};
use crate::http::encoding::names::is_of_table;
use crate::http::encoding::percent;
use crate::http::reply::problem::{Code, Problem};
use crate::http::request::{Request, object};

/// The default placement: replicas are spread over the racks and machines of the bucket's data centres.
const SPREAD: &str = "spread";
/// The highest `from`. Later buckets begin above it, and must stay exact as Lua and JavaScript numbers.
const FROM_MAX: u64 = 1 << 52;

impl PlacementView {
    pub(crate) fn of(wanted: Option<&Wanted>) -> Self {
        match wanted {
            Some(Wanted::ByDc(by_dc)) => Self::ByDc(by_dc.iter().map(|(dc, n)| (dc.to_string(), *n)).collect()),
            Some(Wanted::Copies(_)) | None => Self::Named(SPREAD.into()),
        }
    }
}

#[derive(Clone, PartialEq, Debug)]
pub struct BucketChange {
    pub name: String,
    must_exist: bool,
    must_be_new: bool,
    /// The revision above which a new etcd bucket must begin.
    from: Option<u64>,
    settings: BucketSettings,
}

impl BucketChange {
    pub(crate) fn parse(name: &str, from: Option<u64>, request: &Request<'_>) -> Result<Self, Problem> {
        let name = String::from_utf8_lossy(&percent::decode(name).unwrap_or_default()).into_owned();
        // The bucket that holds DynamoDB's tables can have its replication changed, but can't be created by this
        // request.
        let is_tables_bucket = name == TABLES_BUCKET && !request.headers.contains_key(IF_NONE_MATCH);
        if !Bucket::is_name(&name) && !is_tables_bucket && !is_of_table(&name) {
            return Err(Problem::bad_request(Flaw::Name.to_string()));
        }
        let settings = object::read::<BucketSettings>(&request.body, "the settings of a bucket");
        let is_quota = settings.as_ref().is_ok_and(BucketSettings::is_only_quota);
        if is_of_table(&name) && (!is_quota || table_in(&name).is_none() || request.headers.contains_key(IF_NONE_MATCH))
        {
            return Err(Problem::bad_request(format!(
                "DynamoDB's CreateTable and UpdateTable create and change tables and indexes, apart from a table's \
                 'bytes_max' and 'requests_max'; all have the copies of the bucket '{TABLES_BUCKET}', which `torc \
                 bucket set {TABLES_BUCKET} --n N` changes"
            )));
        }
        let settings = settings?;
        if settings.name.as_ref().is_some_and(|other| *other != name) {
            return Err(Problem::bad_request(
                "'name' differs from the path, and a bucket can't be renamed; leave it out",
            ));
        }
        if let Some(from) = from.filter(|from| *from > FROM_MAX) {
            return Err(Problem::bad_request(format!(
                "a bucket can't begin above revision {from}: 'from' can be 0 to {FROM_MAX}"
            )));
        }
        let has = |header: HeaderName| match request.headers.get(&header) {
            Some(value) if value != "*" => Err(Problem::bad_request(format!("the header {header} can only be * here"))),
            value => Ok(value.is_some()),
        };
        Ok(Self {
            name,
            must_exist: has(IF_MATCH)?,
            must_be_new: has(IF_NONE_MATCH)? || from.is_some(),
            from,
            settings,
        })
    }

    /// The command that creates or changes the bucket. It may have to place all partitions: keep this off the node's
    /// thread.
    ///
    /// # Errors
    /// What is wrong with the request. The cluster group validates the bucket itself.
    pub fn command(&self, cluster: &Cluster) -> Result<Command, Problem> {
        match table_in(&self.name) {
            Some(table) => self.to_limit(table, cluster),
            None => self.to_create_or_adjust(cluster),
        }
    }

    /// `Some` if the request makes the bucket read-only, or opens it. [`Self::command`] leaves that to its caller, who
    /// knows the date.
    #[must_use]
    pub fn read_only(&self) -> Option<bool> {
        self.settings.read_only
    }

    /// The command that changes a table's quota, which the tables' bucket keeps under the table's name.
    fn to_limit(&self, table: &str, cluster: &Cluster) -> Result<Command, Problem> {
        let found = cluster
            .bucket_named(TABLES_BUCKET)
            .zip(cluster.wanted_by(TABLES_BUCKET_ID));
        let (old, wanted) = found.ok_or_else(|| Problem::no_such_bucket(&self.name))?;
        let mut bucket = old.clone();
        let old = bucket.table_quotas.remove(table).unwrap_or_default();
        let quota = Quota {
            bytes_max: self.settings.bytes_max.unwrap_or(old.bytes_max),
            requests_max: self.settings.requests_max.unwrap_or(old.requests_max),
        };
        if quota != Quota::default() {
            bucket.table_quotas.insert(table.into(), quota);
        }
        Ok(cluster.to_adjust(bucket, wanted.clone()))
    }

    fn to_create_or_adjust(&self, cluster: &Cluster) -> Result<Command, Problem> {
        let name = &self.name;
        let settings = &self.settings;
        if self.from.is_some() && settings.api != Some(BucketApi::Etcd) {
            return Err(Problem::bad_request("'from' needs the 'api' etcd; leave it out"));
        }
        // An old `torc import --all` would set a hold this way. `torc cluster upgrade hold` sends no precondition.
        if self.must_be_new && *self.name == *UPGRADE_MARKER && cluster.upgrade(false) != Upgrade::Final {
            return Err(Problem::bad_request(format!(
                "the name '{name}' is reserved for the hold on the upgrade, which `torc cluster upgrade hold` sets; \
                 choose another name, or import with the torc of 0.6.0"
            )));
        }
        match cluster.bucket_named(name) {
            Some(_) if self.must_be_new => Err(Problem::new(
                Code::PreconditionFailed,
                format!("bucket '{name}' exists already; `torc bucket set` changes it"),
            )),
            Some(old) => {
                let wanted = cluster.wanted_by(old.id).cloned().unwrap_or(Wanted::Copies(old.n));
                Ok(cluster.to_adjust(self.settings.over(old, cluster)?, self.settings.wanted(wanted)?))
            }
            // The bucket is predefined, but not created until its first use, so its predefined settings are the
            // defaults.
            None if let Some(unused) = cluster.unused_named(name) => {
                let wanted = self.settings.wanted(cluster.wanted_by_unused())?;
                Ok(cluster.to_create(self.settings.new_bucket(&unused, cluster)?, wanted))
            }
            None if self.must_exist => Err(Problem::no_such_bucket(name)),
            None => {
                let defaults = match self.settings.mode {
                    _ if self.settings.api == Some(BucketApi::Etcd) => Bucket::etcd(BucketId(0), name),
                    Some(BucketMode::Consistent) => Bucket::consistent(BucketId(0), name),
                    Some(_) | None => Bucket::available(BucketId(0), name, Conflict::Siblings),
                };
                let mut bucket = self.settings.new_bucket(&defaults, cluster)?;
                bucket.set_base_revision(self.from.unwrap_or(0));
                let wanted = self.settings.wanted(Wanted::Copies(bucket.n))?;
                Ok(cluster.to_create(bucket, wanted))
            }
        }
    }
}

/// The table that a bucket's name stands for; `None` for an index.
fn table_in(name: &str) -> Option<&str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
    let table = name.strip_prefix(TABLE_PREFIX)?;
    ((1..=255).contains(&table.len()) && table.bytes().all(is_plain)).then_some(table)
}

impl BucketSettings {
    fn is_only_quota(&self) -> bool {
        let quota = Self {
            name: self.name.clone(),
            bytes_max: self.bytes_max,
            requests_max: self.requests_max,
            ..Self::default()
        };
        *self == quota && (self.bytes_max.is_some() || self.requests_max.is_some())
    }

    /// A bucket to create, with these settings in place of the defaults.
    fn new_bucket(&self, defaults: &Bucket, cluster: &Cluster) -> Result<Bucket, Problem> {
        let splitting = Splitting::AsSet;
        let mut bucket = self.over(
            &Bucket {
                splitting,
                ..defaults.clone()
            },
            cluster,
        )?;
        cluster.let_split(&mut bucket);
        if self.groups == Some(0) && bucket.splitting == Splitting::Auto {
            bucket.splitting = Splitting::Never;
        }
        // An import sends what GET has shown of a bucket, which has both counts and leaves out the `ttl_for` values.
        let is_as_shown = self.n.is_some() && self.n_wanted.is_some();
        if self.ttl_for.is_none() && !is_as_shown {
            cluster.let_ttl_cover_all(&mut bucket);
        }
        Ok(bucket)
    }

    /// The bucket `old` with these settings applied.
    fn over(&self, old: &Bucket, cluster: &Cluster) -> Result<Bucket, Problem> {
        let modes = [
            (BucketMode::Available, Mode::Available),
            (BucketMode::Consistent, Mode::Consistent),
        ];
        let apis = [(BucketApi::Keys, Api::Keys), (BucketApi::Etcd, Api::Etcd)];
        let conflicts = [
            (ConflictRule::Siblings, Conflict::Siblings),
            (ConflictRule::Lww, Conflict::Lww),
            (ConflictRule::Merge, Conflict::Merge),
        ];
        let durabilities = [
            (DurabilityLevel::Synced, Durability::Synced),
            (DurabilityLevel::Buffered, Durability::Buffered),
        ];
        let classes = [
            (StorageKind::Disk, StorageClass::Disk),
            (StorageKind::Memory, StorageClass::Memory),
        ];
        let orders = [
            (OrderScope::Connection, PipelineOrder::Connection),
            (OrderScope::Key, PipelineOrder::Key),
        ];
        let scopes = [(TtlScope::Values, TtlFor::Values), (TtlScope::All, TtlFor::All)];
        let storage = choice("storage", &self.storage, classes, old.storage)?;
        let durability = match storage {
            StorageClass::Disk => old.durability,
            StorageClass::Memory => Durability::Buffered,
        };
        let eviction = self
            .eviction
            .as_deref()
            .map_or(Some(old.size.eviction), Eviction::named);
        let eviction = eviction
            .ok_or_else(|| Problem::bad_request(format!("'eviction' can be {}", Eviction::NAMES.join(", "))))?;
        let (groups, splitting) = match self.groups {
            Some(0) if old.has_slots() => (old.groups, Splitting::Never),
            None | Some(0) => (old.groups, old.splitting),
            Some(groups) => (groups, Splitting::AsSet),
        };
        let bucket = Bucket {
            mode: choice("mode", &self.mode, modes, old.mode)?,
            api: choice("api", &self.api, apis, old.api)?,
            r: quorum("r", &self.r, old.r)?,
            w: quorum("w", &self.w, old.w)?,
            strict: self.strict.unwrap_or(old.strict),
            conflict: choice("conflict", &self.conflict, conflicts, old.conflict)?,
            durability: choice("durability", &self.durability, durabilities, durability)?,
            storage,
            ttl_seconds: self.ttl.map_or(old.ttl_seconds, |ttl| ttl.0),
            ttl_for: choice("ttl_for", &self.ttl_for, scopes, old.ttl_for)?,
            history_seconds: self.history.map_or(old.history_seconds, |history| history.0),
            script_seconds_max: (self.script_seconds_max.or(old.script_seconds_max))
                .filter(|seconds| seconds != SCRIPT_SECONDS.start()),
            value_bytes_max: self.value_bytes_max.unwrap_or(old.value_bytes_max),
            siblings_max: self.siblings_max.unwrap_or(old.siblings_max),
            size: Size {
                bytes_max: self.bytes_max.unwrap_or(old.size.bytes_max),
                eviction,
            },
            requests_max: self.requests_max.unwrap_or(old.requests_max),
            groups,
            splitting,
            pipeline_order: choice("pipeline_order", &self.pipeline_order, orders, old.pipeline_order)?,
            ..old.clone()
        };
        // A leader of 0.5.0 would drop the command without an answer.
        (cluster.check_release(&bucket)).map_err(|flaw| Problem::bad_request(flaw.to_string()))?;
        Ok(bucket)
    }

    /// The replication that these settings ask for, given the current one.
    ///
    /// # Errors
    /// 400 if `n` and `placement` disagree.
    pub fn wanted(&self, old: Wanted) -> Result<Wanted, Problem> {
        // `n_wanted` wins if both are given: `n` is then only the actual number of replicas, sent back as GET showed
        // it.
        let n = self.n_wanted.or(self.n);
        let spread = Wanted::Copies(n.unwrap_or(old.copies()));
        let wanted = match &self.placement {
            Some(PlacementView::ByDc(by_dc)) => {
                Wanted::ByDc(by_dc.iter().map(|(dc, n)| (dc.as_str().into(), *n)).collect())
            }
            Some(PlacementView::Named(name)) if name == SPREAD => spread,
            Some(PlacementView::Named(_)) => {
                return Err(Problem::bad_request(
                    "'placement' can be \"spread\", or an object of copies by data centre",
                ));
            }
            None if matches!(old, Wanted::ByDc(_)) => old,
            None => spread,
        };
        if n.is_some_and(|n| n != wanted.copies()) {
            return Err(Problem::bad_request(
                "'n' and the bucket's 'placement' say different numbers of copies; give only a new 'placement'",
            ));
        }
        Ok(wanted)
    }
}

/// Reads the body of `POST /v1/cluster/databases`.
pub(crate) fn parse_databases(request: &Request<'_>) -> Result<Databases, Problem> {
    let names: BTreeMap<String, String> = object::read(&request.body, "buckets by number, such as {\"0\":\"strong\"}")?;
    let database = |(number, name): (String, String)| match number.parse() {
        Ok(number @ ..DATABASES_MAX) => Ok((number, request.bucket(&name)?.name.clone())),
        _ => Err(Problem::bad_request(format!(
            "a database's number can be 0 to {}",
            DATABASES_MAX - 1
        ))),
    };
    names.into_iter().map(database).collect()
}

fn choice<W: PartialEq + Display, T: Copy, const N: usize>(
    field: &str,
    given: &Option<W>,
    choices: [(W, T); N],
    old: T,
) -> Result<T, Problem> {
    let Some(given) = given else { return Ok(old) };
    let found = choices.iter().find(|(name, _)| name == given).map(|(_, value)| *value);
    found.ok_or_else(|| {
        let names = choices.map(|(name, _)| name.to_string());
        let others = names[..N - 1].join(", ");
        let last = &names[N - 1];
        Problem::bad_request(format!("'{field}' can be {others} or {last}"))
    })
}

fn quorum(field: &str, given: &Option<Value>, old: QuorumSize) -> Result<QuorumSize, Problem> {
    let size = match given {
        None => Some(old),
        Some(Value::String(name)) => QuorumSize::parse(name),
        Some(number) => QuorumSize::parse(&number.to_string()),
    };
    let sizes = "1 to 9, one, quorum, all, local_one, local_quorum or each_quorum";
    size.ok_or_else(|| Problem::bad_request(format!("'{field}' can be {sizes}")))
}
