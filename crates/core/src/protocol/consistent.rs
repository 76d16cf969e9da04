//! Peer messages for consistent buckets, and their wire encoding. Such a bucket is one Raft group or, if it is *split*,
//! several. A *call* asks a group's leader to run a *job*, a batch of commands. A member that lacks records *pulls*
//! them from another one page by page, which is Raft's snapshot transfer.
//!
//! A group's *era* rises each time that the group is founded anew; members of different eras ignore one another. The
//! *group's time* is the leader's count of milliseconds by which keys expire. An idle group is *quiescent*: it sends no
//! heartbeats.

use bytes::Bytes;
use torc_txn::groups::Redirect;
use torc_txn::{CallId, Job, Replies};

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::{BucketId, GroupId};
use crate::base::packed::{Packed, enums, structs};
use crate::protocol::client_registry::Version;
use crate::protocol::message::Urgency;
use crate::raft::{self, MemberId, Position, Start};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConsistentMessage {
    Group(GroupId, Box<GroupMessage>),
    /// A channel, and a message for its subscribers, until the upgrade to 0.6.0 is final.
    Published(Bytes, Bytes),
    /// Tells the receiver that its link to the sender lags: bytes arrive, but recent messages wait behind older ones.
    /// It concerns all groups.
    Lagging,
    /// The groups in which the sender is still quiescent, each with its era and last entry. Leaders tell their
    /// followers, and followers their leaders.
    Quiescent(Vec<(GroupId, u64, Position)>),
    /// A message for subscribers, with its number among those of the sender. Needs
    /// [`RELEASE_0_6`](crate::base::features::RELEASE_0_6), as does the next.
    Numbered(Version, Publication),
    /// The number of the sender's last message for subscribers, and whether the sender stops after it.
    LastNumber(Version, bool),
}

/// A message for the subscribers of a channel.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Publication {
    pub channel: Bytes,
    pub message: Bytes,
    /// The bucket whose job has published it, if that is known.
    pub bucket: Option<BucketId>,
}

impl Publication {
    /// A message that names no bucket.
    #[must_use]
    pub fn plain(channel: Bytes, message: Bytes) -> Self {
        Self {
            channel,
            message,
            bucket: None,
        }
    }

    /// A message that a job of this bucket has published.
    pub(crate) fn of_job(bucket: BucketId, channel: Bytes, message: Bytes) -> Self {
        Self {
            channel,
            message,
            bucket: Some(bucket),
        }
    }
}

/// A message about one Raft group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupMessage {
    Raft(Header, raft::Message),
    /// Requests the receiver's [`Status`].
    StatusRequest {
        /// A client waits. If the group is not founded yet, a replica draws a member id for it.
        is_needed: bool,
    },
    /// The reply to `StatusRequest`. A node that does not lead also replies to `Calls` with it.
    Status(Status),
    /// Jobs for the leader to run.
    Calls(Vec<CallRequest>),
    /// Like `Calls`, from a follower of the receiver. Needs [`RELEASE_0_6`](crate::base::features::RELEASE_0_6).
    FollowerCalls(Vec<CallRequest>, Follower),
    /// The reply to `Calls`.
    Answers(Vec<(CallId, Answer)>),
    /// Nobody waits for this call any more.
    Cancel(CallId),
    /// Snapshot transfer: requests a page of records.
    Pull(Pull),
    /// The answer to the pull with this nonce; `None`: ask another member.
    Pulled(u64, Option<Pulled>),
    /// A pull with a digest of each record that the sender has in its range.
    Compare(Pull, Bytes),
    /// The answer to `Compare`. The page leaves out the records whose digests matched; the bitmap says which digests
    /// did.
    Compared(u64, Pulled, Bytes),
    /// The leader of a split bucket's group stops its heartbeats, in this era and at this last entry.
    Quiesce(u64, Position),
    /// A candidate that has restarted asks a voter for the group's time. Needs
    /// [`RELEASE_0_6`](crate::base::features::RELEASE_0_6).
    TimeRequest,
    /// The reply to `TimeRequest`.
    TimeReport(TimeReport),
    /// Like `Compared`, for a page that lacks something. Needs [`RELEASE_0_6`](crate::base::features::RELEASE_0_6).
    PulledWithLoss(u64, Pulled, Bytes, PageLoss),
}

/// A member, and the term that it was in when it sent its calls.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Follower {
    pub member_id: MemberId,
    /// See [`Header::era`].
    pub era: u64,
    pub term: u64,
}

/// What a page of a snapshot transfer lacks, because no voter has a good copy.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PageLoss {
    /// The names of lost records.
    pub names: Vec<Bytes>,
    /// The lost ranges that overlap the page, each by its first store key and its end.
    pub ranges: Vec<(Bytes, Bytes)>,
}

impl PageLoss {
    pub(crate) fn is_empty(&self) -> bool {
        self.names.is_empty() && self.ranges.is_empty()
    }
}

/// The group's time, by which its keys expire: the sum of two parts. Unless `outage_ms` and `timeline` are 0, it needs
/// [`RELEASE_0_6`](crate::base::features::RELEASE_0_6).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct GroupTime {
    /// What members have counted on their monotonic clocks.
    pub running_ms: u64,
    /// What leaders have added for outages.
    pub outage_ms: u64,
    /// The last term whose leader could not tell how long an outage was. The time may have fallen behind then, so a
    /// member that has missed that term would overestimate it.
    pub timeline: u64,
}

impl GroupTime {
    /// An upper bound on each part, in milliseconds, which no real group reaches.
    pub(crate) const MS_MAX: u64 = 1 << 48;
    /// Set in the encoded `running_ms` if the other fields follow.
    const HAS_MORE: u64 = 1 << 50;

    #[must_use]
    pub fn ms(self) -> u64 {
        self.running_ms + self.outage_ms
    }

    /// True if release 0.5.0 can't read it.
    #[must_use]
    pub fn has_outages(self) -> bool {
        (self.outage_ms, self.timeline) != (0, 0)
    }
}

/// What a voter takes the group's time to be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimeReport {
    pub member_id: MemberId,
    /// See [`Header::era`].
    pub era: u64,
    /// See [`GroupTime::timeline`].
    pub timeline: u64,
    pub estimate: Estimate,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Estimate {
    /// The group's time in milliseconds, with the outage.
    Known(u64),
    /// The voter has saved no date, or its clock is known to be wrong.
    Unknown,
    /// The voter's time service has not set the clock yet.
    Pending,
}

/// Accompanies every Raft message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Header {
    /// The era of the group's founding under which the sender keeps its log.
    pub era: u64,
    pub time: GroupTime,
    /// From a leader: a majority of members with all records has the log up to here ([`raft::Raft::held`]).
    pub held: u64,
    /// From a leader: every member has the log up to here.
    pub shared: u64,
    /// The sender is fit to lead: its disk is fast and has free space, it reaches all live voters, and it is not about
    /// to stop.
    pub is_fit: bool,
    /// The sender lacks the disk space or the memory budget for more entries.
    pub is_full: bool,
}

/// What a node knows of a group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Status {
    /// `None` if the node is not a member.
    pub member_id: Option<MemberId>,
    /// See [`Header::era`]; 0 before the group is founded.
    pub era: u64,
    /// The highest term that it knows.
    pub term: u64,
    /// The node leads in that term.
    pub is_leading: bool,
    /// The voters according to the node's log.
    pub voters: Vec<MemberId>,
    /// The end of its log.
    pub last: Position,
    /// Its log has the entries after this one.
    pub trimmed: u64,
    /// A snapshot transfer is replacing all its records.
    pub is_refilling: bool,
    /// Where the log would begin after a snapshot transfer from this node; `None` if it lacks records.
    pub start: Option<Start>,
    pub time: GroupTime,
    /// From a leader: the requester is no longer needed in the group, according to the ring of this epoch.
    pub dismissed_at: Option<u64>,
}

/// One attempt of a call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CallRequest {
    /// The same in all attempts.
    pub call: CallId,
    pub job: Job,
    /// The caller gives up after this long.
    pub left_ms: u32,
    /// How long a blocking command, such as BLPOP, may wait for an element.
    pub wait_ms: u32,
    /// How long its client has been blocked already. The longest wait is served first.
    pub waited_ms: u64,
}

/// The result of a call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Answer {
    /// The job has run.
    Done(Replies),
    /// The job timed out waiting for an element, and will take none later.
    TimedOut(Replies),
    /// In a split bucket: the job has not run, and never will under this call's number.
    Redirected(Redirect),
}

/// A request for one page of a snapshot transfer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pull {
    /// See [`Header::era`].
    pub era: u64,
    /// Matches the reply to the request.
    pub nonce: u64,
    /// The store key at which the page begins.
    pub start: Bytes,
    /// The first store key that is not wanted.
    pub end: Bytes,
    /// The records must reflect all entries up to this one: the requester will not apply those again.
    pub at_least: u64,
}

/// A page of records.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pulled {
    /// Names and values, in order.
    pub records: Vec<(Bytes, Bytes)>,
    /// The page is complete below this store key. If that is where the pull began, the sender lacks that record too,
    /// and all others before the first name in `records`.
    pub end: Bytes,
    /// The records reflect no entry after this one.
    pub at_most: u64,
}

impl ConsistentMessage {
    /// The message's priority in the send queue.
    #[must_use]
    pub fn urgency(&self) -> Urgency {
        let message = match self {
            Self::Group(_, message) => message,
            // The last number must not overtake the messages that it counts.
            Self::Published(..) | Self::Numbered(..) | Self::LastNumber(..) => return Urgency::Client,
            Self::Lagging | Self::Quiescent(_) => return Urgency::Control,
        };
        match **message {
            GroupMessage::Raft(..) | GroupMessage::StatusRequest { .. } | GroupMessage::Status(_) => Urgency::Control,
            GroupMessage::Quiesce(..) | GroupMessage::TimeRequest | GroupMessage::TimeReport(_) => Urgency::Control,
            GroupMessage::Calls(_) | GroupMessage::FollowerCalls(..) => Urgency::Client,
            GroupMessage::Answers(_) | GroupMessage::Cancel(_) => Urgency::Client,
            GroupMessage::Pull(_) | GroupMessage::Pulled(..) => Urgency::Background,
            GroupMessage::Compare(..) | GroupMessage::Compared(..) | GroupMessage::PulledWithLoss(..) => {
                Urgency::Background
            }
        }
    }

    /// About how long its encoding is, if it has clients' data.
    pub fn bytes_expected(&self) -> usize {
        const ITEM_BYTES: usize = 48;
        let Self::Group(_, message) = self else { return 0 };
        let sum = |lengths: &mut dyn Iterator<Item = usize>| lengths.map(|length| ITEM_BYTES + length).sum();
        match &**message {
            GroupMessage::Raft(_, message) if let raft::Rpc::Append(append) = &message.rpc => {
                sum(&mut append.entries.iter().map(raft::Entry::encoded_bytes))
            }
            GroupMessage::Calls(calls) | GroupMessage::FollowerCalls(calls, _) => {
                sum(&mut calls.iter().map(|call| call.job.as_bytes().len()))
            }
            GroupMessage::Answers(answers) => sum(&mut answers.iter().map(|(_, answer)| match answer {
                Answer::Done(replies) | Answer::TimedOut(replies) => replies.0.len(),
                Answer::Redirected(_) => 0,
            })),
            _ => 0,
        }
    }
}

structs! {
    CallId { caller lane number }
    Replies { 0 }
    Follower { member_id era term }
    PageLoss { names ranges }
    Position { term index }
    Header { era time held shared is_fit is_full }
    Status { member_id era term is_leading voters last trimmed is_refilling start time dismissed_at }
    TimeReport { member_id era timeline estimate }
    CallRequest { call job left_ms wait_ms waited_ms }
    Pull { era nonce start end at_least }
    Pulled { records end at_most }
    Publication { channel message bucket }
}

enums! {
    ConsistentMessage {
        1 Group { 0 group 1 message }
        2 Published { 0 channel 1 message }
        3 Lagging {}
        4 Quiescent { 0 groups }
        5 Numbered { 0 version 1 publication }
        6 LastNumber { 0 version 1 is_final }
    }
    GroupMessage {
        1 Raft { 0 header 1 message }
        2 StatusRequest { is_needed is_needed }
        3 Status { 0 status }
        4 Calls { 0 asks }
        5 Answers { 0 answers }
        6 Cancel { 0 call }
        7 Pull { 0 pull }
        8 Pulled { 0 nonce 1 page }
        9 Compare { 0 pull 1 digests }
        10 Compared { 0 nonce 1 page 2 bits }
        11 Quiesce { 0 era 1 last }
        12 TimeRequest {}
        13 TimeReport { 0 report }
        14 PulledWithLoss { 0 nonce 1 page 2 bits 3 lost }
        15 FollowerCalls { 0 asks 1 follower }
    }
    Estimate { 1 Known { 0 time_ms } 2 Unknown {} 3 Pending {} }
    Answer { 1 Done { 0 replies } 2 TimedOut { 0 replies } 3 Redirected { 0 redirect } }
}

impl Packed for GroupTime {
    fn pack(&self, out: &mut Vec<u8>) {
        if self.has_outages() {
            (self.running_ms | Self::HAS_MORE).pack(out);
            self.outage_ms.pack(out);
            self.timeline.pack(out);
        } else {
            self.running_ms.pack(out);
        }
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let first = u64::unpack(from)?;
        let mut time = Self {
            running_ms: (first & !Self::HAS_MORE).min(Self::MS_MAX),
            ..Self::default()
        };
        if first & Self::HAS_MORE != 0 {
            time.outage_ms = u64::unpack(from)?.min(Self::MS_MAX);
            time.timeline = u64::unpack(from)?;
        }
        Ok(time)
    }
}

impl Packed for Job {
    fn pack(&self, out: &mut Vec<u8>) {
        self.as_bytes().pack(out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Self::from_bytes(Bytes::unpack(from)?).ok_or(Malformed)
    }
}

impl Packed for Redirect {
    fn pack(&self, out: &mut Vec<u8>) {
        self.to_bytes().pack(out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Self::from_bytes(&Bytes::unpack(from)?).ok_or(Malformed)
    }
}

impl Packed for Start {
    fn pack(&self, out: &mut Vec<u8>) {
        self.to_bytes().pack(out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Self::from_bytes(&Bytes::unpack(from)?).ok_or(Malformed)
    }
}

#[cfg(test)]
mod tests {
    use torc_redis::RedisJob;

    use super::*;
    use crate::base::packed::{from_bytes, to_bytes};

    #[test]
    fn a_time_has_these_bytes_for_ever_and_without_outages_is_a_plain_number() {
        let mut time = GroupTime {
            running_ms: 7,
            ..GroupTime::default()
        };
        assert_eq!(to_bytes(1, &time), to_bytes(1, &7_u64));
        time.outage_ms = 8;
        time.timeline = 9;
        assert_eq!(to_bytes(1, &time)[..], *b"\x01\x87\x80\x80\x80\x80\x80\x80\x02\x08\x09");
        assert_eq!(from_bytes(1, &to_bytes(1, &time)), Some(time));
    }

    #[test]
    fn numbered_messages_have_these_bytes_for_ever() {
        let version = Version { run: 7, number: 2 };
        let publication = Publication::of_job(BucketId(3), "c".into(), "m".into());
        for (message, bytes) in [
            (
                ConsistentMessage::Numbered(version, publication),
                &b"\x01\x05\x07\x02\x01c\x01m\x01\x03"[..],
            ),
            (ConsistentMessage::LastNumber(version, true), b"\x01\x06\x07\x02\x01"),
        ] {
            assert_eq!(to_bytes(1, &message)[..], *bytes);
            assert_eq!(from_bytes(1, bytes), Some(message));
        }
    }

    #[test]
    fn messages_come_back_from_their_bytes_and_no_damage_panics() {
        let call = CallId::default();
        let ask = CallRequest {
            call,
            job: Job::of(&[b"INCR", b"a"]),
            left_ms: 300,
            wait_ms: 2,
            waited_ms: 1,
        };
        let status = Status {
            start: Some(Start::default()),
            ..Status::default()
        };
        let page = Pulled {
            records: vec![("name".into(), "value".into())],
            end: "end".into(),
            at_most: 9,
        };
        let answers = vec![(call, Answer::Done(Replies("x".into())))];
        let member_id = MemberId {
            node: crate::base::id::NodeId(1),
            number: 2,
        };
        let follower = Follower {
            member_id,
            era: 3,
            term: 4,
        };
        let of_groups = [
            GroupMessage::Calls(vec![ask.clone()]),
            GroupMessage::FollowerCalls(vec![ask], follower),
            GroupMessage::Answers(answers),
            GroupMessage::Status(status),
            GroupMessage::Compared(7, page.clone(), "bits".into()),
            GroupMessage::Pulled(7, Some(page)),
            GroupMessage::Quiesce(1, Position { term: 2, index: 3 }),
            GroupMessage::TimeReport(TimeReport {
                member_id,
                era: 3,
                timeline: 4,
                estimate: Estimate::Known(5),
            }),
        ];
        let of_groups = of_groups.map(|message| ConsistentMessage::Group(GroupId(3), Box::new(message)));
        let report = ConsistentMessage::Quiescent(vec![(GroupId(3), 1, Position { term: 2, index: 3 })]);
        for message in of_groups.into_iter().chain([report]) {
            let bytes = to_bytes(1, &message);
            assert_eq!(from_bytes(1, &bytes), Some(message));
            for at in 0..bytes.len() {
                assert_eq!(from_bytes::<ConsistentMessage>(1, &bytes[..at]), None);
                for byte in 0..=u8::MAX {
                    from_bytes::<ConsistentMessage>(1, &[&bytes[..at], &[byte], &bytes[at + 1..]].concat());
                }
            }
        }
    }
}
