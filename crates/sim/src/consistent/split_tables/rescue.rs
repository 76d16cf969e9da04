//! What a [rescue](crate::consistent::run::rescue), which re-founds Raft groups from their survivors, must leave of
//! DynamoDB tables in a split bucket.
//!
//! All groups must agree on the schemas. If the survivors had all that was committed, everything is checked as in any
//! other run. Otherwise the table must have each append that was acknowledged before the first lost entry, the index
//! must equal the table, expired items and dropped tables must go, and all items must take writes. If a survivor lacked
//! records, only `ListTables` must still be answered.

use serde_json::json;

use crate::checkers::Violation;
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::rescue::Remains;
use crate::consistent::run::workload::Workload;
use crate::consistent::split_tables::SplitTableClients;
use crate::consistent::split_tables::requests::Request;
use crate::coverage::{RescueLoss, Situation};

impl ConsistentRun<SplitTableClients> {
    pub(in crate::consistent) fn judge_rescued_tables(
        &mut self,
        hosts: &[usize],
        remains: &Remains,
    ) -> Result<(), Violation> {
        if let Some(difference) = self.difference_in_shared_records()? {
            return Violation::new("rest", difference);
        }
        match remains.loss() {
            RescueLoss::Nothing => SplitTableClients::judge(self, hosts)?,
            RescueLoss::LatestWrites => self.judge_after_loss(hosts[0], remains.intact_until_us)?,
            RescueLoss::Records => drop(self.ask(hosts[0], "ListTables", json!({}))?),
        }
        let met = &mut self.world.coverage.met;
        met.extend(remains.lacks_shared.then_some(Situation::RescueLosesSchema));
        Ok(())
    }

    fn judge_after_loss(&mut self, host: usize, intact_until_us: u64) -> Result<(), Violation> {
        let items = self.settled_items(host)?;
        self.clients.check_items(&items, Some(intact_until_us))?;
        self.check_index(host, &items)?;
        for key in 0..3 * self.world.setup.load.keys as u64 {
            let answer = self.request(host, &Request::Append(vec![key], Some(1)))?;
            if answer.get("__type").is_some() {
                return Violation::new("availability", format!("item {key} takes no write: {answer}"));
            }
        }
        Ok(())
    }
}
