//! What a [rescue](crate::consistent::rescue) must leave of split tables.
//!
//! If the survivors had all that was committed, everything is checked as in any other run. Else the table must have
//! each append that was acknowledged before the first lost entry, all items must take writes, and an index that is
//! built anew must equal the table. If a survivor lacked records, or a change of a table that other groups have, the
//! pool must still answer.

use serde_json::json;

use super::Clients;
use super::requests::{INDEX, Request, TABLE};
use crate::checkers::Violation;
use crate::consistent::Run;
use crate::consistent::rescue::Remains;
use crate::consistent::workload::Workload;
use crate::coverage::{Loss, Situation};

/// All seeds from this one up end with a rescue of the pool.
pub const RESCUE_SEEDS_FROM: u64 = 7_500_000_000;

impl Run<Clients> {
    pub(in crate::consistent) fn judge_rescued_tables(
        &mut self,
        hosts: &[usize],
        remains: &Remains,
    ) -> Result<(), Violation> {
        match remains.loss() {
            Loss::Nothing => Clients::judge(self, hosts),
            Loss::LatestWrites if remains.lacks_shared && self.difference_in_shared_records()?.is_some() => {
                self.world.coverage.met.insert(Situation::RescueTearsSchema);
                self.ask(hosts[0], "ListTables", json!({})).map(drop)
            }
            Loss::LatestWrites => self.judge_after_loss(hosts[0], remains.intact_until_us),
            Loss::Records => self.ask(hosts[0], "ListTables", json!({})).map(drop),
        }
    }

    fn judge_after_loss(&mut self, host: usize, intact_until_us: u64) -> Result<(), Violation> {
        if let Some(difference) = self.difference_in_shared_records()? {
            return Violation::new("rest", difference);
        }
        self.request(host, &Request::Create)?;
        if !self.clients.has_dropped_index {
            self.request(host, &Request::DropIndex)?;
            let table = self.ask(host, "DescribeTable", json!({"TableName": TABLE}))?;
            if table["Table"]["GlobalSecondaryIndexes"][0]["IndexName"] == INDEX {
                return Violation::new("rest", format!("the index is still there: {table}"));
            }
            self.clients.has_dropped_index = true;
            for key in 0..3 * self.world.setup.load.keys as u64 {
                let answer = self.request(host, &Request::Append(vec![key], Some(1)))?;
                if answer.get("__type").is_some() {
                    return Violation::new("availability", format!("item {key} takes no write: {answer}"));
                }
            }
        }
        let items = self.settled_items(host)?;
        self.clients.check_items(&items, Some(intact_until_us))?;
        self.check_index(host, &items).map(drop)
    }
}
