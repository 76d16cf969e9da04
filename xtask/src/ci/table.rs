//! The table at the end of a run, and whether the run is green.

use std::fmt::Write as _;

use anyhow::ensure;

use super::outcome::{Outcome, Record};

/// A row for each step. Of a failure it has only the first line; the rest was printed when the step ended.
pub fn format(rows: &[Record]) -> String {
    let width = rows.iter().map(|row| row.step.len()).max().unwrap_or(0).max(4);
    let mut text = format!("{:width$}  {:14}  seconds\n", "step", "outcome");
    for row in rows {
        let step = &row.step;
        let outcome = row.outcome.in_words();
        let seconds = row.seconds;
        let mut details = row.detail.lines();
        let first = details.next().unwrap_or_default();
        let line = format!("{step:width$}  {outcome:14}  {seconds:7.1}  {first}");
        let _ = writeln!(text, "{}", line.trim_end());
        if row.outcome == Outcome::NotRun {
            for detail in details {
                let _ = writeln!(text, "{:width$}  {:23}  {detail}", "", "");
            }
        }
    }
    text
}

/// Counts the outcomes. It is an error if a step failed, or if one did not run although `must_all_run`.
pub fn verdict(rows: &[Record], must_all_run: bool) -> anyhow::Result<String> {
    let with = |outcome| {
        let rows = rows.iter().filter(move |row| row.outcome == outcome);
        Vec::from_iter(rows.map(|row| row.step.as_str()))
    };
    let failed = with(Outcome::Failed);
    let not_run = with(Outcome::NotRun);
    let passed = rows.len() - failed.len() - not_run.len();
    let mut summary = format!("ci: {passed} of {} steps passed", rows.len());
    for (how, names) in [("failed", &failed), ("not run", &not_run)] {
        if !names.is_empty() {
            let _ = write!(summary, "; {} {how}: {}", names.len(), names.join(", "));
        }
    }
    ensure!(failed.is_empty() && (not_run.is_empty() || !must_all_run), summary);
    Ok(summary)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::not_run::NotRun;

    #[test]
    fn what_did_not_run_is_counted_and_named_and_fails_only_a_strict_run() {
        let why = anyhow::Error::new(NotRun("1 test\nb::c: it needs root".to_owned())).context("in part");
        let rows = [
            Record::new("a", Ok(String::new()), 1.0),
            Record::new("b", Err(why), 2.0),
        ];
        let summary = "ci: 1 of 2 steps passed; 1 not run: b";
        assert_eq!(verdict(&rows, false).expect("nothing failed"), summary);
        assert_eq!(verdict(&rows, true).expect_err("it is strict").to_string(), summary);
        let expected = [
            "step  outcome         seconds",
            "a     passed              1.0",
            "b     NOT RUN             2.0  in part: 1 test",
            "                               b::c: it needs root",
        ];
        assert_eq!(Vec::from_iter(format(&rows).lines()), expected);
    }
}
