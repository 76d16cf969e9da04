//! Group commit: the writes of clients within a burst share one commit of the store. The open commit goes to the store
//! before any later request that could notice the delay, so the store sees all writes in their order.

use crate::base::id::Token;
use crate::model::bucket::{Durability, StorageClass};
use crate::model::storage::{Meta, StoreOp, Write};
use crate::site::Site;

/// A commit is closed at so many records, while they are still in the processor's cache. The commits of a burst share
/// a sync all the same.
pub(super) const COMMIT_WRITES_MAX: usize = 64;
/// A commit is also closed at so many bytes, so that the disk begins with long values at once.
const COMMIT_BYTES_MAX: usize = 256 << 10;

/// What all writes of a commit have in common. Otherwise one that needs no sync would wait for another's.
pub(crate) type CommitKind = (Durability, StorageClass);

#[derive(Debug)]
pub(super) struct OpenCommit {
    token: Token,
    kind: CommitKind,
    writes: Vec<Write>,
    bytes: usize,
}

impl Site {
    /// True if writes of this kind would join a commit that is open already.
    #[must_use]
    pub(crate) fn has_open_commit(&self, kind: CommitKind) -> bool {
        self.open_commit.as_ref().is_some_and(|open| open.kind == kind)
    }

    /// Adds writes of so many bytes to the open commit, or to a new one. The store answers it under the token.
    pub(crate) fn share_commit(
        &mut self,
        kind: CommitKind,
        writes: impl Iterator<Item = Write>,
        bytes: usize,
    ) -> Token {
        if !self.has_open_commit(kind) {
            self.close_commit();
            self.open_commit = Some(OpenCommit {
                token: self.new_token(),
                kind,
                writes: Vec::new(),
                bytes: 0,
            });
        }
        let open = self.open_commit.as_mut().expect("one was just opened");
        open.writes.extend(writes);
        open.bytes += bytes;
        let token = open.token;
        if open.writes.len() >= self.commit_writes_max || open.bytes >= COMMIT_BYTES_MAX {
            self.close_commit();
        }
        token
    }

    /// Closes the open commit if the store must get it before `op`.
    pub(super) fn close_commit_before(&mut self, op: &StoreOp) {
        // The replica holds the records of a commit, so it loads none of them. A clock's mark may precede any write.
        if !matches!(
            op,
            StoreOp::Get { .. } | StoreOp::GetOutline(_) | StoreOp::PutMeta(Meta::ClockMark(_))
        ) {
            self.close_commit();
        }
    }

    pub(super) fn close_commit(&mut self) {
        if let Some(open) = self.open_commit.take() {
            let commit = StoreOp::Commit {
                writes: open.writes,
                durability: open.kind.0,
                is_cold: false,
            };
            self.hand_to_store(open.token, commit);
        }
    }
}
