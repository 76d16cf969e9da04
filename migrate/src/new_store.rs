//! The store of this release, driven without a node: each call returns when the store has answered.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use anyhow::{Context, bail};
use torc_core::base::id::Token;
use torc_core::model::storage::{BootState, CleanMarker, DiskSpace, StoreHealth, StoreOp, StoreReply};
use torc_store::{Completions, Opened, Store, StoreOptions};

use crate::old::Identity;

/// The store's budget. Its caches stay nearly empty: records are written once and read once.
const MEMORY_BYTES_MAX: u64 = 128 << 20;

/// An open store.
pub struct NewStore {
    store: Store,
    news: Receiver<News>,
    last_token: u64,
}

enum News {
    Answer(Token, StoreReply),
    NoSpace,
}

struct Mailbox(Sender<News>);

impl Completions for Mailbox {
    fn stored(&self, batch: &mut Vec<(Token, StoreReply)>) {
        for (token, reply) in batch.drain(..) {
            // Nobody listens after an error.
            let _ = self.0.send(News::Answer(token, reply));
        }
    }

    fn health(&self, health: StoreHealth) {
        if health.space == DiskSpace::Gone {
            let _ = self.0.send(News::NoSpace);
        }
    }
}

impl NewStore {
    /// Opens the store in `dir`, or makes it. Gives what a node would be told at its start.
    pub fn open(dir: &Path, identity: &Identity) -> anyhow::Result<(Self, BootState)> {
        let options = StoreOptions {
            dir: dir.to_owned(),
            cluster: identity.cluster.clone(),
            node: identity.node.clone(),
            memory_bytes_max: MEMORY_BYTES_MAX,
            sync_interval: Duration::from_secs(1),
            ..StoreOptions::default()
        };
        let (mailbox, news) = channel();
        let Opened { store, boot } = Store::open(options, Arc::new(Mailbox(mailbox)))?;
        let last_token = 0;
        Ok((
            Self {
                store,
                news,
                last_token,
            },
            boot,
        ))
    }

    /// Performs operations that share a sync. Gives their answers, in any order.
    pub fn perform(&mut self, ops: Vec<StoreOp>) -> anyhow::Result<Vec<StoreReply>> {
        let count = ops.len();
        let mut replies = Vec::new();
        let asked = self.last_token + 1..=self.last_token + count as u64;
        for op in ops {
            self.last_token += 1;
            replies.extend(self.store.gather(Token(self.last_token), op));
        }
        self.store.write_out();
        while replies.len() < count {
            let News::Answer(token, reply) = self.news.recv().context("the new store has ended")? else {
                bail!(
                    "the disk is full, or takes no writes: free as much space as the old data take, and run this again"
                );
            };
            // Only reads of single records have others waiting.
            let _ = self.store.answered(token, &reply);
            // The store's own news come this way too, under other tokens.
            replies.extend(asked.contains(&token.0).then_some(reply));
        }
        for reply in &replies {
            if let StoreReply::Failed(error) = reply {
                bail!("the new store has failed ({error}): see to the disk, and run this again");
            }
        }
        Ok(replies)
    }

    /// Closes it. With a marker the node finds that it was stopped cleanly.
    pub fn close(mut self, marker: Option<CleanMarker>) -> anyhow::Result<()> {
        self.store.stop(marker, &[]).context("the new store has failed")
    }
}

#[cfg(test)]
mod tests {
    use torc_core::base::id::BucketId;
    use torc_core::model::bucket::StorageClass;
    use torc_core::model::key::RecordKey;
    use torc_core::model::storage::{Direction, Range};

    use super::*;

    /// A store that has written a table says so among its answers. Taken for one, that ends every large conversion.
    #[test]
    fn news_of_the_store_are_no_answers() {
        let dir = tempfile::tempdir().expect("a folder");
        let identity = Identity {
            cluster: "torc".into(),
            node: "n1".into(),
            ring_hash: 0,
            ring: String::new(),
        };
        let open = || NewStore::open(dir.path(), &identity).expect("a store").0;
        open().close(None).expect("closed");
        // Each start writes the log to a table. Its news are put back, before all answers.
        let mut store = open();
        let (relay, news) = channel();
        let real = std::mem::replace(&mut store.news, news);
        let flushed = real.recv_timeout(Duration::from_secs(120)).expect("news");
        relay.send(flushed).expect("heard");
        std::thread::spawn(move || real.iter().try_for_each(|news| relay.send(news).ok()));

        let bucket = BucketId(1);
        let end = None;
        let start = RecordKey::range_start(bucket, 0);
        let scan = StoreOp::Scan {
            range: Range { bucket, start, end },
            direction: Direction::Forwards,
            class: StorageClass::Disk,
            records_max: 1,
            bytes_max: 1,
            is_background: false,
        };
        let replies = store.perform(vec![scan]).expect("answered");
        assert!(matches!(replies[..], [StoreReply::Page(_)]), "{replies:?}");
    }
}
