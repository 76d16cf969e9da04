//! Reading a bucket's settings from the cluster.

use torc_frontends::http::api::BucketView;

use super::Session;
use crate::client::paths::bucket_path;
use crate::failure::Failure;

pub fn read(name: &str, session: &mut Session) -> Result<BucketView, Failure> {
    session.read(&bucket_path(name))
}
