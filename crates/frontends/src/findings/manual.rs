//! Prints the tables of `docs/reference/findings.md`: a row for each kind of *finding*, a problem that Torc can detect.

use super::table::ALL;
use super::{Kind, Source};

/// One table for the findings of nodes, and one for those of the command line.
#[must_use]
pub fn manual_tables() -> String {
    let table = |title: &str, is_of_doctor: bool| {
        let head = format!("## {title}\n\n| finding | severity | meaning | alert |\n|---|---|---|---|\n");
        let kinds = ALL
            .iter()
            .filter(|kind| (kind.source == Source::Doctor) == is_of_doctor);
        kinds.fold(head, |text, kind| text + &row(kind))
    };
    [table("Found by nodes", false), table("Found by the command line", true)].join("\n")
}

fn row(kind: &Kind) -> String {
    let Kind {
        name,
        severity,
        meaning,
        manual,
        ..
    } = kind;
    let alert = kind.alert.as_ref().map_or("none".into(), |alert| match alert.after {
        "0m" => format!("`{}`", alert.name),
        after => format!("`{}`, after {after}", alert.name),
    });
    format!("| [`{name}`](../{manual}) | {severity} | {meaning} | {alert} |\n")
}
