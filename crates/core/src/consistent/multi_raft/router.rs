//! Takes the jobs of this node's clients, and routes them: to a bucket's group, or to a transaction over several. A
//! *job* is a batch of commands. A *split* bucket has several Raft groups, and its *map* says which has which slots
//! (classes of keys). A group *redirects* a job for slots that it does not have.

use std::collections::BTreeMap;
use std::rc::Rc;

use torc_txn::feed::{self, FEED_LANGUAGE};
use torc_txn::follow::FOLLOW_LANGUAGE;
use torc_txn::groups::{Map, Needs, Redirect, Route, Run};
use torc_txn::{Job, LanguageId};

use crate::base::features;
use crate::base::id::{BucketId, GroupId, RequestId};
use crate::base::limits::CALLS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::{Cluster, Flaw};
use crate::consistent::calls::{self, Request};
use crate::consistent::multi_raft::Groups;
use crate::consistent::placement::has_majority;
use crate::model::bucket::{Api, Bucket, Mode, Standing, TABLES_BUCKET_ID};
use crate::model::command::{Call, LeaderWait};
use crate::model::outcome::Cause;
use crate::site::Site;
use crate::site::local::Origin;

/// A redirected request is routed again after this many milliseconds if the redirect told nothing new: this node's map
/// does not show yet where the slots have gone.
const RETRY_MS: u64 = 5;
/// After a run of a pipeline was declined, its bucket's runs of that kind are cut for this many milliseconds. Each of
/// their remainders would otherwise try again.
const CONTENDED_MS: u64 = 100;
/// The timeout of a job that a group's background upkeep (the sweep) has asked for.
const SWEEP_JOB_MS: u64 = 3_000;

/// The maps of split buckets, and the requests that wait to be routed again.
#[derive(Debug, Default)]
pub(crate) struct Router {
    maps: BTreeMap<BucketId, Rc<Map>>,
    /// For each group that is being split, the new end of its slots as the group has reported it. The cluster state
    /// shows that a little later.
    ends: BTreeMap<GroupId, u16>,
    /// Requests that wait to be routed again, each with the time for that.
    redirected: Vec<(Time, Request)>,
    contended_until: BTreeMap<(BucketId, Run), Time>,
}

impl Router {
    pub(crate) fn map(&self, bucket: BucketId) -> Option<&Rc<Map>> {
        self.maps.get(&bucket)
    }

    pub(crate) fn follow_ring(&mut self, cluster: &Cluster) {
        let splits = Vec::from_iter(cluster.splits());
        self.ends
            .retain(|group, _| splits.iter().any(|(parent, ..)| parent == group));
        let has_left =
            |(parent, _, first): &&(GroupId, GroupId, u16)| self.ends.get(parent).is_some_and(|end| end <= first);
        let taken_over = Vec::from_iter(splits.iter().filter(has_left).map(|(_, child, _)| *child));
        let mut by_bucket = BTreeMap::<BucketId, (Vec<_>, bool)>::new();
        for (id, group) in cluster.slot_groups() {
            let (groups, is_changing) = by_bucket.entry(group.bucket).or_default();
            groups.extend((group.is_serving || taken_over.contains(&id)).then_some((group.slots.first, id.0)));
            *is_changing |= !group.is_serving;
        }
        let map = |(bucket, (groups, is_changing))| (bucket, Rc::new(Map::new(groups, is_changing)));
        self.maps = by_bucket.into_iter().map(map).collect();
        self.contended_until
            .retain(|(bucket, _), _| self.maps.contains_key(bucket));
    }

    /// Records a group's report that it has no slot from `end` on.
    pub(crate) fn on_narrowed(&mut self, group: GroupId, end: u16, cluster: &Cluster) {
        let is_news = cluster.slot_group(group).is_some_and(|mapped| end < mapped.slots.end);
        if is_news && self.ends.insert(group, end) != Some(end) {
            self.follow_ring(cluster);
        }
    }

    pub(crate) fn on_redirected(&mut self, group: GroupId, requests: &mut Vec<(Request, Redirect)>, site: &Site) {
        for (mut request, redirect) in requests.drain(..) {
            self.on_narrowed(group, redirect.end, site.routing.ring().cluster());
            let pause_ms = if request.needs.add(redirect.need) { 0 } else { RETRY_MS };
            self.redirected.push((site.now.time.plus_ms(pause_ms), request));
        }
    }

    /// Takes back a pipeline whose run has failed as a transaction.
    pub(super) fn on_declined(&mut self, pipeline: Request, run: Run, now: Time) {
        self.contended_until
            .insert((pipeline.bucket, run), now.plus_ms(CONTENDED_MS));
        self.redirected.push((now, pipeline));
    }

    pub(crate) fn on_job_of_sweep(&mut self, group: GroupId, job: Job, site: &Site) {
        let (now, Some(bucket)) = (site.now.time, site.routing.ring().cluster().bucket_of(group)) else {
            return;
        };
        let request = Request {
            origin: Origin::Nobody,
            bucket,
            job,
            needs: Needs::default(),
            since: now,
            waits_until: now,
            timeout_ms: SWEEP_JOB_MS,
            is_stale: false,
            leader_wait: LeaderWait::Usual,
        };
        self.redirected.push((now, request));
    }

    pub(crate) fn due(&self) -> Time {
        self.redirected.iter().map(|(at, _)| *at).min().unwrap_or(Time::NEVER)
    }

    pub(crate) fn len(&self) -> usize {
        self.redirected.len()
    }
}

/// The converted bucket that takes a client's request for a retired one. The request has had no effect so far: a call
/// that was sent stays with its group until that answers or redirects it.
#[inline]
fn successor_for(request: &Request, site: &Site) -> Option<BucketId> {
    let retired = (site.catalog.bucket(request.bucket)).filter(|bucket| bucket.standing == Standing::Retired)?;
    let is_moved = request.job.language().is_of_clients() && !active(Mutant::CallStaysWithRetired);
    is_moved.then_some(site.catalog.named(&retired.name)?.id)
}

impl Groups {
    pub fn call(&mut self, origin: Origin, call: Call, deadline: Time, site: &mut Site) {
        let now = site.now.time;
        let request = Request {
            origin,
            bucket: call.bucket,
            job: call.job,
            needs: Needs::default(),
            since: now,
            waits_until: now.plus_ms(call.wait_ms),
            timeout_ms: now.ms_until(deadline),
            is_stale: call.options.stale,
            leader_wait: call.options.leader_wait,
        };
        if (call.options.by_key || active(Mutant::OrderIgnored))
            && let Some(map) = self.router.map(request.bucket)
            && self.refusal_of(&request, deadline, site).is_none()
            && let parts = map.divide(&self.settings.languages, &request.job)
            && parts.len() > 1
        {
            return self.begin_parts(&request, parts, site);
        }
        if let Some((first, run)) = self.run_in(&request, deadline, site) {
            return self.begin_task(first, Some(Box::new((request, run))), site);
        }
        self.route(request, deadline, site);
    }

    /// The request for the start of a pipeline, if that is to run as one transaction.
    #[inline]
    fn run_in(&self, request: &Request, deadline: Time, site: &Site) -> Option<(Request, Run)> {
        let map = self.router.map(request.bucket)?;
        if request.is_stale || request.may_block() || self.tasks.len() >= CALLS_MAX / 2 {
            return None;
        }
        let is_up = |group| has_majority(GroupId(group), site);
        let (job, run) = map.run_in(&self.settings.languages, &request.job, is_up)?;
        let is_contended = self.router.contended_until.get(&(request.bucket, run)) > Some(&site.now.time);
        let needs = Needs::of_run(run);
        let is_tried = !is_contended && self.refusal_of(request, deadline, site).is_none();
        is_tried.then_some((Request { job, needs, ..*request }, run))
    }

    /// Routes the redirected requests that are due.
    pub(super) fn route_again(&mut self, site: &mut Site) {
        let due = Vec::from_iter(self.router.redirected.extract_if(.., |(at, _)| *at <= site.now.time));
        for (_, request) in due {
            let deadline = request.deadline();
            self.route(request, deadline, site);
        }
    }

    fn route(&mut self, mut request: Request, deadline: Time, site: &mut Site) {
        if let Some(successor) = successor_for(&request, site) {
            request.bucket = successor;
            request.needs = Needs::default();
        }
        if let Some(cause) = self.refusal_of(&request, deadline, site) {
            return calls::refuse(request.origin, cause, site);
        }
        let Some(map) = self.router.map(request.bucket) else {
            if request.job.language() == FEED_LANGUAGE
                && !site.routing.ring().cluster().has_feature(features::RELEASE_0_6)
            {
                let Some(job) = feed::Call::for_release_0_5(request.job.clone()) else {
                    let text = "the revisions of this bucket can be raised once the upgrade is final";
                    return calls::refuse(request.origin, Cause::WrongMode(text.into()), site);
                };
                request.job = job;
            }
            return self.begin(GroupId::of(request.bucket), request, site);
        };
        if request.job.language() == FEED_LANGUAGE {
            return self.begin_task(request, None, site);
        }
        match map.route(&self.settings.languages, &mut request.job, &request.needs) {
            Route::Group(group) => self.begin(GroupId(group), request, site),
            Route::Anywhere => {
                let group = map.first_group(|group| has_majority(GroupId(group), site));
                self.begin(GroupId(group), request, site);
            }
            Route::Transaction => self.begin_task(request, None, site),
        }
    }

    fn refusal_of(&self, request: &Request, deadline: Time, site: &Site) -> Option<Cause> {
        let bytes_max = self.settings.budget.job_limits().job_bytes;
        Some(match site.catalog.bucket(request.bucket) {
            Some(bucket) if let Some(cause) = self.language_mismatch(bucket, request.job.language()) => cause,
            Some(bucket) if bucket.mode == Mode::Consistent && deadline <= site.now.time => {
                let needed = bucket.n / 2 + 1;
                let answered = 0;
                let n = bucket.n;
                Cause::NotEnoughReplicas { needed, answered, n }
            }
            Some(bucket) if bucket.mode == Mode::Consistent && request.job.as_bytes().len() <= bytes_max => {
                return None;
            }
            // The leader might mistake so large a job for a corrupt message.
            Some(bucket) if bucket.mode == Mode::Consistent => Cause::BadRequest(format!(
                "a command in a consistent bucket may have {bytes_max} bytes; split it"
            )),
            Some(bucket) => Cause::WrongMode(format!(
                "bucket '{}' is available, and this needs a consistent bucket such as 'strong'",
                bucket.name
            )),
            None => Cause::NoSuchBucket,
        })
    }

    /// Why a job in this language can't run in the bucket.
    fn language_mismatch(&self, bucket: &Bucket, language: LanguageId) -> Option<Cause> {
        let name = &bucket.name;
        if language == FEED_LANGUAGE {
            return None;
        }
        if language == FOLLOW_LANGUAGE {
            return (!bucket.has_consistent_keys()).then(|| Cause::WrongMode(Flaw::NoCopy.to_string()));
        }
        if language == bucket.language() {
            let lacks = || Cause::Unavailable(format!("this node can't run the commands of bucket '{name}'"));
            return (!self.settings.languages.has(language)).then(lacks);
        }
        Some(Cause::WrongMode(if bucket.id == TABLES_BUCKET_ID {
            format!("bucket '{name}' holds DynamoDB's tables; use the DynamoDB port, or another bucket")
        } else if bucket.api == Api::Etcd {
            format!("bucket '{name}' serves etcd's API; use its port of `etcd.ports`, or another bucket")
        } else {
            format!("bucket '{name}' holds keys, not tables")
        }))
    }

    /// Makes a call to one group.
    pub(super) fn begin(&mut self, id: GroupId, request: Request, site: &mut Site) {
        let origin = request.origin;
        let may_block = request.may_block();
        match self.groups.get_mut(&id) {
            // The group's turn is due already, and the call does nothing before that, so the group need not be
            // advanced.
            Some(group) if group.due <= site.now.time && !request.is_stale => {
                group.call(request, site);
                self.index.follow(id, group);
            }
            _ => self.with(id, site, |group, site| group.call(request, site)),
        }
        if may_block
            && let Origin::Client(request) = origin
            && self.groups[&id].calls.is_blocking(request)
        {
            self.index.blocking.insert(request, id);
        }
    }

    /// The client of a blocking request has gone.
    pub fn abandon(&mut self, request: RequestId, site: &mut Site) {
        let origin = Origin::Client(request);
        let mut waiting = self.router.redirected.iter();
        if let Some(&id) = self.index.blocking.get(&request) {
            self.with(id, site, |group, site| group.abandon(request, site));
        } else if let Some(position) = waiting.position(|(_, other)| other.origin == origin && other.may_block()) {
            self.router.redirected.remove(position);
            calls::finish(origin, calls::given_up(), site);
        } else {
            self.tasks.abandon(request, site);
        }
    }
}
