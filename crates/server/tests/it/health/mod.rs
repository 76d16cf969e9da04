//! Findings on real processes. Every kind in the table is provoked, and seen to come and go.

mod backlogs;
mod backups;
mod buckets;
mod clients;
mod disk;
mod doctor;
mod machines;
mod members;
mod next_start;
mod old_disks;
mod outcomes;
mod protocols;
mod security;
mod splits;
mod store_files;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use torc_frontends::findings::{Kind, alert_rules, manual_tables, table};

use crate::harness::{Cluster, Node, Settings, eventually};

const WAIT: Duration = Duration::from_secs(60);
const ALERTS: &str = "docs/operations/alerts.yaml";
const MANUAL: &str = "docs/reference/findings.md";
/// The labels that released alerts had, by finding. Operators' routes, silences and templates use them.
const RELEASED_LABELS: &[(&str, &str)] = &[
    ("member_down", "peer"),
    ("member_down", "state"),
    ("peer_unreachable", "peer"),
    ("peer_avoided", "peer"),
    ("bucket_stopped", "bucket"),
    ("bucket_degraded", "bucket"),
    ("scaling_fails", "outcome"),
    ("work_paused", "work"),
    ("certificate_expires", "for"),
    ("left_open", "exception"),
];

fn small(nodes: u16) -> Settings<'static> {
    Settings {
        nodes,
        top: "partitions = 16",
        ..Settings::default()
    }
}

/// Findings that have come. Its test fails unless it sees them go.
#[must_use]
pub struct Seen {
    kinds: Vec<&'static Kind>,
    /// The first of each kind.
    pub findings: Vec<Value>,
}

/// Waits until the node has these findings, in its status, its warnings and its metric alike.
pub fn come(node: &Node, kinds: &[&'static Kind]) -> Seen {
    come_while(node, kinds, || {})
}

/// The same for findings that come with time.
pub fn come_in_time(node: &Node, kinds: &[&'static Kind]) -> Seen {
    come_while(node, kinds, aging(node, json!({})))
}

/// The same for findings that need a push again and again.
pub fn come_while(node: &Node, kinds: &[&'static Kind], mut push: impl FnMut()) -> Seen {
    let mut findings = Vec::new();
    for kind in kinds {
        eventually(&format!("{} comes", kind.name), WAIT, || {
            push();
            let found = finding_of(node, kind);
            let found = if found.is_some() && has_series(node, kind, 1) {
                found
            } else {
                None
            };
            findings.extend(found.clone());
            found.is_some()
        });
    }
    let kinds = kinds.to_vec();
    Seen { kinds, findings }
}

impl Seen {
    pub fn go(self, node: &Node) {
        self.go_while(node, || {});
    }

    pub fn go_while(mut self, node: &Node, mut push: impl FnMut()) {
        for kind in std::mem::take(&mut self.kinds) {
            eventually(&format!("{} goes", kind.name), WAIT, || {
                push();
                finding_of(node, kind).is_none() && has_series(node, kind, 0)
            });
        }
    }

    /// For findings that linger.
    pub fn go_in_time(self, node: &Node) {
        self.go_while(node, aging(node, json!({})));
    }

    pub fn cause(&self, at: usize) -> &str {
        self.findings[at]["cause"].as_str().expect("a cause")
    }
}

impl Drop for Seen {
    fn drop(&mut self) {
        assert!(
            self.kinds.is_empty() || std::thread::panicking(),
            "{:?} never went",
            self.findings
        );
    }
}

/// Each call makes the node's findings two hours older, under these faults.
fn aging(node: &Node, mut faults: Value) -> impl FnMut() {
    let mut seconds = node.json("/v1/faults")["age_seconds"].as_u64().unwrap_or(0);
    move || {
        seconds += 7_200;
        faults["age_seconds"] = seconds.into();
        node.faults(&faults.to_string());
    }
}

fn finding_of(node: &Node, kind: &Kind) -> Option<Value> {
    let status = node.json("/v1/status");
    let list = |field: &str| status[field].as_array().expect("a list").iter();
    let found = list("findings").find(|finding| finding["name"] == kind.name)?;
    let text = |field: &str| found[field].as_str().expect("text");
    let is_warned = list("warnings").any(|warning| warning.as_str().is_some_and(|it| it.starts_with(text("cause"))));
    assert!(is_warned && text("remedy").len() > 10, "{status}");
    assert_eq!(
        (text("severity"), &text("manual")[5..]),
        (kind.severity.as_str(), kind.manual)
    );
    Some(found.clone())
}

fn has_series(node: &Node, kind: &Kind, value: u8) -> bool {
    let begin = format!("torc_finding{{finding=\"{}\",", kind.name);
    let end = format!(" {value}");
    let metrics = node.get("/metrics").text();
    let Some(series) = metrics
        .lines()
        .find(|line| line.starts_with(&begin) && line.ends_with(&end))
    else {
        return false;
    };
    if value == 1 {
        for (_, label) in RELEASED_LABELS.iter().filter(|(name, _)| *name == kind.name) {
            assert!(
                series.contains(&format!(",{label}=")),
                "{series} lacks the label {label}"
            );
        }
    }
    true
}

#[test]
fn no_alert_rule_aggregates_a_released_label_away() {
    let rules = alert_rules();
    // Only the groups of split buckets have this label, so not every series does.
    for (finding, label) in RELEASED_LABELS.iter().chain(&[("bucket_stopped", "first_slot")]) {
        let selector = format!("finding=\"{finding}\"");
        let rule = rules.lines().find(|line| line.contains(&selector)).expect("a rule");
        let kept = rule.split_once(" by (").and_then(|(_, rest)| rest.split(')').next());
        assert!(kept.is_none_or(|kept| kept.contains(label)), "{rule} drops {label}");
    }
}

/// Stops a node, changes its file, and starts it again.
fn restart_with(node: &mut Node, settings: &[(&str, &str)]) {
    node.stop();
    settings.iter().for_each(|(name, value)| node.set(name, value));
    node.start();
    node.await_ready();
}

/// A test names a kind of finding only to wait for it, and then has to see it go.
#[test]
fn every_kind_of_finding_is_provoked_by_a_test() {
    let sources = [
        include_str!("backups.rs"),
        include_str!("buckets.rs"),
        include_str!("clients.rs"),
        include_str!("disk.rs"),
        include_str!("doctor.rs"),
        include_str!("machines.rs"),
        include_str!("members.rs"),
        include_str!("next_start.rs"),
        include_str!("old_disks.rs"),
        include_str!("protocols.rs"),
        include_str!("security.rs"),
        include_str!("splits.rs"),
        include_str!("store_files.rs"),
        include_str!("../backups/s3_faults.rs"),
        include_str!("../conversion.rs"),
        include_str!("../damage.rs"),
        include_str!("../damage/at_all_nodes.rs"),
        include_str!("../merging/data.rs"),
        include_str!("../merging/site_trouble.rs"),
        include_str!("../sharing/mod.rs"),
        include_str!("../split_buckets/unasked.rs"),
        include_str!("../standby.rs"),
        include_str!("../upgrade_hold.rs"),
    ];
    let words = sources.iter().flat_map(|source| source.split("&table::").skip(1));
    let named = words.filter_map(|rest| rest.split(|c: char| !c.is_ascii_uppercase() && c != '_').next());
    let provoked = BTreeSet::from_iter(named.map(str::to_lowercase));
    assert_eq!(provoked, table::ALL.iter().map(|kind| kind.name.to_owned()).collect());
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_healthy_cluster_has_no_finding() {
    let cluster = Cluster::secured(&small(3));
    cluster[0].ask("PUT", "/v1/kv/strong/k", &[], b"v").expect(204);
    for node in &cluster.nodes {
        eventually("nothing is found", WAIT, || {
            node.json("/v1/status")["findings"] == json!([])
        });
    }
}

/// Each file's text as the table gives it. The manual's page has an introduction of its own.
fn printed(manual: &str) -> [(&'static str, String); 2] {
    let introduction = manual.split("## Found by nodes").next().unwrap_or_default();
    [
        (ALERTS, alert_rules()),
        (MANUAL, format!("{introduction}{}", manual_tables())),
    ]
}

const SHIPPED: [&str; 2] = [
    include_str!("../../../../../docs/operations/alerts.yaml"),
    include_str!("../../../../../docs/reference/findings.md"),
];

#[test]
fn the_shipped_alerts_and_the_manual_are_printed_from_the_table() {
    for ((path, text), shipped) in printed(SHIPPED[1]).into_iter().zip(SHIPPED) {
        let command = "cargo test -p torc --test it -- --ignored print_the_findings";
        assert!(
            text == shipped,
            "{path} differs from the table of findings; run `{command}`"
        );
    }
}

#[test]
#[ignore = "no test: writes to docs/"]
fn print_the_findings() {
    for (path, text) in printed(SHIPPED[1]) {
        std::fs::write(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR")), text).expect("written");
    }
}

/// Routes and silences in Alertmanager match on name and severity.
#[test]
fn the_alerts_of_earlier_releases_keep_their_names_and_severities() {
    let rules: Value = serde_saphyr::from_str(&alert_rules()).expect("YAML");
    let rules = rules["groups"][0]["rules"].as_array().expect("rules");
    let pages = "NodeDown NotReady WritesFail StoreOutOfService DamageStays MemberSuspect ContextsPruned \
        PeerAvoided Busy BucketStopped BackupOld";
    let tickets = "Slow LogDropsLines DiskReadsFail DiskFillsUp Damage ScrubOverdue BackgroundWorkPaused \
        PeerUnreachable LocalHealth ClockOff ContextsTooLong ReapingBlocked QueueStands \
        GroupWithoutMajority BucketDegraded ChangeBlocked OrdersFail CertificateEnds SecurityFileBroken \
        ManyRefusals TokensDiffer LeftOpen";
    for (names, severity) in [(pages, "page"), (tickets, "ticket")] {
        for name in names.split(' ') {
            let rule = rules.iter().find(|rule| rule["alert"] == format!("Torc{name}"));
            assert_eq!(
                rule.map(|rule| &rule["labels"]["severity"]),
                Some(&json!(severity)),
                "{name}"
            );
        }
    }
}
