//! The table of findings as Prometheus's alert rules: `docs/operations/alerts.yaml`.

use serde_json::json;

use super::table::ALL;
use super::{Alert, Kind, Source};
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
const SUBJECT: &str =
    "{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception }} ({{ . }}){{ end }}";

/// The whole file.
#[must_use]
pub fn alert_rules() -> String {
    let rules = ALL.iter().filter_map(|kind| Some(rule(kind, kind.alert.as_ref()?)));
    rules.fold(HEAD.into(), |text, rule| text + &rule)
}

fn rule(kind: &Kind, alert: &Alert) -> String {
    let series = format!("torc_finding{{finding=\"{}\"}}", kind.name);
    let (found, place) = match kind.source {
        Source::Node => (Some(format!("{series} > 0")), "{{ $labels.instance }}: "),
        Source::Cluster => (Some(format!("max by (job, bucket, first_slot) ({series}) > 0")), ""),
        Source::Doctor => (None, "{{ $labels.instance }}: "),
    };
    let expression = match (found, alert.trend) {
        // Both conditions make one alert, which lasts as long as either holds.
        (Some(found), Some(trend)) => format!("max by (job, instance) (({found}) or ({trend}))"),
        (found, trend) => found.or(trend.map(String::from)).unwrap_or_default(),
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
