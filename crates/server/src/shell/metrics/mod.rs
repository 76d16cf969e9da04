//! Metrics: the content of `/metrics`, gathered at scrape time.

pub mod accounts;
mod background;
mod backups;
mod cluster;
mod coordination;
mod groups;
mod peers;
mod security;
pub mod slow;
pub mod stats;
mod store;

use torc_frontends::requests::{Operation, RequestCounts, Verdict};

use crate::shell::clients::State;
use crate::shell::measures::exposition::{Exposition, Labels};
use crate::shell::measures::requests::{RequestMeasures, histogram};
use crate::shell::state::Shell;
use crate::shell::system::process;
use crate::shell::{autoscaler, health};

/// The Prometheus text of this moment.
pub fn text(shell: &Shell) -> String {
    let mut exposition = Exposition::default();
    let engine = shell.engine.borrow();
    requests(shell.shared.requests(), &engine.measures, &mut exposition);
    shell.shared.dynamodb.expose(engine.now().time, &mut exposition);
    accounts::expose(&engine, &shell.shared.dynamodb, &mut exposition);
    shell.shared.etcd.expose(&mut exposition);
    coordination::coordination(engine.node(), &mut exposition);
    background::background(engine.node(), engine.now().time, &mut exposition);
    cluster::cluster(engine.node(), &mut exposition);
    groups::groups(engine.node(), &mut exposition);
    peers::overload(shell, &mut exposition);
    peers::peers(shell, &mut exposition);
    clients(shell, &mut exposition);
    store::store(&engine.store().stats(), &mut exposition);
    drop(engine);
    autoscaler::expose(shell, &mut exposition);
    backups::backups(&shell.shared, &mut exposition);
    security::security(&shell.shared, &mut exposition);
    process(shell, &mut exposition);
    health::expose(shell, &mut exposition);
    exposition.text()
}

fn requests(requests: &RequestCounts, measures: &RequestMeasures, exposition: &mut Exposition) {
    let mut counts = Vec::new();
    let mut latencies = Vec::new();
    for operation in Operation::ALL {
        for verdict in Verdict::ALL {
            let labels: Labels = vec![
                ("operation", operation.name().into()),
                ("outcome", verdict.name().into()),
            ];
            counts.push((labels, requests.get(operation, verdict)));
        }
        let labels: Labels = vec![("operation", operation.name().into())];
        latencies.push((labels, histogram(measures.latency(operation))));
    }
    exposition.counters("torc_requests", "Client requests by operation and outcome", counts);
    exposition.histograms(
        "torc_request_duration_seconds",
        "From a request understood to its answer",
        latencies,
    );
    let siblings = ["0", "1", "2", "3-10", "more"];
    let reads = siblings.into_iter().zip(measures.siblings);
    exposition.counters(
        "torc_read_siblings",
        "Reads by the number of siblings they found",
        reads
            .map(|(siblings, count)| (vec![("siblings", siblings.into())], count))
            .collect(),
    );
    let events = measures
        .notices()
        .map(|(event, count)| (vec![("event", event.into())], count));
    exposition.counters("torc_events", "Events that the log tells of", events.collect());
}

fn clients(shell: &Shell, exposition: &mut Exposition) {
    exposition.gauge(
        "torc_requests_in_flight",
        "Client requests that wait for their answer",
        shell.engine.borrow().requests_in_flight() as f64,
    );
    exposition.gauge(
        "torc_request_bytes_in_flight",
        "Bytes of requests and answers that client connections hold, beyond the little that each may",
        shell.shared.clients.memory_budget.taken() as f64,
    );
    let accepted = shell.shared.clients.accepted();
    let refused = shell.shared.clients.refused();
    exposition.gauge(
        "torc_client_connections",
        "Open client connections",
        shell.shared.clients.open() as f64,
    );
    let watchers = shell.shared.clients.watchers.load(std::sync::atomic::Ordering::Relaxed);
    exposition.gauge("torc_watchers", "Open watches", watchers as f64);
    let by_shard = shell.shared.clients.open_by_shard().enumerate();
    exposition.gauges(
        "torc_shard_client_connections",
        "Open client connections of each shard; the first, which runs the core, has some only if it is alone",
        by_shard
            .map(|(shard, open)| (vec![("shard", shard.to_string())], open as f64))
            .collect(),
    );
    exposition.counter(
        "torc_client_connections_accepted",
        "Client connections accepted",
        accepted,
    );
    exposition.counter(
        "torc_client_connections_refused",
        "Client connections above the limit",
        refused,
    );
    exposition.counters(
        "torc_client_connections_timed_out",
        "Client connections ended because nothing was asked, a request did not arrive or answers were not read for too \
         long",
        shell
            .shared
            .clients
            .timed_out()
            .filter(|&(state, _)| state != State::Waiting)
            .map(|(state, count)| (vec![("state", state.name().to_owned())], count))
            .collect(),
    );
}

fn process(shell: &Shell, exposition: &mut Exposition) {
    exposition.gauge(
        "torc_uptime_seconds",
        "Since this process began to serve",
        shell.shared.started.elapsed().as_secs_f64(),
    );
    exposition.gauge(
        "torc_resident_memory_bytes",
        "Resident memory of this process",
        process::resident_bytes() as f64,
    );
    exposition.counter_of(
        "torc_cpu_seconds",
        "CPU time of this process, user and system",
        process::cpu_seconds(),
    );
    exposition.counters_of(
        "torc_thread_cpu_seconds",
        "CPU time of this process by thread: the node's, which runs the core, its shards', the store's",
        process::thread_cpu_seconds()
            .into_iter()
            .map(|(thread, seconds)| (vec![("thread", thread)], seconds))
            .collect(),
    );
    exposition.counter_of(
        "torc_log_dropped_lines",
        "Lines that the log has dropped because its reader or disk did not keep up",
        crate::logging::dropped_lines() as f64,
    );
    let labels = vec![("version", env!("CARGO_PKG_VERSION").to_owned())];
    exposition.gauges("torc_build_info", "The version that runs", vec![(labels, 1.0)]);
}
