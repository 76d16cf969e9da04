//! Which pod a rollout may replace next, as far as Kubernetes can tell. No IO happens here.

use serde_json::Value;

/// The name of the container that runs the node.
pub const CONTAINER: &str = "torc";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum State {
    Missing,
    Terminating,
    /// The node's container does not run.
    Down,
    Unready,
    Ready,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pod {
    pub name: String,
    pub uid: String,
    pub state: State,
    /// When the readiness last changed, by the kubelet's clock. It reveals a change that came and went between two
    /// polls.
    pub transition: String,
    /// The pod is of an earlier revision of the StatefulSet.
    pub is_outdated: bool,
    /// The pod has been in its state for the StatefulSet's `minReadySeconds`.
    pub is_steady: bool,
}

impl Pod {
    /// Reads the API's object, which is null for a missing pod. The caller sets `is_steady`.
    pub fn of(name: String, object: &Value, revision: &Value) -> Self {
        let metadata = &object["metadata"];
        let status = &object["status"];
        let ready = row(&status["conditions"], "type", "Ready");
        let container = &row(&status["containerStatuses"], "name", CONTAINER)["state"];
        let state = if object.is_null() {
            State::Missing
        } else if !metadata["deletionTimestamp"].is_null() {
            State::Terminating
        } else if status["phase"] != "Running"
            || container["waiting"].is_object()
            || container["terminated"].is_object()
        {
            State::Down
        } else if ready["status"] == "True" {
            State::Ready
        } else {
            State::Unready
        };
        Self {
            name,
            uid: metadata["uid"].as_str().unwrap_or_default().to_owned(),
            state,
            transition: ready["lastTransitionTime"].as_str().unwrap_or_default().to_owned(),
            is_outdated: !object.is_null() && metadata["labels"]["controller-revision-hash"] != *revision,
            is_steady: false,
        }
    }

    /// What about this pod forbids stopping any ready pod; `None` if it is ready and steady.
    fn obstacle(&self) -> Option<String> {
        let what = match self.state {
            State::Missing => "does not exist",
            State::Terminating => "is terminating",
            State::Down => "is not running",
            State::Unready => "is not ready",
            State::Ready if !self.is_steady => "has not been ready for long enough",
            State::Ready => return None,
        };
        Some(format!("{} {what}", self.name))
    }
}

/// The object of a list that has this value in a field, or null.
fn row<'a>(list: &'a Value, field: &str, value: &str) -> &'a Value {
    let mut rows = list.as_array().into_iter().flatten();
    rows.find(|row| row[field] == value).unwrap_or(&Value::Null)
}

#[derive(PartialEq, Eq, Debug)]
pub enum Step<'a> {
    /// Delete this pod without running `torc cluster may-stop`. Being down or unready, it adds to no quorum, and the
    /// new revision may be what mends it.
    Delete(&'a Pod),
    /// Evict the first of these pods for which `torc cluster may-stop` says that the quorums can spare its node.
    Ask(Vec<&'a Pod>),
    /// Wait, for this reason.
    Wait(String),
}

/// The next step for all pods of the StatefulSet, which come in the order of their numbers.
pub fn next(pods: &[Pod]) -> Step<'_> {
    let outdated = || pods.iter().rev().filter(|pod| pod.is_outdated);
    let down = outdated().find(|pod| pod.state == State::Down);
    let unready = outdated().find(|pod| pod.state == State::Unready && can_spare(pod, pods));
    // Delete nothing while the new revision fails to run and the old one runs: an old pod that is down for a moment
    // would recover by itself, but its replacement would not.
    let is_revision_broken = pods.iter().any(|pod| !pod.is_outdated && pod.state == State::Down)
        && outdated().any(|pod| matches!(pod.state, State::Ready | State::Unready));
    if let Some(pod) = down.or(unready)
        && !is_revision_broken
    {
        return Step::Delete(pod);
    }
    // A revision that never gets ready must cost only one node, even where `may-stop` would allow a second.
    let obstacles = Vec::from_iter(pods.iter().filter_map(Pod::obstacle));
    if !obstacles.is_empty() {
        return Step::Wait(obstacles.join(", "));
    }
    match outdated().next() {
        Some(_) => Step::Ask(outdated().collect()),
        None => Step::Wait("the StatefulSet's status does not show yet that all pods are current".into()),
    }
}

/// True if this running but unready pod may be deleted. A node that runs may be unready only because the others are
/// away. So such nodes stop one at a time, and the last one that runs stays.
fn can_spare(unready: &Pod, pods: &[Pod]) -> bool {
    let is_calm = pods.iter().all(|pod| pod.is_steady && pod.state != State::Terminating);
    let mut others = pods.iter().filter(|pod| pod.name != unready.name);
    is_calm && (pods.len() == 1 || others.any(|pod| matches!(pod.state, State::Ready | State::Unready)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The step for pods such as "old ready" or "new down just", where `just` is the opposite of steady.
    fn step(pods: &[&str]) -> String {
        let pods = pods.iter().enumerate().map(|(number, words)| Pod {
            name: format!("t-{number}"),
            uid: String::new(),
            state: match words.split(' ').nth(1) {
                Some("ready") => State::Ready,
                Some("unready") => State::Unready,
                Some("down") => State::Down,
                Some("terminating") => State::Terminating,
                _ => State::Missing,
            },
            transition: String::new(),
            is_outdated: words.starts_with("old"),
            is_steady: !words.ends_with("just"),
        });
        match next(&pods.collect::<Vec<_>>()) {
            Step::Delete(pod) => format!("delete {}", pod.name),
            Step::Ask(pods) => format!("ask {}", Vec::from_iter(pods.iter().map(|pod| &*pod.name)).join(" ")),
            Step::Wait(why) => why,
        }
    }

    #[test]
    fn ready_pods_are_asked_from_the_highest_down_and_only_while_all_are_steady() {
        assert_eq!(step(&["old ready", "old ready", "new ready"]), "ask t-1 t-0");
        assert_eq!(step(&["old ready"]), "ask t-0");
        for (first, why) in [
            ("new down", "t-0 is not running"),
            ("new unready", "t-0 is not ready"),
            ("new ready just", "t-0 has not been ready for long enough"),
            ("old terminating", "t-0 is terminating"),
            ("new missing", "t-0 does not exist"),
        ] {
            assert_eq!(step(&[first, "old ready", "old ready"]), why);
        }
    }

    #[test]
    fn a_broken_revision_is_replaced_by_the_next_one_whatever_else_is_down() {
        assert_eq!(step(&["old down just", "old ready", "old ready"]), "delete t-0");
        assert_eq!(step(&["old terminating", "old unready", "old down"]), "delete t-2");
        assert_eq!(step(&["old ready", "old unready", "old ready"]), "delete t-1");
        assert_eq!(step(&["old unready", "old unready", "new unready"]), "delete t-1");
        assert_eq!(step(&["old unready"]), "delete t-0");
    }

    #[test]
    fn a_revision_that_does_not_run_takes_no_second_pod() {
        assert_eq!(
            step(&["old ready", "old down just", "new down"]),
            "t-1 is not running, t-2 is not running"
        );
    }

    #[test]
    fn a_running_node_stays_if_it_is_the_last_or_while_anything_changes() {
        for pods in [
            ["new down", "old unready", "new down"],
            ["new down", "old unready", "new unready just"],
            ["old unready", "old unready", "old terminating"],
            ["old ready", "old unready just", "old ready"],
        ] {
            assert!(step(&pods).contains("t-1 is not ready"), "{pods:?}");
        }
    }

    #[test]
    fn a_container_that_waits_for_its_restart_is_down_although_its_pod_runs() {
        let pod = |container: Value, ready: &str| {
            let object = json!({
                "metadata": {"uid": "u", "labels": {"controller-revision-hash": "t-a"}},
                "status": {
                    "phase": "Running",
                    "conditions": [{"type": "Initialized", "status": "True"}, {"type": "Ready", "status": ready}],
                    "containerStatuses": [{"name": "proxy", "state": {}}, {"name": "torc", "state": container}],
                },
            });
            let pod = Pod::of("t-0".into(), &object, &json!("t-b"));
            (pod.state, pod.is_outdated)
        };
        assert_eq!(pod(json!({"waiting": {}}), "False"), (State::Down, true));
        assert_eq!(pod(json!({"running": {}}), "False"), (State::Unready, true));
        assert_eq!(pod(json!({"running": {}}), "True"), (State::Ready, true));
        assert_eq!(Pod::of("t-0".into(), &Value::Null, &json!("t-b")).state, State::Missing);
    }
}
