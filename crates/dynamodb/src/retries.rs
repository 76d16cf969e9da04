//! Stored replies, so that a write which is sent again applies once.

use crate::pool::Pool;

pub(crate) async fn sweep(_pool: &Pool) -> bool {
    false
}
