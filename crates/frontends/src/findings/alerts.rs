//! Prints the Prometheus alert rules that ship as `docs/operations/alerts.yaml`.
//!
//! A *finding* is a problem that Torc has detected, such as a full disk; a node exports each as a series of the metric
//! `torc_finding`. `table.rs` lists all kinds of findings, and each kind that names an alert becomes one rule.

use serde_json::json;

use super::table::ALL;
use super::{Alert, Condition, Kind, Source};
use crate::http::api::Severity;

const HEAD: &str = "\
# Alert rules for Prometheus: list this file under rule_files in prometheus.yml.
# `page`: somebody should look now. `ticket`: somebody should look today.
# It is printed from Torc's table of findings. `torc status` at the node gives a finding's cause.
groups:
  - name: torc
    rules:
";

/// A template that ends an alert's summary with what it is about: the first of these labels that the series has.
const SUBJECT: &str = "{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception \
     $labels.operation $labels.reason }} ({{ . }}){{ end }}";

/// The whole file.
#[must_use]
pub fn alert_rules() -> String {
    let rules = ALL.iter().filter_map(|kind| Some(rule(kind, kind.alert.as_ref()?)));
    rules.fold(HEAD.into(), |text, rule| text + &rule)
}

fn rule(kind: &Kind, alert: &Alert) -> String {
    let found = format!("torc_finding{{finding=\"{}\"}} > 0", kind.name);
    let expression = match (kind.source, alert.condition) {
        // Only `torc doctor` finds this, so no node exports it, and the rule is the kind's own expression.
        (Source::Doctor, Condition::Or(own)) => own.into(),
        // The rule fires on the kind's own expression, or else on the finding.
        (_, Condition::Or(trend)) => format!("({trend}) or on (job, instance) ({found})"),
        // Each node that has the finding gets its own alert.
        (Source::Node, _) => found,
        // All nodes report a finding about the cluster, so these two arms merge their series into one alert.
        // Routes and silences of `TorcBucketStopped` may match `first_slot`, so each group has its own alert.
        (_, Condition::Unless(other)) => format!("max by (job, bucket, first_slot) ({found} unless {other})"),
        (_, Condition::Found) => format!("max by (job, bucket) ({found})"),
    };
    let place = if kind.source == Source::Cluster {
        ""
    } else {
        "{{ $labels.instance }}: "
    };
    let severity = if kind.severity == Severity::Critical {
        "page"
    } else {
        "ticket"
    };
    let lines = [
        format!("      - alert: {}", alert.name),
        format!("        expr: {expression}"),
        format!("        for: {}", alert.after),
        format!("        labels: {{ severity: {severity}, finding: {} }}", kind.name),
        "        annotations:".into(),
        format!(
            "          summary: {}",
            json!(format!("{place}{}{SUBJECT}", kind.meaning))
        ),
        format!("          action: {}", json!(kind.remedy)),
        format!("          manual: {}", json!(format!("docs/{}", kind.manual))),
    ];
    lines.join("\n") + "\n"
}
