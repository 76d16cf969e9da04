//! The buckets of Redis databases 2 to 15: `db.2` to `db.15`. Until its first use such a bucket is *unused*: the
//! cluster stores nothing of it, and lists, plans and moves don't see it. Yet it has its id and settings, so a client's
//! command can name it, and wait while the bucket is created.
//!
//! Database n reserves the id `RESERVED_IDS` + n. Creating its bucket maps the database to that name for good, and a
//! mapped database has no unused bucket. So the id is not reused after a drop. The bucket of DynamoDB's tables
//! (`tables_bucket.rs`) begins unused too.

use crate::base::features;
use crate::base::id::BucketId;
use crate::base::limits::VALUE_BYTES_MAX_MAX;
use crate::base::mutants::{Mutant, active};
use crate::cluster::ring::Wanted;
use crate::cluster::{Cluster, Command, PlacementId};
use crate::model::bucket::{
    Bucket, DATABASES_WITH_OWN_BUCKET, RESERVED_IDS, Standing, TABLES_BUCKET, TABLES_BUCKET_ID,
};

impl Cluster {
    /// The buckets that their first use will create.
    pub(crate) fn unused_buckets(&self) -> impl Iterator<Item = Bucket> {
        let of_databases = DATABASES_WITH_OWN_BUCKET.filter_map(|number| self.unused_bucket(number));
        of_databases.chain(self.unused_tables_bucket())
    }

    /// The unused bucket with this name.
    #[must_use]
    pub fn unused_named(&self, name: &str) -> Option<Bucket> {
        match name {
            TABLES_BUCKET => self.unused_tables_bucket(),
            _ => self.unused_bucket(Bucket::database_in(name)?),
        }
    }

    /// The placement that unused buckets will share: that of database 1, else that of any bucket.
    #[must_use]
    pub(crate) fn placement_of_unused(&self) -> Option<PlacementId> {
        let name = self.databases.get(&1).map_or("strong", |name| name);
        let model = self.buckets().find(|(bucket, _)| {
            *bucket.name == *name && matches!(bucket.standing, Standing::Original | Standing::Published)
        });
        model.or(self.buckets().next()).map(|(_, placement)| *placement)
    }

    /// The replication that unused buckets will have.
    #[must_use]
    pub fn wanted_by_unused(&self) -> Wanted {
        let placement = self.placement_of_unused().and_then(|id| self.placements.get(&id));
        placement.map_or(Wanted::Copies(3), |placement| placement.wanted.clone())
    }

    /// The command that creates an unused bucket; `None` for any other id.
    #[must_use]
    pub fn to_create_unused(&self, id: BucketId) -> Option<Command> {
        let bucket = match id {
            TABLES_BUCKET_ID => self.unused_tables_bucket(),
            _ => self.unused_bucket(id.0.checked_sub(RESERVED_IDS)?.try_into().ok()?),
        };
        Some(self.to_create(bucket?, self.wanted_by_unused()))
    }

    fn unused_bucket(&self, number: u8) -> Option<Bucket> {
        let is_mapped = self.databases.contains_key(&number) && !active(Mutant::DatabaseIdReused);
        if is_mapped || !self.has_feature(features::DATABASES) || !DATABASES_WITH_OWN_BUCKET.contains(&number) {
            return None;
        }
        let name = Bucket::name_of_database(number);
        if self.bucket_named(&name).is_some() {
            return None;
        }
        let mut bucket = Bucket {
            n: self.wanted_by_unused().copies(),
            value_bytes_max: VALUE_BYTES_MAX_MAX,
            ..Bucket::consistent(BucketId(RESERVED_IDS + u32::from(number)), &name)
        };
        self.let_split(&mut bucket);
        Some(bucket)
    }

    /// The reserved id for a new bucket of this name, if it is an unused bucket. Also maps the bucket's Redis database
    /// to it, so that the id is given only once.
    pub(super) fn take_reserved_id(&mut self, name: &str) -> Option<BucketId> {
        if name == TABLES_BUCKET {
            return Some(TABLES_BUCKET_ID);
        }
        let number = Bucket::database_in(name)?;
        let bucket = self.unused_bucket(number)?;
        self.databases.insert(number, bucket.name);
        Some(bucket.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::limits::BUCKETS_MAX;
    use crate::cluster::{Answer, Flaw, Member, Refusal};
    use crate::model::bucket::Conflict;

    fn founded(features: u64, buckets: Vec<Bucket>) -> Cluster {
        let member = Member {
            features,
            ..Member::named("n1")
        };
        Cluster::found(1, 4, vec![member], buckets)
    }

    fn create(cluster: &mut Cluster, name: &str) -> Result<Answer, Refusal> {
        let command = cluster.to_create(Bucket::consistent(BucketId(0), name), Wanted::Copies(3));
        cluster.apply(cluster.epoch() + 1, command)
    }

    #[test]
    fn an_unused_bucket_is_found_and_not_listed_and_keeps_its_id_when_it_is_created() {
        let mut cluster = founded(features::ALL, Bucket::initial());
        let catalog = cluster.catalog();
        let unused = catalog
            .named(catalog.database(15).expect("it has a name"))
            .expect("it is found");
        assert_eq!((&*unused.name, unused.value_bytes_max), ("db.15", 8 << 20));
        assert_eq!(catalog.iter().count(), 3);
        let command = cluster.to_create_unused(unused.id).expect("it is unused");
        assert_eq!(cluster.apply(2, command.clone()), Ok(Answer::Bucket(unused.id)));
        assert_eq!(cluster.apply(3, command), Err(Refusal::Stale));
        assert_eq!(cluster.catalog().iter().last(), Some(unused));
        assert_eq!(cluster.placements().count(), 1);
    }

    #[test]
    fn a_dropped_one_stays_dropped_and_is_made_again_under_another_id() {
        let mut cluster = founded(features::ALL, Bucket::initial());
        let reserved = cluster.unused_named("db.2").expect("it is unused").id;
        assert_eq!(create(&mut cluster, "db.2"), Ok(Answer::Bucket(reserved)));
        cluster.apply(3, Command::Drop(reserved)).expect("it is there");
        assert_eq!(cluster.catalog().named("db.2"), None);
        assert_eq!(create(&mut cluster, "db.2"), Ok(Answer::Bucket(BucketId(4))));
    }

    #[test]
    fn a_mapping_stays_and_may_name_an_unused_bucket() {
        let mut cluster = founded(features::ALL, Bucket::initial());
        let expected = 1;
        let databases = [(0, "db.7".into()), (2, "default".into())].into();
        cluster
            .apply(2, Command::SetDatabases { expected, databases })
            .expect("both can be");
        let catalog = cluster.catalog();
        let names = [0, 1, 2, 3, 7].map(|number| catalog.database(number).map(|name| &**name));
        assert_eq!(names, ["db.7", "strong", "default", "db.3", "db.7"].map(Some));
        assert!(catalog.iter().any(|bucket| &*bucket.name == "db.7"));
    }

    #[test]
    fn they_do_not_count_against_the_limit() {
        let bucket = |id: u32| Bucket::available(BucketId(id), &format!("b{id}"), Conflict::Lww);
        let mut cluster = founded(features::ALL, (1..BUCKETS_MAX as u32).map(bucket).collect());
        assert!(create(&mut cluster, "db.2").is_ok() && create(&mut cluster, "last").is_ok());
        assert!(create(&mut cluster, "db.3").is_ok());
        assert_eq!(create(&mut cluster, "more"), Err(Flaw::TooMany.into()));
    }

    /// A replay of an old log must refuse what was refused then.
    #[test]
    fn there_are_none_until_all_members_have_the_feature() {
        let mut cluster = founded(0, Bucket::initial());
        assert_eq!(cluster.catalog().database(2), None);
        assert_eq!(create(&mut cluster, "db.2"), Err(Flaw::NotUpgraded.into()));
    }
}
