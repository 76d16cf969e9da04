//! Tells operators how a rollout goes: in the log, and in events of the StatefulSet.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use http::Method;
use serde_json::{Value, json};
use torc_core::base::time::Wall;
use torc_frontends::http::rfc3339;

use crate::kubernetes::Api;

/// A wait that lasts this long is told again, as a warning. Kubernetes forgets an event after an hour.
const REPEAT_AFTER: Duration = Duration::from_secs(5 * 60);

/// The result of one round.
#[derive(PartialEq, Eq, Debug)]
pub enum RolloutState {
    /// The StatefulSet's checksum annotation differs from `--checksum`: it is of another Helm revision than this
    /// process, which leaves it alone.
    Idle,
    /// With the reason.
    Waiting(String),
    /// With the pod's name and the reason.
    Replacing(String),
    /// All pods are current and ready.
    Complete,
}

#[derive(Default)]
pub struct Reporter {
    /// The reference to the StatefulSet, once that has been found.
    subject: Option<Value>,
    /// What was told last, and when.
    told: Option<(RolloutState, Instant)>,
}

impl Reporter {
    /// Attaches further events to this StatefulSet.
    pub fn address(&mut self, set: &Value) {
        let metadata = &set["metadata"];
        self.subject = Some(json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "namespace": metadata["namespace"],
            "name": metadata["name"],
            "uid": metadata["uid"],
        }));
    }

    /// Logs the state and posts an event, if the state has changed or a wait has lasted `REPEAT_AFTER`.
    pub async fn tell(&mut self, api: &Api, progress: RolloutState) {
        let kind = match &self.told {
            Some((told, at)) if *told == progress => match progress {
                RolloutState::Waiting(_) if at.elapsed() >= REPEAT_AFTER => "Warning",
                _ => return,
            },
            _ => "Normal",
        };
        let (reason, message) = match &progress {
            RolloutState::Idle => (
                None,
                "idle: the StatefulSet is of another revision of the release".into(),
            ),
            RolloutState::Waiting(why) => (Some("RolloutWaiting"), format!("waiting: {why}")),
            RolloutState::Replacing(what) => (Some("RolloutReplacing"), format!("replacing {what}")),
            RolloutState::Complete => (Some("RolloutComplete"), "all pods are current and ready".into()),
        };
        tracing::info!("{message}");
        self.told = Some((progress, Instant::now()));
        let (Some(reason), Some(subject)) = (reason, &self.subject) else {
            return;
        };
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now = rfc3339(Wall(since_1970.as_millis() as u64));
        let event = json!({
            "metadata": {"generateName": format!("{}-rollout-", subject["name"].as_str().unwrap_or_default())},
            "involvedObject": subject,
            "source": {"component": "torc-rollout"},
            "type": kind,
            "reason": reason,
            "message": message,
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
        });
        if let Err(error) = api.call(Method::POST, "api/v1", "events", Some(&event)).await {
            tracing::warn!("the StatefulSet gets no event: {error:#}");
        }
    }
}
