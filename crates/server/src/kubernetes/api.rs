//! Requests to the API server, by TLS and with the pod's service account.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use http::Method;
use serde_json::Value;
use tokio::time::timeout;
use torc_core::access::Secret;
use torc_host::config::join_host;
use torc_host::files::secrets;
use torc_host::http_client::{Answer, Connection, Credentials, Endpoint};
use torc_host::tls::pem;

pub const MERGE_PATCH: &str = "application/merge-patch+json";
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// More than etcd keeps of one object.
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// The objects of the pod's own namespace.
pub struct Api {
    server: Endpoint,
    /// The folder with `token`, `ca.crt` and `namespace`.
    account: PathBuf,
}

impl Api {
    pub fn new(server: Endpoint, account: PathBuf) -> Self {
        Self { server, account }
    }

    /// # Errors
    /// This process does not run in a pod.
    pub fn of_this_pod() -> anyhow::Result<Self> {
        let variable = |name| std::env::var(name).ok();
        let port = variable("KUBERNETES_SERVICE_PORT").and_then(|port| port.parse().ok());
        let (host, port) = variable("KUBERNETES_SERVICE_HOST").zip(port).context(
            "KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT name no API server; `statefulset/NAME` works only in \
             a pod",
        )?;
        Ok(Self::new(Endpoint::Tls(join_host(&host, port)), ACCOUNT.into()))
    }

    /// One request about an object, such as `pods/torc-0` of the group `api/v1`. `None`: there is no such object.
    pub async fn call(
        &self,
        method: Method,
        group: &str,
        object: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<Option<Value>> {
        let content_type = if method == Method::PATCH {
            MERGE_PATCH
        } else {
            "application/json"
        };
        let headers = [("accept", "application/json"), ("content-type", content_type)];
        let body = body.map(Value::to_string).unwrap_or_default().into();
        let (answer, _) = self.send(method, group, object, &headers, body).await?;
        match answer.status {
            200..300 => {
                let document: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
                ensure!(
                    document.is_object(),
                    "the API server's answer about {object} is no JSON object"
                );
                Ok(Some(document))
            }
            404 => Ok(None),
            _ => Err(refusal(&answer, object)),
        }
    }

    /// One request on a connection of its own, whatever the status of its answer.
    pub(super) async fn send(
        &self,
        method: Method,
        group: &str,
        object: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> anyhow::Result<(Answer, Connection)> {
        let server = &self.server;
        let (credentials, namespace) = self.read_account()?;
        let connection = Connection::open(server, &credentials).await;
        let mut connection = connection.with_context(|| format!("cannot connect to the API server at {server}"))?;
        let target = format!("/{group}/namespaces/{namespace}/{object}");
        let answer = connection.send(method, &target, headers, body, ANSWER_BYTES_MAX);
        let answer = timeout(ANSWER_TIME_MAX, answer).await.ok();
        let answer = answer.with_context(|| format!("the API server gave no answer in {ANSWER_TIME_MAX:?}"))??;
        Ok((answer, connection))
    }

    /// The credentials and the namespace. They are read for each call, since the kubelet renews the token.
    fn read_account(&self) -> anyhow::Result<(Credentials, String)> {
        let read = |name: &str| {
            let path = self.account.join(name);
            let text = secrets::read_text(&path).with_context(|| {
                format!(
                    "cannot read {}; the pod needs `automountServiceAccountToken: true`",
                    path.display()
                )
            });
            text.map(|text| Secret::new(text.expose().trim_ascii()))
        };
        let roots = pem::roots(read("ca.crt")?.expose()).context("the service account's ca.crt")?;
        let namespace = String::from_utf8_lossy(read("namespace")?.expose()).into_owned();
        Ok((Credentials::new(Some(roots), Some(read("token")?)), namespace))
    }
}

/// The error for an answer that is no success.
pub(super) fn refusal(answer: &Answer, object: &str) -> anyhow::Error {
    let document: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    let message = document["message"].as_str().unwrap_or("no reason is given");
    let advice = if answer.status == 403 {
        "; add that to the Role of the pod's service account"
    } else {
        ""
    };
    anyhow!(
        "the API server answered {} about {object}: {message}{advice}",
        answer.status
    )
}
