//! `torc dev --secure`: the cluster's token (the secret by which its nodes trust one another), its first user, and the
//! files with which clients connect.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use bytes::Bytes;
use http::Method;
use serde::Serialize;
use serde_json::json;
use torc_frontends::http::api::{NewUser, SecretText, User, Users};
use torc_host::config::{self, home};
use torc_host::escaping::shell_word;
use torc_host::files::secrets;
use torc_host::tls::token::Token;

use super::cluster_file::Entry;
use crate::client::Client;

const USER: &str = "dev";

/// The file of the cluster's token, if it is secured. If the directory has nodes, their `configs` decide.
///
/// # Errors
/// `--secure` is given for a cluster that was made without it, or the token's file can't be found or written.
pub(crate) fn token_file(dir: &Path, is_wanted: bool, configs: &[PathBuf]) -> anyhow::Result<Option<PathBuf>> {
    let path = dir.join("token");
    if let Some(named) = configs.iter().find_map(|config| token_file_in(config)) {
        // The directory may have been moved.
        let found = [&named, &path].into_iter().find(|file| file.exists()).cloned();
        let lost = || {
            format!(
                "the cluster's token, {}, is missing; put it back, or name a new --dir",
                named.display()
            )
        };
        return found.with_context(lost).map(Some);
    }
    if !is_wanted {
        return Ok(None);
    }
    ensure!(
        configs.is_empty(),
        "{} holds a cluster that was made without --secure; name a new --dir",
        dir.display()
    );
    if !path.exists() {
        let made = secrets::create(&path, Token::draw()?.line().expose());
        made.with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(Some(path))
}

fn token_file_in(config: &Path) -> Option<PathBuf> {
    let settings: toml::Table = config::read_file(config).ok()?.parse().ok()?;
    let file = settings.get("token_file")?.as_str()?;
    (!file.is_empty()).then(|| home::expand(file))
}

/// The user and the files with which clients connect.
#[derive(Debug, Serialize)]
pub(crate) struct Login {
    user: &'static str,
    profile: PathBuf,
    key_file: PathBuf,
    ca_file: PathBuf,
    /// The id with which the key signs DynamoDB requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    access_key_id: Option<String>,
}

impl Login {
    /// Creates the user at `node` unless it is there, and writes its files.
    ///
    /// # Errors
    /// The node refuses, or the directory can't be written to.
    pub(crate) async fn make(dir: &Path, node: &Entry, nodes: &[Entry]) -> anyhow::Result<Self> {
        let mut login = Self {
            user: USER,
            profile: dir.join("profile.toml"),
            key_file: dir.join("key"),
            ca_file: dir.join("ca.pem"),
            access_key_id: None,
        };
        let created = create_user(node, &login.key_file).await;
        created.with_context(|| format!("cannot create the user '{USER}' with {}", login.key_file.display()))?;
        let keys = user(node).await?.map(|user| user.keys).unwrap_or_default();
        login.access_key_id = keys.into_iter().next().filter(|key| key.sigv4).map(|key| key.id);
        let ca = call(node, Method::GET, "/v1/tls/ca", String::new()).await?;
        let addresses = toml::Value::from(Vec::from_iter(nodes.iter().map(|node| node.http.as_str())));
        let profile = format!("addr = {addresses}\nca_file = \"ca.pem\"\nkey_file = \"key\"\n");
        let written = fs::write(&login.ca_file, ca).and_then(|()| fs::write(&login.profile, profile));
        written.with_context(|| format!("cannot write to {}", dir.display()))?;
        Ok(login)
    }

    /// Prints how to connect to a node. The key stays in its file.
    pub(crate) fn print(&self, node: &Entry) {
        let [profile, key, ca] =
            [&self.profile, &self.key_file, &self.ca_file].map(|path| shell_word(&path.display().to_string()));
        let (host, port) = node.resp.rsplit_once(':').unwrap_or_default();
        println!("It is secured. To connect as the admin '{USER}':");
        println!("  export TORC_PROFILE={profile}");
        println!("  REDISCLI_AUTH=$(cat {key}) redis-cli --tls --cacert {ca} -h {host} -p {port}");
        println!(
            "  curl --cacert {ca} --oauth2-bearer \"$(cat {key})\" https://{}/v1/buckets",
            node.http
        );
        if let (Some(id), Some(address)) = (&self.access_key_id, &node.dynamodb) {
            println!("  export AWS_ENDPOINT_URL_DYNAMODB=https://{address} AWS_CA_BUNDLE={ca}");
            println!("  export AWS_ACCESS_KEY_ID={id} AWS_SECRET_ACCESS_KEY=$(cat {key})");
        }
        if node.etcd.is_some() {
            println!("  export ETCDCTL_CACERT={ca} ETCDCTL_USER={USER}:$(cat {key})");
        }
    }
}

async fn user(node: &Entry) -> anyhow::Result<Option<User>> {
    let Users { users } = serde_json::from_slice(&call(node, Method::GET, "/v1/users", String::new()).await?)?;
    Ok(users.into_iter().find(|user| user.name == USER))
}

async fn create_user(node: &Entry, key_file: &Path) -> anyhow::Result<()> {
    if user(node).await?.is_some() {
        if key_file.exists() {
            return Ok(());
        }
        call(node, Method::DELETE, &format!("/v1/users/{USER}"), String::new()).await?;
    }
    if !key_file.exists() {
        secrets::create(key_file, Token::draw()?.line().expose())?;
    }
    let key = String::from_utf8_lossy(secrets::read_keys(key_file)?[0].expose()).into_owned();
    let user = NewUser {
        name: USER.into(),
        grants: vec!["admin".into()],
        key: Some(SecretText(key)),
        sigv4: true,
    };
    call(node, Method::POST, "/v1/users", json!(user).to_string()).await?;
    Ok(())
}

async fn call(node: &Entry, method: Method, target: &str, body: String) -> anyhow::Result<Bytes> {
    let answer = Client::send(&node.endpoint(), method, target, body.into()).await?;
    ensure!(
        answer.status < 300,
        "{} answers {}",
        node.name,
        String::from_utf8_lossy(&answer.body).trim()
    );
    Ok(answer.body)
}
