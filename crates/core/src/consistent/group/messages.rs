//! The messages of one group: sends its calls and answers, and dispatches what other nodes send.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::features;
use crate::base::id::NodeId;
use crate::base::limits::RAFT_APPEND_BYTES_MAX;
use crate::consistent::calls::Leader;
use crate::consistent::group::BucketGroup;
use crate::consistent::group::member::GroupMember;
use crate::consistent::group_messages::send_about_group;
use crate::consistent::pubsub::publish_from_job;
use crate::consistent::reads::read_index::{as_follower_of, is_confirmed_by};
use crate::consistent::snapshot_transfer::Page;
use crate::protocol::consistent::{CallRequest, Follower, GroupMessage, Publication};
use crate::site::Site;

impl BucketGroup {
    pub(super) fn send_calls(&mut self, leader: Leader, site: &mut Site) {
        let follower = match &self.member {
            Some(member) if site.has_feature(features::RELEASE_0_6) => as_follower_of(leader.node, &member.raft_log),
            _ => None,
        };
        let send = |requests, site: &mut Site| {
            let message = match follower {
                Some(follower) => GroupMessage::FollowerCalls(requests, follower),
                None => GroupMessage::Calls(requests),
            };
            send_about_group(&[leader.node], self.id, message, site);
        };
        let mut requests = Vec::new();
        let mut bytes = 0;
        self.calls.take_unsent(leader, site.now.time, |request| {
            bytes += request.job.as_bytes().len() as u64;
            requests.push(request);
            if bytes >= RAFT_APPEND_BYTES_MAX {
                send(std::mem::take(&mut requests), site);
                bytes = 0;
            }
        });
        if !requests.is_empty() {
            send(requests, site);
        }
    }

    /// Queues another node's calls. If this node does not serve, its status corrects the caller's belief.
    fn on_calls(&mut self, from: NodeId, requests: Vec<CallRequest>, follower: Option<Follower>, site: &mut Site) {
        let Some(GroupMember {
            service: Some(service),
            raft_log,
            ..
        }) = &mut self.member
        else {
            return self.send_status(from, false, site);
        };
        let is_confirmed = follower.is_some_and(|it| it.member_id.node == from && is_confirmed_by(&it, raft_log));
        for request in requests {
            service.take(from, request, is_confirmed, &raft_log.share, site);
        }
    }

    fn send_status(&mut self, to: NodeId, is_needed: bool, site: &mut Site) {
        let status = self.status(to, is_needed, site);
        send_about_group(&[to], self.id, GroupMessage::Status(status), site);
    }

    pub(super) fn send_answers(&mut self, site: &mut Site) {
        let Some(GroupMember {
            service: Some(service),
            raft_log,
            ..
        }) = &mut self.member
        else {
            return;
        };
        while let Some(round) = service.take_round(raft_log) {
            self.jobs.extend(round.jobs);
            for (channel, message) in round.published {
                publish_from_job(Publication::of_job(raft_log.bucket(), channel, message), site);
            }
            let mut by_node: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
            for (node, call, answer) in round.answers {
                by_node.entry(node).or_default().push((call, answer));
            }
            let own = by_node.remove(&site.id).unwrap_or_default();
            for (node, answers) in by_node {
                send_about_group(&[node], self.id, GroupMessage::Answers(answers), site);
            }
            for (call, answer) in own {
                self.calls.on_answer(call, answer, self.majority, site);
            }
        }
    }

    pub(crate) fn on_group_message(&mut self, from: NodeId, message: GroupMessage, site: &mut Site) {
        match (message, &mut self.member) {
            (GroupMessage::Calls(requests), _) => self.on_calls(from, requests, None, site),
            (GroupMessage::FollowerCalls(requests, follower), _) => self.on_calls(from, requests, Some(follower), site),
            (
                GroupMessage::Cancel(call),
                Some(GroupMember {
                    service: Some(service), ..
                }),
            ) => service.cancel(call),
            (GroupMessage::Answers(answers), _) => {
                for (call, answer) in answers {
                    self.calls.on_answer(call, answer, self.majority, site);
                }
            }
            (GroupMessage::StatusRequest { is_needed }, _) => self.send_status(from, is_needed, site),
            (GroupMessage::Status(status), _) if status.member_id.is_none_or(|member_id| member_id.node == from) => {
                self.on_status(from, status, site)
            }
            (GroupMessage::Raft(header, message), Some(member)) => member.on_raft(from, header, message, site),
            (GroupMessage::Quiesce(era, last), _) => self.on_quiesce(from, era, last, site),
            (GroupMessage::TimeRequest, Some(member)) => member.raft_log.on_time_request(from, site),
            (GroupMessage::TimeReport(report), Some(member)) => member.raft_log.on_time_report(from, report, site),
            (GroupMessage::Pull(pull), Some(member)) => {
                member
                    .transfer
                    .on_pull(from, pull, Bytes::new(), &member.raft_log, site)
            }
            (GroupMessage::Compare(pull, digests), Some(member)) => {
                member.transfer.on_pull(from, pull, digests, &member.raft_log, site)
            }
            (GroupMessage::Pulled(nonce, page), Some(member)) => {
                member
                    .transfer
                    .on_pulled(nonce, page.map(Page::whole), &[], &mut member.raft_log, site)
            }
            (GroupMessage::Compared(nonce, page, bits), Some(member)) => {
                member
                    .transfer
                    .on_pulled(nonce, Some(Page::whole(page)), &bits, &mut member.raft_log, site)
            }
            (GroupMessage::PulledWithLoss(nonce, pulled, bits, lost), Some(member)) => {
                let page = Some(Page { pulled, lost });
                member
                    .transfer
                    .on_pulled(nonce, page, &bits, &mut member.raft_log, site)
            }
            (
                GroupMessage::Cancel(_)
                | GroupMessage::Status(_)
                | GroupMessage::Raft(..)
                | GroupMessage::TimeRequest
                | GroupMessage::TimeReport(_)
                | GroupMessage::Pull(_)
                | GroupMessage::Pulled(..)
                | GroupMessage::Compare(..)
                | GroupMessage::Compared(..)
                | GroupMessage::PulledWithLoss(..),
                _,
            ) => {}
        }
    }
}
