//! `torc rollout`: replaces the outdated pods of a StatefulSet whose update strategy is `OnDelete`.
//!
//! Kubernetes's own rolling update can't ask `torc cluster may-stop` whether the quorums can spare a node, and under
//! the policy `Parallel` it stops a pod while another is down. This program runs in a pod of its own, so that it also
//! upgrades nodes of earlier releases, and nodes that can't start. It stores nothing: each round begins with what the
//! API server has.

mod plan;
mod probe;
mod report;
mod verdict;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use http::Method;
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;
use torc_host::config::LogTarget;

use super::Api;
use super::exec;
use crate::logging;
use plan::{CONTAINER, Pod, Step};
use report::{Reporter, RolloutState};

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The pause after `may-stop` has refused all pods. Each run of it starts a process in a pod, and leaves a line in the
/// audit log of Kubernetes.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(5);
/// The annotation of the StatefulSet that `--checksum` is compared with.
const CHECKSUM: &str = "checksum/spec";

/// Replace the outdated pods of a StatefulSet as `torc cluster may-stop` allows; the Helm chart runs this
#[derive(Debug, Args)]
pub struct RolloutArgs {
    /// The StatefulSet, as statefulset/NAME
    #[arg(value_name = "statefulset/NAME", value_parser = parse_name)]
    name: String,

    /// Act only while the StatefulSet's annotation checksum/spec has this value
    #[arg(long)]
    checksum: Option<String>,

    /// The port whose HTTP status is 200 while all pods are current and ready
    #[arg(long, default_value_t = 7002)]
    port: u16,
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
    let name = text.strip_prefix("statefulset/");
    let name = name.filter(|name| !name.is_empty() && name.bytes().all(is_allowed));
    name.map(str::to_owned).ok_or("write it as in statefulset/torc")
}

/// Runs until SIGTERM.
pub fn run(args: &RolloutArgs) -> anyhow::Result<ExitCode> {
    let api = Api::of_this_pod()?;
    logging::start(LogTarget::Stderr, "info", Path::new(""))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        // Process 1 of a container gets only the signals that it handles.
        let mut terminate = signal(SignalKind::terminate())?;
        let listener = probe::listen(args.port).await?;
        let is_complete = Cell::new(false);
        let mut rollout = Rollout {
            api: &api,
            args,
            seen: BTreeMap::new(),
        };
        tokio::select! {
            () = rollout.drive(&is_complete) => {}
            () = probe::serve(listener, &is_complete) => {}
            _ = terminate.recv() => {}
        }
        Ok(ExitCode::SUCCESS)
    })
}

struct Rollout<'a> {
    api: &'a Api,
    args: &'a RolloutArgs,
    /// Each pod as last polled, and since when it has been unchanged, by this process's clock only.
    seen: BTreeMap<String, (Pod, Instant)>,
}

impl Rollout<'_> {
    async fn drive(&mut self, is_complete: &Cell<bool>) {
        let mut reporter = Reporter::default();
        loop {
            let progress = match self.stateful_set().await {
                Ok(set) => {
                    reporter.address(&set);
                    self.advance(&set).await
                }
                Err(error) => Err(error),
            };
            let progress = progress.unwrap_or_else(|error| RolloutState::Waiting(format!("{error:#}")));
            is_complete.set(progress == RolloutState::Complete);
            reporter.tell(self.api, progress).await;
            sleep(LOOK_EVERY).await;
        }
    }

    async fn stateful_set(&self) -> anyhow::Result<Value> {
        let object = format!("statefulsets/{}", self.args.name);
        let set = self.api.call(Method::GET, "apis/apps/v1", &object, None).await?;
        set.with_context(|| format!("this namespace has no StatefulSet '{}'", self.args.name))
    }

    /// Replaces at most one pod.
    async fn advance(&mut self, set: &Value) -> anyhow::Result<RolloutState> {
        let metadata = &set["metadata"];
        let spec = &set["spec"];
        let status = &set["status"];
        // Helm changes this pod's Deployment before the StatefulSet, and keeps the old pod until the new one is ready.
        if (self.args.checksum.as_deref()).is_some_and(|own| metadata["annotations"][CHECKSUM] != own) {
            return Ok(RolloutState::Idle);
        }
        if status["observedGeneration"] != metadata["generation"] {
            return Ok(RolloutState::Waiting(
                "Kubernetes has not seen the StatefulSet's change yet".into(),
            ));
        }
        // The API leaves out a zero.
        let count = |number: &Value| number.as_u64().unwrap_or(0);
        let replicas = count(&spec["replicas"]);
        let counts = ["replicas", "updatedReplicas", "readyReplicas"].map(|field| count(&status[field]));
        if counts == [replicas; 3] {
            self.seen.clear();
            return Ok(RolloutState::Complete);
        }
        let steady_after = Duration::from_secs(count(&spec["minReadySeconds"]));
        let mut pods = Vec::new();
        for number in 0..replicas {
            pods.push(self.read_pod(number, &status["updateRevision"], steady_after).await?);
        }
        match plan::next(&pods) {
            Step::Wait(why) => Ok(RolloutState::Waiting(why)),
            Step::Delete(pod) => self.delete(pod).await,
            Step::Ask(pods) => self.evict_one(&pods).await,
        }
    }

    async fn read_pod(&mut self, number: u64, revision: &Value, steady_after: Duration) -> anyhow::Result<Pod> {
        let name = format!("{}-{number}", self.args.name);
        let object = self
            .api
            .call(Method::GET, "api/v1", &format!("pods/{name}"), None)
            .await?;
        let pod = Pod::of(name.clone(), &object.unwrap_or_default(), revision);
        let unchanged = self.seen.get(&name).filter(|(earlier, _)| *earlier == pod);
        let since = unchanged.map_or_else(Instant::now, |(_, since)| *since);
        self.seen.insert(name, (pod.clone(), since));
        Ok(Pod {
            is_steady: since.elapsed() >= steady_after,
            ..pod
        })
    }

    async fn delete(&self, pod: &Pod) -> anyhow::Result<RolloutState> {
        let name = &pod.name;
        let options = json!({"preconditions": {"uid": pod.uid}});
        let object = format!("pods/{name}");
        self.api.call(Method::DELETE, "api/v1", &object, Some(&options)).await?;
        Ok(RolloutState::Replacing(format!("{name}, which is not ready")))
    }

    /// Evicts the first pod whose node may stop. The others may be waiting for that very node, if its disk is full.
    async fn evict_one(&self, pods: &[&Pod]) -> anyhow::Result<RolloutState> {
        let mut first_objection = None;
        for Pod { name, uid, .. } in pods {
            match self.may_stop(name).await {
                Ok(remark) => {
                    // Unlike a deletion, an eviction fails if a drain has taken another pod since the last look.
                    let eviction = json!({
                        "apiVersion": "policy/v1",
                        "kind": "Eviction",
                        "metadata": {"name": name},
                        "deleteOptions": {"preconditions": {"uid": uid}},
                    });
                    let object = format!("pods/{name}/eviction");
                    self.api.call(Method::POST, "api/v1", &object, Some(&eviction)).await?;
                    return Ok(RolloutState::Replacing(format!("{name}, {remark}")));
                }
                Err(objection) => first_objection = first_objection.or(Some(objection)),
            }
        }
        sleep(ASK_AGAIN_AFTER).await;
        Ok(RolloutState::Waiting(first_objection.unwrap_or_default()))
    }

    /// Asks the node of this pod.
    async fn may_stop(&self, name: &str) -> Result<String, String> {
        verdict::ask(name, async |command: &[&str]| {
            let exit = exec::run(self.api, name, CONTAINER, command).await;
            exit.map_err(|error| format!("cannot run `{}` in {name}: {error:#}", command[..3].join(" ")))
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_stateful_set_cannot_change_the_path_of_a_request() {
        assert_eq!(parse_name("statefulset/shop-2"), Ok("shop-2".into()));
        for text in ["torc", "statefulset/", "statefulset/a/scale", "statefulset/a?b"] {
            assert!(parse_name(text).is_err(), "{text}");
        }
    }
}
