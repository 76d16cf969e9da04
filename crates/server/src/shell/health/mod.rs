//! A node's findings. A *finding* is something that is wrong with the node or its cluster now, with its cause and its
//! remedy. `/v1/status`, the metrics and `torc doctor` show them. `torc_frontends::findings` has the table of all
//! kinds.
//!
//! Most findings are derived from the node's state when somebody asks. Those about counters, loads, the next start
//! and the backup target come from periodic tasks.

mod backups;
mod buckets;
pub mod checkup;
mod cluster;
mod counters;
mod data_centres;
mod disk;
mod etcd_loads;
mod full_disk;
pub mod losses;
pub mod next_start;
mod publishing;
mod quotas;
pub mod readiness;
pub mod restarts;
mod settings;
mod splits;
pub mod standbys;
mod time_service;

use std::collections::BTreeSet;
use std::rc::Rc;

use torc_core::access::Rights;
use torc_core::base::time::{Now, Wall};
use torc_core::model::bucket::{Api, Bucket, Mode};
use torc_frontends::findings::{SUBJECT_LABELS, Source, table};
use torc_frontends::http::api::Finding;
use torc_host::config::EtcdPort;
use torc_host::security::certificate::now_seconds;
use torc_host::security::files::exceptions;

use crate::shell::measures::exposition::{Exposition, Labels};
use crate::shell::state::Shell;

/// The findings of one moment.
#[derive(Debug, Default)]
pub struct Report {
    /// The most severe first.
    pub findings: Vec<Finding>,
    /// One sentence for each finding. Scripts match on these, so their wording must not change between releases.
    pub warnings: Vec<String>,
}

impl Report {
    fn add(&mut self, finding: Finding) {
        self.add_worded(finding.cause.clone(), finding);
    }

    fn extend(&mut self, findings: impl IntoIterator<Item = Finding>) {
        findings.into_iter().for_each(|finding| self.add(finding));
    }

    /// Adds a finding whose warning says more than its cause.
    fn add_worded(&mut self, warning: String, finding: Finding) {
        self.warnings.push(warning);
        self.findings.push(finding);
    }
}

/// Starts the periodic checks, which run as long as the node.
pub fn start(shell: &Rc<Shell>) {
    tokio::task::spawn_local(publishing::keep_reporting(Rc::clone(shell)));
    tokio::task::spawn_local(etcd_loads::watch(Rc::clone(shell)));
    tokio::task::spawn_local(standbys::watch(Rc::clone(shell)));
    tokio::task::spawn_local(losses::keep_saving(Rc::clone(shell)));
    tokio::task::spawn_local(next_start::watch(Rc::clone(shell)));
    tokio::task::spawn_local(time_service::watch(Rc::clone(shell)));
    tokio::task::spawn_local(counters::watch(Rc::clone(shell)));
    tokio::task::spawn_local(backups::watch_target(Rc::clone(shell)));
}

/// The node's current findings. They name a record's key only if `rights` allow reading its bucket. They are also
/// published, so that no protocol's health call lags behind a status that somebody has seen.
pub fn report(shell: &Shell, rights: &Rights) -> Report {
    let mut report = Report::default();
    cluster::check(shell, &mut report);
    disk::check(shell, rights, &mut report);
    report.extend(next_start::finding(shell));
    backups::check(shell, &mut report);
    buckets::check(shell, &mut report);
    standbys::check(shell, &mut report);
    data_centres::check(shell, &mut report);
    quotas::check(shell, &mut report);
    check_ports(shell, &mut report);
    check_security(shell, &mut report);
    report.extend(shell.health.borrow().counters.findings(now(shell).time));
    report.extend(restarts::finding(&shell.health.borrow().restarts, uptime_ms(shell)));
    if !shell.faults.borrow().is_healed() {
        let warning = "faults are in force: POST {} to /v1/faults to heal";
        report.add_worded(warning.into(), table::FAULTS_INJECTED.found("faults are in force"));
    }
    report.findings.sort_by_key(|finding| finding.severity.rank());
    publishing::publish(shell, &report.findings);
    report
}

fn check_ports(shell: &Shell, report: &mut Report) {
    if shell.engine.borrow().node().admission().waiting > 0 {
        let cause = "clients wait for their turn, and those that wait too long are turned away";
        report.add_worded(format!("{cause}: see queues"), table::CLIENTS_WAIT.found(cause));
    }
    for why in &shell.health.borrow().closed_ports {
        report.add(table::PORT_CLOSED.found(why));
    }
    let name = &shell.shared.config.memcached.bucket;
    let ring = shell.shared.ring();
    let is_consistent =
        |bucket: &Bucket| *bucket.name == **name && (bucket.mode, bucket.api) == (Mode::Consistent, Api::Keys);
    if !name.is_empty() && !ring.catalog().iter().any(|bucket| is_consistent(bucket)) {
        let cause = format!("memcached is not served: `memcached.bucket` is '{name}', which is no consistent bucket");
        let remedy = format!("Create it: `torc bucket create {name} --mode consistent`. Or name another one.");
        report.add(table::PORT_CLOSED.found(cause).with_remedy(remedy));
    }
    for EtcdPort { port, bucket } in &shell.shared.config.etcd.ports {
        let remedy = match ring.catalog().named(bucket).map(|bucket| bucket.api) {
            Some(Api::Etcd) => continue,
            Some(Api::Keys) => "That bucket was created without `--api etcd`. Name another one in `etcd.ports`.".into(),
            None => format!("Create it: `torc bucket create {bucket} --api etcd`. Or change `etcd.ports`."),
        };
        let cause = format!("etcd's API is not served at port {port}: there is no etcd bucket '{bucket}'");
        report.add(table::PORT_CLOSED.found(cause).with_remedy(remedy));
    }
}

fn check_security(shell: &Shell, report: &mut Report) {
    let config = &shell.shared.config;
    let security = &shell.shared.security;
    report.extend(security.findings(now_seconds()));
    report.extend(exceptions(config));
    if let tokens @ 2.. = security.peer_trust().fingerprints.len() {
        let cause = format!("`token_file` has {tokens} tokens, and each admits a node");
        report.add(table::TOKEN_ROTATION_OPEN.found(cause));
    }
}

/// Runs work that may hang on a thread of its own; `None` if no thread could be started. On the runtime's blocking
/// threads it would keep the node from stopping.
async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (done, result) = tokio::sync::oneshot::channel();
    let thread = std::thread::Builder::new().name("torc-checkup".into());
    thread.spawn(move || drop(done.send(work()))).ok()?;
    result.await.ok()
}

/// How far a test has moved the findings' clocks forward, by fault injection.
fn age_ms(shell: &Shell) -> u64 {
    u64::from(shell.faults.borrow().age_seconds.unwrap_or(0)) * 1_000
}

/// The clocks by which findings are judged.
fn now(shell: &Shell) -> Now {
    let now = shell.shared.clock.now();
    let age_ms = age_ms(shell);
    Now {
        time: now.time.plus_ms(age_ms),
        wall: Wall(shell.shared.agreed_wall(now).0 + age_ms),
    }
}

fn uptime_ms(shell: &Shell) -> u64 {
    shell.shared.started.elapsed().as_millis() as u64 + age_ms(shell)
}

/// Adds the metric `torc_finding`: a series of 1 for each finding and subject, and one of 0 for each kind that has
/// none.
pub fn expose(shell: &Shell, exposition: &mut Exposition) {
    let findings = report(shell, &Rights::Unauthenticated).findings;
    let mut series = Vec::new();
    for kind in table::ALL.iter().filter(|kind| kind.source != Source::Doctor) {
        let labels: Labels = vec![("finding", kind.name.into()), ("severity", kind.severity.to_string())];
        let subjects = BTreeSet::from_iter(findings.iter().filter(|it| it.is(kind)).map(|it| &it.subject));
        if subjects.is_empty() {
            series.push((labels.clone(), 0.0));
        }
        for subject in subjects {
            let named = SUBJECT_LABELS
                .iter()
                .filter_map(|label| Some((*label, subject.get(*label)?.clone())));
            series.push((labels.iter().cloned().chain(named).collect(), 1.0));
        }
    }
    exposition.gauges("torc_finding", "1 while the node has this finding", series);
}
