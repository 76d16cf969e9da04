//! The consistent bucket that holds all of DynamoDB's tables. Like the bucket of a Redis database it does not exist (is
//! *unused*) until its first request creates it. It is never dropped, so its id is the same in every cluster, and of
//! its settings only replication, groups and quotas can change. It begins as one Raft group (*whole*) and can
//! later get several (*split*), because its record keys always contain the slot by which a split bucket divides them.

use crate::base::features;
use crate::base::limits::TABLE_QUOTAS_MAX;
use crate::cluster::{Cluster, Flaw};
use crate::model::bucket::{Bucket, TABLES_BUCKET, TABLES_BUCKET_ID};

fn tables_bucket(n: u8) -> Bucket {
    Bucket {
        n,
        ..Bucket::consistent(TABLES_BUCKET_ID, TABLES_BUCKET)
    }
}

/// Checks the settings of a bucket with the name of the tables' bucket.
pub(super) fn check(bucket: &Bucket) -> Result<(), Flaw> {
    let allowed = Bucket {
        id: bucket.id,
        groups: bucket.groups,
        splitting: bucket.splitting,
        requests_max: bucket.requests_max,
        fence: bucket.fence,
        table_quotas: bucket.table_quotas.clone(),
        ..tables_bucket(bucket.n)
    };
    if bucket.table_quotas.len() > TABLE_QUOTAS_MAX {
        return Err(Flaw::TooManyTableQuotas);
    }
    if *bucket == allowed { Ok(()) } else { Err(Flaw::Pool) }
}

impl Cluster {
    /// The tables' bucket, if its next use will create it.
    pub(super) fn unused_tables_bucket(&self) -> Option<Bucket> {
        let is_unused = self.has_feature(features::TABLES) && !self.buckets.contains_key(&TABLES_BUCKET_ID);
        is_unused.then(|| tables_bucket(self.wanted_by_unused().copies()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::BucketId;
    use crate::base::limits::BUCKETS_MAX;
    use crate::cluster::ring::Wanted;
    use crate::cluster::{Answer, Command, Member, Refusal};

    fn founded(features: u64, buckets: Vec<Bucket>) -> Cluster {
        let member = Member {
            features,
            ..Member::named("n1")
        };
        Cluster::found(1, 4, vec![member], buckets)
    }

    fn apply(cluster: &mut Cluster, make: impl FnOnce(&Cluster) -> Command) -> Result<Answer, Refusal> {
        cluster.apply(cluster.epoch() + 1, make(cluster))
    }

    fn first_use(cluster: &Cluster) -> Command {
        cluster.to_create_unused(TABLES_BUCKET_ID).expect("it is unused")
    }

    #[test]
    fn the_tables_bucket_is_found_before_its_first_use_and_listed_after_it_whatever_the_count_of_buckets() {
        let bucket = |id: u32| Bucket::consistent(BucketId(id), &format!("b{id}"));
        let mut cluster = founded(features::ALL, (1..=BUCKETS_MAX as u32).map(bucket).collect());
        let before = cluster.catalog();
        assert_eq!(before.iter().count(), BUCKETS_MAX);
        assert_eq!(apply(&mut cluster, first_use), Ok(Answer::Bucket(TABLES_BUCKET_ID)));
        assert_eq!(cluster.catalog().iter().last(), before.tables_bucket());
        assert_eq!(cluster.to_create_unused(TABLES_BUCKET_ID), None);
    }

    #[test]
    fn only_its_replication_changes_and_it_is_neither_dropped_nor_a_database() {
        let mut cluster = founded(features::ALL, Bucket::initial());
        let refused = Err(Flaw::Pool.into());
        let expiring = Bucket {
            ttl_seconds: Some(5),
            ..tables_bucket(3)
        };
        let mapping = |cluster: &Cluster| Command::SetDatabases {
            expected: cluster.epoch(),
            databases: [(1, TABLES_BUCKET.into())].into(),
        };
        assert_eq!(
            apply(&mut cluster, |it| it.to_create(expiring.clone(), Wanted::Copies(3))),
            refused
        );
        assert_eq!(apply(&mut cluster, mapping), refused);
        apply(&mut cluster, first_use).expect("it is created");
        assert_eq!(
            apply(&mut cluster, |it| it.to_adjust(expiring, Wanted::Copies(3))),
            refused
        );
        assert_eq!(apply(&mut cluster, mapping), refused);
        assert_eq!(apply(&mut cluster, |_| Command::Drop(TABLES_BUCKET_ID)), refused);
        assert_eq!(
            apply(&mut cluster, |it| it.to_adjust(tables_bucket(3), Wanted::Copies(1))),
            Ok(Answer::Done)
        );
    }

    /// A replay of an old log must refuse what was refused then.
    #[test]
    fn there_is_none_until_all_members_have_the_feature() {
        let mut cluster = founded(features::ALL & !features::TABLES, Bucket::initial());
        assert_eq!(cluster.catalog().tables_bucket(), None);
        let created = apply(&mut cluster, |it| it.to_create(tables_bucket(3), Wanted::Copies(3)));
        assert_eq!(created, Err(Flaw::NotUpgraded.into()));
    }
}
