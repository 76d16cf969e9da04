//! The table of findings as Prometheus's alert rules: `docs/operations/alerts.yaml`.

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

/// Names what a finding is about, by whichever of these labels it has.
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
        (Source::Doctor, Condition::Or(own)) => own.into(),
        (_, Condition::Or(trend)) => format!("({trend}) or on (job, instance) ({found})"),
        (Source::Node, _) => found,
        (_, Condition::Unless(other)) => format!("max by (job, bucket) ({found} unless {other})"),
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
