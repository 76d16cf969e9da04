//! What the Redis connections of a node share, on all its threads.

use std::sync::{Arc, Mutex};

use crate::findings::Published;
use crate::requests::RequestCounts;
use crate::resp::host::redirects::Redirects;
use crate::resp::mailbox::Mailboxes;
use crate::resp::mutex::lock;
use crate::resp::pubsub::channels::Channels;
use crate::resp::session::scripts::LoadedScripts;
use crate::resp::statistics::Statistics;
use crate::resp::tracking::Tracker;

#[derive(Debug)]
pub struct Shared {
    pub channels: Arc<Channels>,
    pub mailboxes: Mailboxes,
    pub redirects: Redirects,
    pub statistics: Statistics,
    /// The node's request counts, which the other protocols add to as well.
    pub requests: RequestCounts,
    pub tracker: Arc<Tracker>,
    pub(crate) scripts: Mutex<LoadedScripts>,
    findings: Mutex<Arc<Published>>,
}

impl Shared {
    #[must_use]
    pub fn new(channels: Arc<Channels>) -> Self {
        Self {
            channels,
            mailboxes: Mailboxes::default(),
            redirects: Redirects::default(),
            statistics: Statistics::default(),
            requests: RequestCounts::default(),
            tracker: Arc::default(),
            scripts: Mutex::default(),
            findings: Mutex::default(),
        }
    }

    /// The node's latest findings, which the other protocols read as well.
    #[must_use]
    pub fn findings(&self) -> Arc<Published> {
        Arc::clone(&lock(&self.findings))
    }

    pub fn set_findings(&self, findings: Published) {
        *lock(&self.findings) = Arc::new(findings);
    }
}
