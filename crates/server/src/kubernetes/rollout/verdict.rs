//! Whether a rollout may stop a ready node. It may if `torc cluster may-stop` agrees. A node that some bucket always
//! needs gets no such yes, and may stop once that fails no request that waiting could save.

use serde_json::Value;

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
    if error["error"] != "change_refused" || !awaited.is_some_and(Vec::is_empty) {
        return Err(format!("may-stop says: {message}"));
    }
    Ok(format!("although {message}"))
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
    fn verdict(refusal: &Value) -> Result<String, String> {
        let run = async |_: &[&str]| Ok(Exit::Failure(format!("a warning\n{refusal}")));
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
            assert_eq!(verdict(&refusal), expected);
        }
        assert!(verdict(&json!("change_refused")).is_err());
    }
}
