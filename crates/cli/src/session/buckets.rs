//! Reading a bucket's settings from the cluster.

use torc_core::cluster::{UPGRADE_MARKER, has_upgrade_marker_form};
use torc_frontends::http::api::BucketView;

use super::Session;
use crate::client::paths::bucket_path;
use crate::failure::Failure;

pub(crate) fn read(name: &str, session: &mut Session) -> Result<BucketView, Failure> {
    session.read(&bucket_path(name))
}

/// Fails for the bucket that records the hold on an upgrade: its keys would be dropped with it.
pub(crate) fn refuse_upgrade_marker(name: &str, session: &mut Session) -> Result<(), Failure> {
    if name == UPGRADE_MARKER && has_upgrade_marker_form(name, read(name, session)?.value_bytes_max.into()) {
        let why = format!("the bucket '{name}' is reserved for the hold on the upgrade; name another bucket");
        return Err(Failure::local("bad_request", why));
    }
    Ok(())
}
