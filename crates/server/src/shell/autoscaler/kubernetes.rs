//! The autoscaler's calls to Kubernetes: it scales a StatefulSet, and deletes volume claims.

use anyhow::Context;
use http::Method;
use serde_json::{Value, json};
use torc_core::cluster::scaling::ordinal;

use crate::kubernetes::Api;

/// The name of the StatefulSet's volume claim template.
const CLAIMS: &str = "data";

/// A StatefulSet in the pod's own namespace.
pub struct StatefulSet {
    name: String,
    api: Api,
}

/// A StatefulSet's `scale` subresource.
struct Scale {
    /// The desired number of pods.
    replicas: usize,
    /// The object's `resourceVersion`.
    version: Value,
}

impl StatefulSet {
    /// # Errors
    /// This process does not run in a pod.
    pub fn of_this_pod(name: &str) -> anyhow::Result<Self> {
        Ok(Self {
            name: name.to_owned(),
            api: Api::of_this_pod()?,
        })
    }

    /// Sets the number of pods.
    pub async fn scale(&self, replicas: usize) -> anyhow::Result<()> {
        self.patch_scale(&json!({"spec": {"replicas": replicas}})).await
    }

    /// Raises the number of pods to `least`, and returns true if it was lower. Zero pods are left alone: they mean that
    /// an operator has stopped the cluster.
    pub async fn raise(&self, least: usize) -> anyhow::Result<bool> {
        let Scale { replicas, version } = self.read_scale().await?;
        if replicas == 0 || replicas >= least {
            return Ok(false);
        }
        // Naming the version keeps this patch from lowering a number that another node has set meanwhile.
        let patch = json!({"metadata": {"resourceVersion": version}, "spec": {"replicas": least}});
        self.patch_scale(&patch).await.map(|()| true)
    }

    /// Deletes a pod's volume claim. False, and nothing is deleted, while the pod is there or is about to come back.
    /// True also if there is no such claim, or the name is not one of this StatefulSet's pods.
    pub async fn delete_claim(&self, pod: &str) -> anyhow::Result<bool> {
        let number = ordinal(pod).filter(|number| pod == format!("{}-{number}", self.name));
        let Some(number) = number else { return Ok(true) };
        let claim = format!("persistentvolumeclaims/{CLAIMS}-{pod}");
        let Some(found) = self.api.call(Method::GET, "api/v1", &claim, None).await? else {
            return Ok(true);
        };
        if number < self.read_scale().await?.replicas
            || self
                .api
                .call(Method::GET, "api/v1", &format!("pods/{pod}"), None)
                .await?
                .is_some()
        {
            return Ok(false);
        }
        let options = json!({"preconditions": {"uid": found["metadata"]["uid"]}});
        self.api.call(Method::DELETE, "api/v1", &claim, Some(&options)).await?;
        Ok(true)
    }

    async fn read_scale(&self) -> anyhow::Result<Scale> {
        let mut scale = self.call_scale(Method::GET, None).await?;
        // The API omits `replicas` when it is zero.
        let replicas = scale["spec"]["replicas"].as_u64().unwrap_or(0);
        Ok(Scale {
            replicas: replicas as usize,
            version: scale["metadata"]["resourceVersion"].take(),
        })
    }

    async fn patch_scale(&self, patch: &Value) -> anyhow::Result<()> {
        self.call_scale(Method::PATCH, Some(patch)).await.map(drop)
    }

    async fn call_scale(&self, method: Method, body: Option<&Value>) -> anyhow::Result<Value> {
        let name = &self.name;
        let scale = self
            .api
            .call(method, "apis/apps/v1", &format!("statefulsets/{name}/scale"), body)
            .await?;
        scale.with_context(|| format!("this namespace has no StatefulSet '{name}'; correct `scaling.kubernetes`"))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;
    use std::sync::{Arc, Mutex};

    use http::Request;
    use http_body_util::BodyExt;
    use hyper::body::Incoming;
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use torc_host::http_client::Endpoint;
    use torc_host::tls::{clients, pem};

    const SCALE: &str = "/apis/apps/v1/namespaces/shop/statefulsets/t/scale";
    const POD: &str = "/api/v1/namespaces/shop/pods/t-3";
    const CLAIM: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/data-t-3";

    /// What a stand-in for the API server has, and the changes that it was asked for.
    #[derive(Default)]
    struct StandIn {
        objects: BTreeMap<&'static str, Value>,
        changes: Vec<(String, Value)>,
    }

    fn scale(replicas: usize) -> Value {
        json!({"metadata": {"resourceVersion": "7"}, "spec": {"replicas": replicas}})
    }

    async fn serve(account: &Path) -> (StatefulSet, Arc<Mutex<StandIn>>) {
        let now = rustls::pki_types::UnixTime::now().as_secs();
        let authority = clients::new_authority(now).expect("made");
        let certificate = clients::issue(&authority, "api", &["127.0.0.1".into()], now).expect("issued");
        let acceptor = TlsAcceptor::from(clients::config(certificate).expect("sound"));
        for (name, text) in [
            ("ca.crt", &*pem::encode(&authority.certificate)),
            ("token", "first\n"),
            ("namespace", "shop"),
        ] {
            std::fs::write(account.join(name), text).expect("written");
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let server = Endpoint::Tls(listener.local_addr().expect("bound").to_string());
        let api = Arc::new(Mutex::new(StandIn::default()));
        let shared = Arc::clone(&api);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let Ok(stream) = acceptor.accept(stream).await else {
                    continue;
                };
                let api = Arc::clone(&shared);
                let service = service_fn(move |request| answer(request, Arc::clone(&api)));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        let set = StatefulSet {
            name: "t".to_owned(),
            api: Api::new(server, account.to_owned()),
        };
        (set, api)
    }

    async fn answer(request: Request<Incoming>, api: Arc<Mutex<StandIn>>) -> http::Result<http::Response<String>> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.expect("a body").to_bytes();
        let mut api = api.lock().expect("sound");
        if head.method != Method::GET {
            let told = format!(
                "{} {} {:?}",
                head.method,
                head.uri,
                head.headers["authorization"].to_str().expect("text")
            );
            api.changes.push((told, serde_json::from_slice(&body).expect("JSON")));
        }
        let found = api.objects.get(head.uri.path());
        let status = if found.is_some() { 200 } else { 404 };
        http::Response::builder().status(status).body(json!(found).to_string())
    }

    #[tokio::test]
    async fn only_too_few_pods_are_raised_and_with_the_newest_token() {
        let account = tempfile::tempdir().expect("a directory");
        let (set, api) = serve(account.path()).await;
        assert!(
            set.raise(3)
                .await
                .is_err_and(|error| error.to_string().contains("no StatefulSet 't'"))
        );
        std::fs::write(account.path().join("token"), "second").expect("written");
        for (replicas, is_raised) in [(0, false), (3, false), (5, false), (1, true)] {
            api.lock().expect("sound").objects.insert(SCALE, scale(replicas));
            assert_eq!(set.raise(3).await.expect("answered"), is_raised, "{replicas}");
        }
        assert_eq!(
            api.lock().expect("sound").changes,
            [(format!("PATCH {SCALE} \"Bearer second\""), scale(3))]
        );
    }

    #[tokio::test]
    async fn a_claim_stays_until_its_pod_is_gone_for_good() {
        let account = tempfile::tempdir().expect("a directory");
        let (set, api) = serve(account.path()).await;
        for (replicas, has_pod, is_deleted) in [(4, false, false), (3, true, false), (3, false, true)] {
            let objects = [(SCALE, scale(replicas)), (CLAIM, json!({"metadata": {"uid": "u"}}))];
            api.lock().expect("sound").objects = objects.into_iter().chain(has_pod.then(|| (POD, json!({})))).collect();
            assert_eq!(set.delete_claim("t-3").await.expect("answered"), is_deleted);
        }
        let deletion = (
            format!("DELETE {CLAIM} \"Bearer first\""),
            json!({"preconditions": {"uid": "u"}}),
        );
        assert_eq!(api.lock().expect("sound").changes, [deletion]);
    }

    #[tokio::test]
    async fn a_server_of_another_authority_gets_no_request() {
        let account = tempfile::tempdir().expect("a directory");
        let (set, api) = serve(account.path()).await;
        let other = clients::new_authority(rustls::pki_types::UnixTime::now().as_secs()).expect("made");
        std::fs::write(account.path().join("ca.crt"), pem::encode(&other.certificate)).expect("written");
        let error = format!("{:#}", set.scale(3).await.expect_err("not trusted"));
        assert!(
            error.contains("TLS") && api.lock().expect("sound").changes.is_empty(),
            "{error}"
        );
    }
}
