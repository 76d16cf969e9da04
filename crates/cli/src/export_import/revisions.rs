//! Keeps revisions, and so fencing tokens, rising from an exported consistent bucket to the one that imports it.
//!
//! Each record has its key's revision. If the bucket's own is far above that of the first record, as after a restore,
//! a line of its own tells it (`proof.rs`). An import raises its bucket's revision well above all that it has read.

use bytes::Bytes;
use http::Method;

use crate::client::percent;
use crate::failure::{Failure, Intent};
use crate::session::Session;
use crate::terminal::note;

/// An export's first line tells the bucket's revision to within this.
pub(crate) const UNTOLD_MAX: u64 = 1 << 30;
/// An import continues at least this far above the export, since the exported bucket may have gone on. It is small
/// enough for the revision clock, which cannot see it, to stay ahead.
const MARGIN: u64 = 1 << 29;

/// Raises the revision of one bucket.
#[derive(Default)]
pub(crate) struct Raiser {
    /// The bucket's revision is high enough for lines that tell up to this one.
    covered: Option<u64>,
}

impl Raiser {
    /// Call this with the highest revision that the lines have told, before they are sent.
    pub(crate) fn cover(&mut self, told: u64, bucket: &str, session: &mut Session) -> Result<(), Failure> {
        if self.covered >= Some(told) {
            return Ok(());
        }
        // Rounding up spares a call for each of the slightly higher revisions that follow.
        let covered = told | (MARGIN - 1);
        self.covered = Some(covered);
        let from = covered.saturating_add(1 + UNTOLD_MAX + MARGIN);
        let target = format!("/v1/revision/{}?from={from}", percent::encode(bucket.as_bytes()));
        let raise =
            |session: &mut Session| session.call(Intent::Write, Method::PUT, &target, &[], Bytes::new(), &[204]);
        match session.with_retries(raise) {
            Ok(_) => Ok(()),
            Err(why) if why.error["error"] == "not_found" || why.error["error"] == "wrong_mode" => {
                self.covered = Some(u64::MAX);
                note(&format!(
                    "warning: the revisions and fencing tokens of bucket '{bucket}' may be lower than the exported \
                     ones; to raise them, import again once the upgrade to 0.6.0 is final"
                ));
                Ok(())
            }
            Err(why) => Err(why.reworded(|why| format!("the revision of bucket '{bucket}' can't be raised: {why}"))),
        }
    }
}
