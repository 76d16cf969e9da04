//! `[scaling]`: when the cluster grows and shrinks by itself, and what starts and stops its machines.

use http::Uri;
use serde::{Deserialize, Serialize};
use torc_core::cluster::scaling::{Limits, ScalingMode, Times};

use super::problem::Problem;

/// `fields.rs` says what each field is for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[allow(missing_docs)]
pub struct ScalingConfig {
    pub mode: String,
    pub min: usize,
    pub max: usize,
    pub busy_percent_max: u8,
    pub disk_percent_max: u8,
    pub grow_after_seconds: u64,
    pub rest_seconds: u64,
    pub shrink_after_seconds: u64,
    pub command: String,
    pub webhook: String,
    pub kubernetes: String,
}

/// What starts and stops machines.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Executor {
    /// A line for `sh`.
    Command(String),
    /// A URL that gets a POST.
    Webhook(Uri),
    /// The scale subresource of a StatefulSet, behind `kubectl proxy`.
    KubernetesProxy(Uri),
    /// The name of a StatefulSet in the pod's own namespace.
    StatefulSet(String),
}

impl Default for ScalingConfig {
    fn default() -> Self {
        let limits = Limits::new(3, 9);
        Self {
            mode: "off".into(),
            min: limits.nodes_min,
            max: limits.nodes_max,
            busy_percent_max: (limits.busy.most * 100.0).round() as u8,
            disk_percent_max: (limits.disk.most * 100.0).round() as u8,
            grow_after_seconds: limits.times.grow_after_ms / 1_000,
            rest_seconds: limits.times.rest_ms / 1_000,
            shrink_after_seconds: limits.times.shrink_after_ms / 1_000,
            command: String::new(),
            webhook: String::new(),
            kubernetes: String::new(),
        }
    }
}

impl ScalingConfig {
    /// The autoscaler's mode; `None` if it is off.
    pub fn mode(&self) -> Option<ScalingMode> {
        match self.mode.as_str() {
            "propose" => Some(ScalingMode::Propose),
            "apply" => Some(ScalingMode::Apply),
            _ => None,
        }
    }

    /// The autoscaler's limits.
    pub fn limits(&self) -> Limits {
        let usual = Limits::new(self.min, self.max);
        Limits {
            busy: usual.busy.up_to(f64::from(self.busy_percent_max) / 100.0),
            disk: usual.disk.up_to(f64::from(self.disk_percent_max) / 100.0),
            times: Times {
                grow_after_ms: self.grow_after_seconds * 1_000,
                rest_ms: self.rest_seconds * 1_000,
                shrink_after_ms: self.shrink_after_seconds * 1_000,
            },
            ..usual
        }
    }

    /// The executor that the settings name, if any.
    pub fn executor(&self) -> Option<Executor> {
        let command = (!self.command.is_empty()).then(|| Executor::Command(self.command.clone()));
        let webhook = plain_url(&self.webhook).map(Executor::Webhook);
        command
            .or(webhook)
            .or(plain_url(&self.kubernetes).map(Executor::KubernetesProxy))
            .or(self.stateful_set().map(|name| Executor::StatefulSet(name.to_owned())))
    }

    /// The name in `statefulset/NAME`. It goes into paths of the API.
    pub fn stateful_set(&self) -> Option<&str> {
        let name = self.kubernetes.strip_prefix("statefulset/")?;
        let is_end = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let is_label = name.len() <= 63 && name.chars().all(|c| is_end(c) || c == '-');
        (is_label && name.starts_with(is_end) && name.ends_with(is_end)).then_some(name)
    }

    pub(super) fn validate(&self, problems: &mut Vec<Problem>) {
        if self.min > self.max {
            let what = format!("`scaling.min` is {} and `scaling.max` is {}", self.min, self.max);
            problems.push(Problem::new(
                what,
                "no number of nodes lies between them",
                "raise `scaling.max`",
            ));
        }
        let times = [self.grow_after_seconds, self.rest_seconds, self.shrink_after_seconds];
        if !times.is_sorted() {
            problems.push(Problem::new(
                format!("`scaling.grow_after_seconds`, `rest_seconds` and `shrink_after_seconds` are {times:?}"),
                "each of these times contains the one before",
                "make each at least as long as the one before",
            ));
        }
        if !self.webhook.is_empty() && plain_url(&self.webhook).is_none() {
            problems.push(Problem::new(
                "`scaling.webhook` is no URL of the form http://HOST:PORT/PATH",
                "a webhook is called without TLS and without a password",
                "name a local proxy, or call curl in `scaling.command`",
            ));
        }
        if !self.kubernetes.is_empty() && plain_url(&self.kubernetes).is_none() && self.stateful_set().is_none() {
            problems.push(Problem::new(
                "`scaling.kubernetes` names no StatefulSet",
                "it is statefulset/NAME, with lower-case letters, digits and hyphens",
                "write it like \"statefulset/torc\", or give the http:// URL of its scale at a `kubectl proxy`",
            ));
        }
        let named = [&self.command, &self.webhook, &self.kubernetes]
            .iter()
            .filter(|text| !text.is_empty())
            .count();
        if named > 1 || (named == 0 && self.mode() == Some(ScalingMode::Apply)) {
            problems.push(Problem::new(
                format!("`[scaling]` names {named} executors"),
                "it takes one to start and stop machines",
                "set one of `command`, `webhook` and `kubernetes`",
            ));
        }
    }
}

fn plain_url(text: &str) -> Option<Uri> {
    let url: Uri = text.parse().ok()?;
    (url.scheme_str() == Some("http") && !url.authority()?.as_str().contains('@')).then_some(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_do_not_fit_together_are_problems() {
        for (text, count) in [
            ("mode = 'propose'", 0),
            ("mode = 'apply'\nwebhook = 'http://fleet/scale'", 0),
            ("mode = 'apply'", 1),
            ("command = 'true'\nkubernetes = 'https://api/scale'", 2),
            ("mode = 'apply'\nkubernetes = 'statefulset/torc-2'", 0),
            ("kubernetes = 'statefulset/../pods'", 1),
            ("kubernetes = 'statefulset/'", 1),
            ("min = 10\nrest_seconds = 5", 2),
        ] {
            let mut problems = Vec::new();
            toml::from_str::<ScalingConfig>(text)
                .expect("TOML")
                .validate(&mut problems);
            assert_eq!(problems.len(), count, "{text}: {problems:?}");
        }
    }
}
