//! Metrics of DynamoDB's operations. The threads that serve clients count them, since the core sees only a compiled
//! call, and knows neither its operation nor its tables.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use torc_core::base::time::Time;
use torc_dynamodb::{Need, Operation, Response};
use torc_frontends::dynamodb::{bucket_of, error_name};

use crate::shell::measures::exposition::Exposition;
use crate::shell::measures::requests::{Latency, histogram};

/// The most tables that have a metric series. Further tables are not counted until others fall idle.
const TABLES_MAX: usize = 1_000;
/// A table's series is dropped after this long without a request, since another node may have deleted the table.
const TABLE_IDLE_MS_MAX: u64 = 3_600_000;
/// Bounds the error names per operation, which come from a peer's reply. DynamoDB has fewer exceptions than this.
const ERRORS_MAX: usize = 64;

#[derive(Debug, Default)]
pub struct DynamoDbMeasures(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    operations: BTreeMap<&'static str, OfOperation>,
    /// For each table, its number of requests and the time of the last.
    tables: BTreeMap<String, (u64, Time)>,
}

#[derive(Debug, Default)]
struct OfOperation {
    requests: u64,
    errors: BTreeMap<String, u64>,
    latency: Latency,
}

impl DynamoDbMeasures {
    /// Counts a request that was refused before its body was parsed.
    pub fn refused(&self, target: &str, response: &Response) {
        let name = Operation::of_target(target).map_or("unknown", |operation| operation.name);
        self.counts().operation(name, response);
    }

    /// Counts a request for its operation and for each table in `needs`. A table gets a series only once a response
    /// proves that it exists, and loses it when it is gone.
    pub fn answered(&self, operation: &'static str, needs: &[Need], response: &Response, began: Time, now: Time) {
        let mut counts = self.counts();
        let took_us = now.0.saturating_sub(began.0);
        counts.operation(operation, response).latency.add(took_us);
        let error = error_name(response);
        let is_gone = match error {
            None => operation == "DeleteTable",
            Some(error) => error == "ResourceNotFoundException" && needs.iter().all(|it| it.table == needs[0].table),
        };
        // A batch of statements succeeds even if its tables don't exist.
        let exists = match error {
            None => operation != "BatchExecuteStatement",
            Some(error) => error == "ConditionalCheckFailedException",
        };
        for (at, Need { table, .. }) in needs.iter().enumerate() {
            if is_gone {
                counts.tables.remove(table);
            } else if !needs[..at].iter().any(|earlier| earlier.table == *table) {
                counts.table(table, exists, now);
            }
        }
    }

    /// True if a response at this node has proved that the table exists.
    pub fn knows(&self, table: &str) -> bool {
        self.counts().tables.contains_key(table)
    }

    pub fn expose(&self, now: Time, exposition: &mut Exposition) {
        let mut counts = self.counts();
        (counts.tables).retain(|_, (_, last)| last.ms_until(now) < TABLE_IDLE_MS_MAX);
        let mut requests = Vec::new();
        let mut errors = Vec::new();
        let mut latencies = Vec::new();
        for (name, counted) in &counts.operations {
            let operation = ("operation", (*name).to_owned());
            requests.push((vec![operation.clone()], counted.requests));
            for (error, count) in &counted.errors {
                errors.push((vec![operation.clone(), ("error", error.clone())], *count));
            }
            latencies.push((vec![operation], histogram(&counted.latency)));
        }
        exposition.counters("torc_dynamodb_requests", "DynamoDB requests by operation", requests);
        exposition.counters(
            "torc_dynamodb_errors",
            "DynamoDB requests that were answered with an exception",
            errors,
        );
        exposition.histograms(
            "torc_dynamodb_request_duration_seconds",
            "From a DynamoDB request's last byte to its response",
            latencies,
        );
        let tables = (counts.tables.iter()).map(|(table, (count, _))| (vec![("bucket", bucket_of(table))], *count));
        exposition.counters(
            "torc_dynamodb_table_requests",
            "DynamoDB requests by table",
            tables.collect(),
        );
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Counts {
    fn operation(&mut self, name: &'static str, response: &Response) -> &mut OfOperation {
        let counted = self.operations.entry(name).or_default();
        counted.requests += 1;
        if let Some(error) = error_name(response)
            && (counted.errors.len() < ERRORS_MAX || counted.errors.contains_key(error))
        {
            *counted.errors.entry(error.to_owned()).or_default() += 1;
        }
        counted
    }

    fn table(&mut self, name: &str, exists: bool, now: Time) {
        if let Some((count, last)) = self.tables.get_mut(name) {
            *count += 1;
            *last = now;
        } else if exists && self.tables.len() < TABLES_MAX {
            self.tables.insert(name.to_owned(), (1, now));
        }
    }
}
