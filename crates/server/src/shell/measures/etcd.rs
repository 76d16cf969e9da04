//! Metrics of etcd's API. The threads that serve clients count them, since the core sees only jobs.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use torc_etcd::Code;
use torc_etcd::protocol::methods::Method;

use crate::shell::measures::exposition::Exposition;
use crate::shell::measures::requests::{Latency, histogram};

#[derive(Debug, Default)]
pub struct EtcdMeasures {
    buckets: Mutex<BTreeMap<String, Methods>>,
    pub watch_streams: AtomicU64,
}

type Methods = BTreeMap<Method, OfMethod>;

#[derive(Debug, Default)]
struct OfMethod {
    requests: u64,
    errors: BTreeMap<Code, u64>,
    latency: Latency,
}

impl EtcdMeasures {
    /// Counts a request. A stream counts as one, which takes until its response begins.
    pub fn answered(&self, bucket: &str, method: Method, error: Option<Code>, took_us: u64) {
        let mut buckets = self.buckets();
        let methods = match buckets.get_mut(bucket) {
            Some(methods) => methods,
            None => buckets.entry(bucket.to_owned()).or_default(),
        };
        let counted = methods.entry(method).or_default();
        counted.requests += 1;
        counted.latency.add(took_us);
        if let Some(code) = error {
            *counted.errors.entry(code).or_default() += 1;
        }
    }

    pub fn expose(&self, exposition: &mut Exposition) {
        let mut requests = Vec::new();
        let mut errors = Vec::new();
        let mut latencies = Vec::new();
        for (bucket, methods) in &*self.buckets() {
            for (method, counted) in methods {
                let labels = vec![("bucket", bucket.clone()), ("method", method.name().to_owned())];
                requests.push((labels.clone(), counted.requests));
                for (code, count) in &counted.errors {
                    errors.push(([&labels[..], &[("code", format!("{code:?}"))]].concat(), *count));
                }
                latencies.push((labels, histogram(&counted.latency)));
            }
        }
        exposition.counters("torc_etcd_requests", "Requests of etcd's API", requests);
        let help = "Requests of etcd's API that have failed, by gRPC's status code";
        exposition.counters("torc_etcd_errors", help, errors);
        let help = "From the head of a request of etcd's API to that of its response";
        exposition.histograms("torc_etcd_request_duration_seconds", help, latencies);
        let streams = self.watch_streams.load(Ordering::Relaxed);
        exposition.gauge(
            "torc_etcd_watch_streams",
            "Open watch streams of etcd's API",
            streams as f64,
        );
    }

    fn buckets(&self) -> MutexGuard<'_, BTreeMap<String, Methods>> {
        self.buckets.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
