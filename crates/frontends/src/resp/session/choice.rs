//! A connection's choice of bucket: by database number (SELECT) or by name (TORC.USE).

use std::sync::Arc;

use torc_core::base::limits::DATABASES_MAX;
use torc_core::model::bucket::{Api, Bucket, Catalog, TABLES_BUCKET};

use crate::resp::access;
use crate::resp::wire::args::Args;
use crate::resp::wire::refused::Refused;

/// How a connection has chosen its bucket.
#[derive(Debug)]
pub(crate) enum BucketChoice {
    /// By SELECT. If an operator gives the number to another bucket, the connection follows.
    Database(u64),
    /// By TORC.USE.
    Named(String),
}

impl BucketChoice {
    const OUT_OF_RANGE: &str = "ERR DB index is out of range";

    /// The choice of `SELECT index`.
    ///
    /// # Errors
    /// Redis's error text.
    pub(crate) fn database(args: Args<'_>) -> Result<Self, Refused> {
        let number = u64::try_from(args.integer(1)?);
        number.map(Self::Database).map_err(|_| Refused::of(Self::OUT_OF_RANGE))
    }

    fn no_database(number: u64) -> Refused {
        if number >= u64::from(DATABASES_MAX) {
            return Refused::of(Self::OUT_OF_RANGE);
        }
        Refused::of(format!(
            "{}; upgrade all nodes, or give database {number} a bucket with `torc cluster set-database {number} \
             BUCKET`",
            Self::OUT_OF_RANGE
        ))
    }

    /// The choice of `TORC.USE bucket`.
    pub(crate) fn named(args: Args<'_>) -> Self {
        Self::Named(access::bucket_named_in(args))
    }

    /// The name of the chosen bucket in this catalog. The bucket need not exist. `None` for a database number out of
    /// range.
    pub(crate) fn name<'a>(&'a self, catalog: &'a Catalog) -> Option<&'a str> {
        match self {
            Self::Database(number) => catalog.database(*number).map(|name| &**name),
            Self::Named(name) => Some(name),
        }
    }

    /// # Errors
    /// The database number is out of range, or the named bucket does not exist or holds DynamoDB's tables.
    pub(crate) fn check(&self, catalog: &Catalog) -> Result<(), Refused> {
        // A database whose bucket was dropped can be chosen. After a refusal, some clients go on in database 0.
        if !matches!(self, Self::Database(number) if catalog.database(*number).is_some()) {
            self.bucket(catalog)?;
        }
        Ok(())
    }

    /// The chosen bucket in this catalog.
    ///
    /// # Errors
    /// There is no such bucket, or it is of another API.
    pub(crate) fn bucket<'a>(&self, catalog: &'a Catalog) -> Result<&'a Arc<Bucket>, Refused> {
        let name: &str = match self {
            Self::Database(number) => catalog.database(*number).ok_or_else(|| Self::no_database(*number))?,
            Self::Named(name) if name == TABLES_BUCKET => {
                return Err(Refused::of(format!(
                    "WRONGMODE bucket '{TABLES_BUCKET}' holds DynamoDB's tables; use the DynamoDB port, \
                     or another bucket"
                )));
            }
            Self::Named(name) => name,
        };
        match catalog.named(name) {
            Some(bucket) if bucket.api == Api::Etcd => Err(Refused::of(format!(
                "WRONGMODE bucket '{name}' serves only etcd's API; use its port of `etcd.ports`, or another bucket"
            ))),
            Some(bucket) => Ok(bucket),
            None => Err(Refused::no_bucket(name)),
        }
    }
}
