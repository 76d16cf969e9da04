//! Tells all Raft groups that the link to a node *lags*: its messages wait behind a large one. What a group has sent to
//! that node, or awaits from it, is then late but not lost. Sending it again would only lengthen the lag.

use crate::base::id::NodeId;
use crate::consistent::group::BucketGroup;
use crate::consistent::group::member::GroupMember;
use crate::consistent::multi_raft::Groups;
use crate::raft::Lag;
use crate::site::Site;

impl Groups {
    /// To be called again and again while the link to a node lags.
    pub(crate) fn on_lag(&mut self, node: NodeId, lag: Lag, site: &mut Site) {
        let is_awake = |member: &GroupMember| !member.raft_log.raft.is_quiescent();
        let has_timers = |group: &BucketGroup| group.calls.len() > 0 || group.member.as_ref().is_some_and(is_awake);
        let groups = self.groups.values().filter(|group| has_timers(group));
        for id in Vec::from_iter(groups.map(|group| group.id)) {
            self.with(id, site, |group, site| {
                let now = site.now.time;
                group.calls.on_lag(node, now);
                if let Some(member) = &mut group.member {
                    member.raft_log.raft.on_lag(now, node, lag);
                    member.transfer.on_lag(node, lag, now);
                }
            });
        }
    }
}
