//! Lagging links: a link *lags* while bytes arrive from a peer but its messages wait behind a large one. This tells
//! every timer that waits for the peer that its messages are on their way.

use super::Node;
use crate::base::id::NodeId;
use crate::protocol::consistent::ConsistentMessage;
use crate::protocol::message::Message;
use crate::raft::Lag;

impl Node {
    /// Bytes have come from a peer. If its link lags, the peer is told so, because it is waiting for answers to
    /// messages that have not arrived yet.
    pub(super) fn on_arriving(&mut self, from: NodeId) {
        let now = self.site.now.time;
        let progress = self.site.peers.progress_of(from);
        let Some(excuses_since) = progress.and_then(|progress| progress.lag_excuses_since(now)) else {
            return;
        };
        self.gossip.on_direct(from, now);
        self.site.peers.record_lag(from, now);
        self.on_lag(from, Lag::Inbound { excuses_since });
        self.site.send(&[from], Message::Consistent(ConsistentMessage::Lagging));
    }

    pub(super) fn on_lag(&mut self, node: NodeId, lag: Lag) {
        self.group.on_lag(node, lag, &mut self.site);
        self.consistent.on_lag(node, lag, &mut self.site);
    }
}
