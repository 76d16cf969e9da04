//! Quotas of buckets and tables, enforced by the node that a client asks. Nodes tell one another each second what their
//! clients ask for, and what their replicas hold.
//!
//! A node allows the requests that the others leave, and at least its share by demand. So a node alone may use a whole
//! quota. The sizes of consistent buckets are not judged here, but by their leaders.

use std::collections::BTreeMap;

use crate::base::id::{BucketId, NodeId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::bucket::{Catalog, Mode, Quota, Tenant};
use crate::model::command::Command;
use crate::model::outcome::Cause;
use crate::protocol::quotas::QuotaReport;

/// How often nodes report, in milliseconds.
pub(crate) const REPORT_MS: u64 = 1_000;
/// A report counts for so many milliseconds.
const REPORT_KEPT_MS: u64 = 3_500;
/// A node saves up unused requests for so many seconds.
const BURST_SECONDS: f64 = 1.0;

#[derive(Debug, Default)]
struct Limited {
    quota: Quota,
    /// The last known size, unless a leader judges it.
    bytes: Option<u64>,
    /// The requests that this node allows in a second, and those that it has saved up. A pipeline may run into debt.
    rate: f64,
    tokens: f64,
    filled_at: Time,
    /// The requests since the last report, refused or not.
    asked: u64,
    reports: BTreeMap<NodeId, (QuotaReport, Time)>,
    /// The requests of all nodes in the last second.
    demand: u64,
}

/// How near a bucket or a table is to its quota.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuotaView {
    pub tenant: Tenant,
    pub quota: Quota,
    pub bytes: Option<u64>,
    /// The requests of the last second at all nodes, refused or not.
    pub requests: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Quotas {
    limited: BTreeMap<Tenant, Limited>,
    reported_at: Time,
}

impl Limited {
    fn check(&mut self, requests: u32, adds_data: bool, now: Time) -> Result<(), Cause> {
        let Quota {
            bytes_max,
            requests_max,
        } = self.quota;
        if adds_data && bytes_max > 0 && self.bytes >= Some(bytes_max) {
            return Err(Cause::Full { limit: bytes_max });
        }
        self.asked += u64::from(requests);
        let seconds = now.0.saturating_sub(self.filled_at.0) as f64 / 1e6;
        self.filled_at = now;
        self.tokens = (self.tokens + seconds * self.rate).min(BURST_SECONDS * self.rate);
        if requests_max == 0 || requests == 0 || self.tokens > 0.0 {
            return Ok(());
        }
        Err(Cause::TooManyRequests {
            limit: requests_max,
            retry_after_ms: ((1.0 - self.tokens) / self.rate * 1e3).ceil().min(60e3) as u32,
        })
    }

    /// Takes this node's own report, and judges all.
    fn judge(&mut self, own: &QuotaReport, partitions: u32, now: Time) {
        self.reports.retain(|_, (_, at)| at.ms_until(now) < REPORT_KEPT_MS);
        let sum = |of: fn(&QuotaReport) -> u64| {
            let numbers = self.reports.values().map(|(report, _)| of(report));
            numbers.fold(0, u64::saturating_add) as f64
        };
        let others = if active(Mutant::QuotaForEachNode) {
            0.0
        } else {
            sum(|it| it.requests)
        };
        let quota = f64::from(self.quota.requests_max);
        // A node without clients must let the first ones begin.
        let asked = (own.requests as f64).max(quota / 100.0);
        self.rate = (quota - others).max(quota * asked / (asked + others).max(1.0));
        self.demand = own.requests.saturating_add(others as u64);
        let heard = if active(Mutant::SizeOfOwnReplicas) { 0.0 } else { 1.0 };
        let counted = f64::from(own.partitions) + heard * sum(|it| it.partitions.into());
        if counted > 0.0 {
            let bytes = own.bytes as f64 + heard * sum(|it| it.bytes);
            self.bytes = Some((bytes / counted * f64::from(partitions)) as u64);
        }
    }
}

impl Quotas {
    #[inline]
    pub(crate) fn are_set(&self) -> bool {
        !self.limited.is_empty()
    }

    #[inline]
    pub(crate) fn limits_requests_of(&self, bucket: BucketId) -> bool {
        let limited = || self.limited.get(&Tenant::of_bucket(bucket));
        self.are_set() && limited().is_some_and(|limited| limited.quota.requests_max > 0)
    }

    /// Takes the quotas from the buckets' settings.
    pub(crate) fn follow(&mut self, catalog: &Catalog, now: Time) {
        let mut old = std::mem::take(&mut self.limited);
        for bucket in catalog.iter() {
            for (tenant, quota) in bucket.quotas() {
                let is_judged_by_leader = bucket.mode == Mode::Consistent && tenant.table.is_none();
                if is_judged_by_leader && quota.requests_max == 0 {
                    continue;
                }
                let mut limited = old.remove(&tenant).unwrap_or_default();
                if limited.quota.requests_max != quota.requests_max {
                    limited.rate = quota.requests_max.into();
                    limited.tokens = BURST_SECONDS * limited.rate;
                    limited.filled_at = now;
                }
                limited.quota = quota;
                self.limited.insert(tenant, limited);
            }
        }
    }

    /// Counts a client's command, or refuses all of it.
    pub(crate) fn admit(&mut self, command: &Command, now: Time) -> Result<(), Cause> {
        let mut checked = Ok(());
        self.visit(command, |limited, requests, adds_data| {
            let own = limited.check(requests, adds_data, now);
            checked = std::mem::replace(&mut checked, Ok(())).and(own);
        });
        let is_continued = || (command.items().iter()).any(|item| item.options().is_some_and(|it| it.is_continued));
        match checked {
            Err(Cause::TooManyRequests { .. }) if is_continued() => {}
            checked => checked?,
        }
        self.visit(command, |limited, requests, _| limited.tokens -= f64::from(requests));
        Ok(())
    }

    /// Visits the quotas that a command meets, each with its requests and whether those add data.
    fn visit(&mut self, command: &Command, mut visit: impl FnMut(&mut Limited, u32, bool)) {
        for item in command.items() {
            if let Some(limited) = item
                .bucket()
                .and_then(|id| self.limited.get_mut(&Tenant::of_bucket(id)))
            {
                visit(limited, item.requests(), item.adds_data());
            }
            let Command::Call(call) = item else { continue };
            for table in call.job.tables() {
                if let Some(limited) = self.limited.get_mut(&Tenant::of_table(table.name.clone())) {
                    visit(limited, item.requests(), table.adds_data);
                }
            }
        }
    }

    pub(crate) fn set_bytes(&mut self, tenant: &Tenant, bytes: u64) {
        if let Some(limited) = self.limited.get_mut(tenant) {
            limited.bytes = Some(bytes);
        }
    }

    pub(crate) fn on_reports(&mut self, from: NodeId, reports: Vec<QuotaReport>, now: Time) {
        for report in reports {
            if let Some(limited) = self.limited.get_mut(&report.tenant) {
                limited.reports.insert(from, (report, now));
            }
        }
    }

    pub(crate) fn due(&self) -> Time {
        if self.are_set() {
            self.reported_at.plus_ms(REPORT_MS)
        } else {
            Time::NEVER
        }
    }

    /// Ends a second, and returns what to tell the other nodes. `held` gives the bytes of this node's replicas of an
    /// available bucket, and their number.
    pub(crate) fn report(
        &mut self,
        held: impl Fn(BucketId) -> (u64, u32),
        partitions: u32,
        now: Time,
    ) -> Vec<QuotaReport> {
        let passed_ms = std::mem::replace(&mut self.reported_at, now).ms_until(now);
        let passed_ms = passed_ms.clamp(REPORT_MS, REPORT_KEPT_MS);
        let mut reports = Vec::new();
        for (tenant, limited) in &mut self.limited {
            let (bytes, counted) = held(tenant.bucket);
            let own = QuotaReport {
                tenant: tenant.clone(),
                requests: (std::mem::take(&mut limited.asked) * 1_000).div_ceil(passed_ms),
                bytes,
                partitions: counted,
            };
            limited.judge(&own, partitions, now);
            reports.push(own);
        }
        reports
    }

    pub(crate) fn views(&self) -> Vec<QuotaView> {
        let view = |(tenant, limited): (&Tenant, &Limited)| QuotaView {
            tenant: tenant.clone(),
            quota: limited.quota,
            bytes: limited.bytes,
            requests: limited.demand,
        };
        self.limited.iter().map(view).collect()
    }
}
