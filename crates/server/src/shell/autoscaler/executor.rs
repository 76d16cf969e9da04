//! The autoscaler's executors: a shell command, a webhook or Kubernetes. They are given its order, which says how many
//! nodes should run and which have been removed, and start or stop machines accordingly.

use std::collections::BTreeSet;
use std::io::{Read, Seek};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use http::{Method, StatusCode, Uri};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use tokio::time::timeout;
use torc_core::cluster::scaling::{Order, ordinal};
use torc_host::config::Executor;
use torc_host::http_client::{Connection, Credentials, Endpoint};

use super::kubernetes::StatefulSet;
use crate::kubernetes::MERGE_PATCH;

/// How long an executor may take. It only requests machines, and need not wait for them to start.
pub const TIME_MAX: Duration = Duration::from_secs(60);
/// The most of an executor's error output that is reported.
const COMPLAINT_BYTES_MAX: usize = 2_000;

/// Carries out an order. `epoch` is the version of the cluster's state at which it was given.
///
/// # Errors
/// What went wrong. The order may have been carried out all the same.
pub async fn execute(executor: &Executor, order: &Order, epoch: u64, time_max: Duration) -> anyhow::Result<()> {
    let work = async {
        match executor {
            Executor::Command(line) => run(line, order, epoch).await,
            Executor::Webhook(url) => {
                let members = names(&order.members);
                let removed = names(&order.removed);
                let body = json!({"nodes": order.nodes, "members": members, "removed": removed, "epoch": epoch});
                send(Method::POST, url, "application/json", &body).await
            }
            Executor::KubernetesProxy(url) => {
                send(
                    Method::PATCH,
                    url,
                    MERGE_PATCH,
                    &json!({"spec": {"replicas": replicas(order)?}}),
                )
                .await
            }
            Executor::StatefulSet(name) => StatefulSet::of_this_pod(name)?.scale(replicas(order)?).await,
        }
    };
    timeout(time_max, work)
        .await
        .ok()
        .with_context(|| format!("it took longer than {time_max:?}"))?
}

fn names(names: &BTreeSet<Arc<str>>) -> Vec<&str> {
    names.iter().map(AsRef::as_ref).collect()
}

/// A running command. If it has not exited, it is killed with all its children: it must not overtake a later order.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(group) = self.0.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

async fn run(line: &str, order: &Order, epoch: u64) -> anyhow::Result<()> {
    // Error output goes to a file, not a pipe: a node that the command starts would keep a pipe open.
    let mut errors = tempfile::tempfile().context("cannot make a temporary file")?;
    let child = Command::new("sh")
        .args(["-c", line])
        .env("SCALE_NODES", order.nodes.to_string())
        .env("SCALE_MEMBERS", names(&order.members).join(" "))
        .env("SCALE_REMOVED", names(&order.removed).join(" "))
        .env("SCALE_EPOCH", epoch.to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(errors.try_clone()?)
        .process_group(0)
        .spawn();
    let status = Running(child.context("cannot start sh")?).0.wait().await?;
    if status.success() {
        return Ok(());
    }
    let mut complaint = Vec::new();
    errors.rewind()?;
    errors.take(COMPLAINT_BYTES_MAX as u64).read_to_end(&mut complaint)?;
    bail!(
        "the command ended with {status}: {}",
        String::from_utf8_lossy(&complaint).trim()
    )
}

/// The StatefulSet's replica count for an order. Kubernetes keeps pods 0 to N − 1 whatever data the others hold, so
/// this fails if a member would lose its pod.
fn replicas(order: &Order) -> anyhow::Result<usize> {
    for name in &order.members {
        ensure!(
            ordinal(name).is_some_and(|ordinal| ordinal < order.nodes),
            "{} replicas would not keep the member {name}: nodes must be named as their pods, from 0 and without gaps",
            order.nodes
        );
    }
    Ok(order.nodes)
}

async fn send(method: Method, url: &Uri, content_type: &str, body: &Value) -> anyhow::Result<()> {
    let address = format!("{}:{}", url.host().unwrap_or_default(), url.port_u16().unwrap_or(80));
    let connection = Connection::open(&Endpoint::Plain(address.clone()), &Credentials::default()).await;
    let mut connection = connection.with_context(|| format!("cannot connect to {address}"))?;
    let target = url.path_and_query().map_or("/", |path| path.as_str());
    let headers = [("content-type", content_type)];
    let body = body.to_string().into();
    let answer = connection
        .send(method, target, &headers, body, COMPLAINT_BYTES_MAX)
        .await?;
    let status = StatusCode::from_u16(answer.status)?;
    ensure!(
        status.is_success(),
        "{address} answered {status}: {}",
        String::from_utf8_lossy(&answer.body).trim()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use http::Request;
    use http_body_util::BodyExt;
    use hyper::body::Incoming;
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use tokio::net::TcpListener;
    use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

    use super::*;

    /// Orders two nodes at epoch 7.
    async fn order(executor: &Executor, members: [&str; 2], time_max: Duration) -> Result<(), String> {
        let order = Order {
            nodes: 2,
            members: members.map(Arc::from).into(),
            removed: ["t-9".into()].into(),
        };
        execute(executor, &order, 7, time_max)
            .await
            .map_err(|error| format!("{error:#}"))
    }

    /// A server that answers one connection with this status, and reports the request.
    async fn server(status: u16) -> (Uri, UnboundedReceiver<(String, Value)>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}/scale?a=b", listener.local_addr().expect("bound"));
        let (tell, asked) = unbounded_channel();
        let answer = move |request: Request<Incoming>| {
            let tell = tell.clone();
            async move {
                let head = format!(
                    "{} {} {:?}",
                    request.method(),
                    request.uri(),
                    request.headers()["content-type"]
                );
                let body = request.collect().await.expect("a body").to_bytes();
                tell.send((head, serde_json::from_slice(&body).expect("JSON")))
                    .expect("heard");
                http::Response::builder().status(status).body("no quota".to_owned())
            }
        };
        tokio::spawn(async move {
            let stream = TokioIo::new(listener.accept().await.expect("a client").0);
            http1::Builder::new().serve_connection(stream, service_fn(answer)).await
        });
        (url.parse().expect("a URL"), asked)
    }

    #[tokio::test]
    async fn a_webhook_hears_the_whole_order_and_its_refusal_is_told() {
        let (url, mut asked) = server(403).await;
        let error = order(&Executor::Webhook(url), ["a", "b"], TIME_MAX)
            .await
            .expect_err("refused");
        assert!(error.ends_with("403 Forbidden: no quota"), "{error}");
        let (head, body) = asked.try_recv().expect("asked");
        assert_eq!(head, "POST /scale?a=b \"application/json\"");
        assert_eq!(
            body,
            json!({"nodes": 2, "members": ["a", "b"], "removed": ["t-9"], "epoch": 7})
        );
    }

    #[tokio::test]
    async fn a_stateful_set_is_scaled_unless_that_would_end_a_member() {
        let (url, mut asked) = server(200).await;
        let executor = Executor::KubernetesProxy(url);
        let error = order(&executor, ["t-0", "t-2"], TIME_MAX).await.expect_err("a gap");
        assert!(error.contains("t-2") && asked.is_empty(), "{error}");
        assert_eq!(order(&executor, ["t-0", "t-1"], TIME_MAX).await, Ok(()));
        let (head, body) = asked.try_recv().expect("asked");
        assert_eq!(head, "PATCH /scale?a=b \"application/merge-patch+json\"");
        assert_eq!(body, json!({"spec": {"replicas": 2}}));
    }

    #[tokio::test]
    async fn a_command_finds_the_order_in_its_environment_and_its_complaint_is_told() {
        let line = "echo $SCALE_NODES, $SCALE_MEMBERS, $SCALE_REMOVED, $SCALE_EPOCH >&2; exit 3";
        let error = order(&Executor::Command(line.into()), ["a", "b"], TIME_MAX)
            .await
            .expect_err("fails");
        assert!(error.ends_with("3: 2, a b, t-9, 7"), "{error}");
    }

    #[tokio::test]
    async fn a_command_that_hangs_is_killed_with_its_children() {
        let dir = tempfile::tempdir().expect("a directory");
        let go = dir.path().join("go");
        let late = dir.path().join("late");
        // The child is released only after the timeout, so a child that survives is noticed however late the timer
        // fires.
        let wait = format!("for i in $(seq 600); do [ -e {} ] || sleep 0.1; done", go.display());
        let executor = Executor::Command(format!("({wait}; touch {}) & wait", late.display()));
        let error = order(&executor, ["a", "b"], Duration::from_millis(100))
            .await
            .expect_err("too slow");
        std::fs::write(go, "").expect("writable");
        tokio::time::sleep(Duration::from_millis(1_300)).await;
        assert!(error.contains("longer than") && !late.exists(), "{error}");
    }
}
