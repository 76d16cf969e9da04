//! The billing mode and the throughputs of a table or a global index. They are checked, stored and shown as at AWS, but
//! limit nothing. Each array of two holds the value for reads and then that for writes.

use serde::{Deserialize, Serialize};

use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::{Plain, Reply, date};
use crate::tables::messages;

const SIDES: [&str; 2] = ["Read", "Write"];
const UNITS_MAX: i64 = 1_000_000_000_000;
/// The warm throughput that an on-demand table begins with.
const WARM_ON_DEMAND: [i64; 2] = [12_000, 4_000];
/// Setting a maximum to this value removes the limit.
const UNLIMITED: i64 = -1;
const DAY_MS: u64 = 86_400_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Billing {
    #[default]
    Provisioned,
    OnDemand,
}

impl Billing {
    pub(super) fn of(request: &Json<'_>) -> Option<Self> {
        request.text("BillingMode").map(Self::named)
    }

    pub(super) fn named(name: &str) -> Self {
        match name {
            "PAY_PER_REQUEST" => Self::OnDemand,
            _ => Self::Provisioned,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Provisioned => "PROVISIONED",
            Self::OnDemand => "PAY_PER_REQUEST",
        }
    }
}

/// The throughputs that a request asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct RequestedThroughput {
    pub provisioned: Option<[i64; 2]>,
    maximum: [Option<i64>; 2],
    warm: [Option<i64>; 2],
}

impl RequestedThroughput {
    pub(super) fn of(request: &Json<'_>) -> Self {
        Self::of_members(request, "ProvisionedThroughput", "OnDemandThroughput")
    }

    /// Reads the request of a restore.
    pub(super) fn of_overrides(request: &Json<'_>) -> Self {
        Self::of_members(request, "ProvisionedThroughputOverride", "OnDemandThroughputOverride")
    }

    fn of_members(request: &Json<'_>, provisioned: &str, on_demand: &str) -> Self {
        let pair = |member: &str, names: [&str; 2]| names.map(|name| request.get(member)?.integer(name));
        let [read, write] = pair(provisioned, ["ReadCapacityUnits", "WriteCapacityUnits"]);
        Self {
            provisioned: read.zip(write).map(Into::into),
            maximum: pair(on_demand, ["MaxReadRequestUnits", "MaxWriteRequestUnits"]),
            warm: pair("WarmThroughput", ["ReadUnitsPerSecond", "WriteUnitsPerSecond"]),
        }
    }

    /// Fills in what a restore does not ask for from the source's throughput, as far as that suits the billing mode.
    pub(super) fn or_kept(mut self, source: &Throughput, billing: Billing) -> Self {
        match billing {
            Billing::Provisioned => self.provisioned = self.provisioned.or(source.provisioned),
            Billing::OnDemand => {
                for (asked, kept) in self.maximum.iter_mut().zip(source.maximum) {
                    *asked = asked.or(kept).filter(|units| *units != UNLIMITED);
                }
            }
        }
        self
    }

    /// Checks the throughput of a new table.
    pub(super) fn check_for_table(&self, billing: Billing) -> Result<()> {
        match (billing, self.provisioned) {
            (Billing::OnDemand, Some(_)) => Err(messages::provisioned_on_demand()),
            (Billing::Provisioned, None) => Err(messages::not_provisioned()),
            _ => self.check_bounds(),
        }
    }

    /// Checks the throughput of a new table's global index.
    pub(super) fn check_for_index(&self, billing: Billing, index: &str) -> Result<()> {
        match (billing, self.provisioned) {
            (Billing::OnDemand, Some(_)) => Err(messages::index_provisioned_on_demand(index)),
            (Billing::Provisioned, None) => Err(messages::index_not_provisioned(index)),
            _ => self.check_bounds(),
        }
    }

    pub(super) fn check_bounds(&self) -> Result<()> {
        let mut provisioned = self.provisioned.into_iter().flatten().zip(SIDES);
        match provisioned.find(|(units, _)| !(1..=UNITS_MAX).contains(units)) {
            Some((units, side)) => Err(messages::units_out_of_bounds(units, side)),
            None => Ok(()),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Throughput {
    /// The provisioned units; `None` with on-demand billing.
    pub provisioned: Option<[i64; 2]>,
    maximum: [Option<i64>; 2],
    /// The warm throughput: the most that was ever provisioned or asked for.
    warm: [i64; 2],
    increased_ms: Option<u64>,
    decreased_ms: Option<u64>,
    /// The number of decreases on the day of the last one.
    decreases: u64,
}

impl Throughput {
    /// The throughput of a new table or index.
    pub(super) fn new(asked: &RequestedThroughput, billing: Billing, index: Option<&str>) -> Result<Self> {
        let mut throughput = Self::default();
        throughput.change(asked, billing, index, 0)?;
        Ok(throughput)
    }

    /// Applies a requested change. `billing` is the mode from now on. The caller has checked that units are provisioned
    /// only in provisioned mode.
    pub(super) fn change(
        &mut self,
        asked: &RequestedThroughput,
        billing: Billing,
        index: Option<&str>,
        now_ms: u64,
    ) -> Result<()> {
        let is_new = self.warm == [0, 0];
        if let Some(units) = asked.provisioned {
            self.provision(units, index, now_ms)?;
        }
        match billing {
            Billing::Provisioned => self.maximum = [None, None],
            // AWS counts the switch as a decrease of each index, but not of the table.
            Billing::OnDemand if self.provisioned.take().is_some() && index.is_some() => self.count_decrease(now_ms),
            Billing::OnDemand => {}
        }
        let floor = self.provisioned.unwrap_or(WARM_ON_DEMAND);
        for (at, side) in SIDES.into_iter().enumerate() {
            match asked.maximum[at] {
                None => {}
                Some(_) if billing == Billing::Provisioned => {
                    return Err(messages::maximum_when_provisioned(index, side, is_new));
                }
                Some(units @ 1..=UNITS_MAX) => self.maximum[at] = Some(units),
                Some(UNLIMITED) if !is_new => self.maximum[at] = Some(UNLIMITED),
                Some(_) => return Err(messages::maximum_out_of_range(index, side)),
            }
            self.warm[at] = match (asked.warm[at], billing) {
                (None, _) => self.warm[at].max(floor[at]),
                (Some(units), _) if units >= self.warm[at].max(floor[at]) => units,
                (Some(_), _) if self.warm[at] >= floor[at] => return Err(messages::warm_decreased(index, side)),
                (Some(_), Billing::Provisioned) => return Err(messages::warm_below_provisioned(index, side)),
                (Some(_), Billing::OnDemand) => return Err(messages::warm_below_on_demand(index, side)),
            };
        }
        Ok(())
    }

    fn provision(&mut self, units: [i64; 2], index: Option<&str>, now_ms: u64) -> Result<()> {
        let Some(old) = self.provisioned.replace(units) else {
            return Ok(());
        };
        if old == units {
            return Err(messages::throughput_unchanged(index, units));
        }
        if units[0] > old[0] || units[1] > old[1] {
            self.increased_ms = Some(now_ms);
        }
        if units[0] < old[0] || units[1] < old[1] {
            self.count_decrease(now_ms);
        }
        Ok(())
    }

    fn count_decrease(&mut self, now_ms: u64) {
        self.decreases = self.decreases_today(now_ms) + 1;
        self.decreased_ms = Some(now_ms);
    }

    fn decreases_today(&self, now_ms: u64) -> u64 {
        let is_today = self.decreased_ms.is_some_and(|ms| ms / DAY_MS == now_ms / DAY_MS);
        if is_today { self.decreases } else { 0 }
    }

    /// The members that show the throughput in a description. Terraform waits until the warm throughput's status is
    /// `ACTIVE`.
    pub(super) fn describe(&self, warm_status: &str, now_ms: u64) -> Reply {
        let changes = Reply::new()
            .with_some("LastIncreaseDateTime", self.increased_ms.map(date))
            .with_some("LastDecreaseDateTime", self.decreased_ms.map(date))
            .with("NumberOfDecreasesToday", self.decreases_today(now_ms));
        let warm = Reply::new()
            .with("ReadUnitsPerSecond", Plain(self.warm[0]))
            .with("WriteUnitsPerSecond", Plain(self.warm[1]))
            .with("Status", warm_status);
        self.units_after(changes).with("WarmThroughput", warm)
    }

    /// The members that show the throughput in a backup's description.
    pub(super) fn units(&self) -> Reply {
        self.units_after(Reply::new())
    }

    /// `changes` are the first members of `ProvisionedThroughput`.
    fn units_after(&self, changes: Reply) -> Reply {
        let [read, write] = self.provisioned.unwrap_or_default();
        let provisioned = changes
            .with("ReadCapacityUnits", Plain(read))
            .with("WriteCapacityUnits", Plain(write));
        let maximum = Reply::new()
            .with_some("MaxReadRequestUnits", self.maximum[0].map(Plain))
            .with_some("MaxWriteRequestUnits", self.maximum[1].map(Plain));
        Reply::new()
            .with("ProvisionedThroughput", provisioned)
            .with_some("OnDemandThroughput", (self.maximum != [None, None]).then_some(maximum))
    }
}
