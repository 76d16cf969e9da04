//! Whether a rollout may stop a ready node. It may if `torc cluster may-stop` agrees. A node that some bucket always
//! needs gets no such yes, and may stop once that fails no request that waiting could save.

use serde_json::Value;
use torc_frontends::findings::table::DISK_FULL;

use crate::kubernetes::exec::Exit;

/// `run` runs a command in the node's pod. `Ok`: stop the node, with a remark for the log. `Err`: why it must keep
/// running.
pub async fn ask(name: &str, run: impl AsyncFn(&[&str]) -> Result<Exit, String>) -> Result<String, String> {
    let Exit::Failure(text) = run(&["torc", "cluster", "may-stop", name, "--json"]).await? else {
        return Ok("which may stop".into());
    };
    let error = last_document(&text);
    let message = error["message"].as_str().unwrap_or(&text);
    let awaited = error["wait_for"].as_array();
    if error["error"] != "change_refused" || awaited.is_some_and(|nodes| !nodes.is_empty()) {
        return Err(format!("may-stop says: {message}"));
    }
    // Nodes of release 0.4.0 name only the first bucket that needs them, so there all other nodes must be fit.
    if awaited.is_none() {
        match run(&["torc", "cluster", "status", "--json"]).await? {
            Exit::Success(status) => check_others(name, &last_document(&status))?,
            Exit::Failure(why) => return Err(format!("`torc cluster status` fails in {name}: {why}")),
        }
    }
    Ok(format!("although {message}"))
}

/// Fails if the cluster's status shows another member as away or full. That their pods are ready is known.
fn check_others(name: &str, status: &Value) -> Result<(), String> {
    let nodes = status["nodes"]
        .as_array()
        .ok_or("`torc cluster status` lists no nodes")?;
    let findings = status["findings"].as_array().into_iter().flatten();
    let of_disks = findings.filter(|finding| finding["name"] == DISK_FULL.name);
    let full = Vec::from_iter(of_disks.filter_map(|finding| finding["nodes"].as_array()).flatten());
    for node in nodes
        .iter()
        .filter(|node| node["name"] != name && node["state"] != "removed")
    {
        let other = node["name"].as_str().unwrap_or_default();
        if full.contains(&&node["name"]) || node["liveness"] != "alive" {
            return Err(format!(
                "{name} stays while another node is away or full; wait for {other}"
            ));
        }
    }
    Ok(())
}

/// The last line that is JSON, or null. Warnings may stand around it.
fn last_document(text: &str) -> Value {
    let document = text.lines().rev().find_map(|line| serde_json::from_str(line).ok());
    document.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use serde_json::json;

    use super::*;

    /// The verdict on t-1, after a refusal of `may-stop`.
    fn verdict(refusal: &Value, status: &Value) -> Result<String, String> {
        let run = async |command: &[&str]| match command[2] {
            "may-stop" => Ok(Exit::Failure(format!("a warning\n{refusal}"))),
            _ => Ok(Exit::Success(status.to_string())),
        };
        ask("t-1", run).now_or_never().expect("nothing waits")
    }

    #[test]
    fn a_node_stops_if_may_stop_agrees() {
        let agree = async |_: &[&str]| Ok(Exit::Success(String::new()));
        assert_eq!(ask("t-1", agree).now_or_never(), Some(Ok("which may stop".into())));
    }

    /// A bucket with a single copy must not switch off the guard of all other buckets.
    #[test]
    fn a_node_that_is_always_needed_stops_only_if_there_is_nobody_to_wait_for() {
        for (error, awaited, expected) in [
            ("change_refused", json!([]), Ok("although why".into())),
            ("change_refused", json!(["t-0"]), Err("may-stop says: why".into())),
            ("unavailable", Value::Null, Err("may-stop says: why".into())),
        ] {
            let refusal = json!({"error": error, "message": "why", "wait_for": awaited});
            assert_eq!(verdict(&refusal, &Value::Null), expected);
        }
        assert!(verdict(&json!("change_refused"), &Value::Null).is_err());
    }

    #[test]
    fn such_a_node_of_the_previous_release_stops_only_if_all_others_are_fit() {
        let refusal = json!({"error": "change_refused", "message": "why"});
        for (liveness, full, may_stop) in [
            ("alive", "t-1", true),
            ("alive", "t-0", false),
            ("suspect", "t-1", false),
        ] {
            let status = json!({
                "nodes": [{"name": "t-0", "liveness": liveness}, {"name": "t-1", "liveness": "alive"}],
                "findings": [{"name": "disk_full", "nodes": [full]}],
            });
            assert_eq!(verdict(&refusal, &status).is_ok(), may_stop, "{status}");
        }
        assert!(verdict(&refusal, &Value::Null).is_err());
    }
}
