//! How DynamoDB tables are stored in the one bucket that holds them all: the names of records, schemas and counts, and
//! a job's access to them.

pub(crate) mod bucket;
pub(crate) mod counts;
pub(crate) mod key_check;
pub(crate) mod names;
pub(crate) mod schema;
pub(crate) mod sweeping;
pub(crate) mod work;
