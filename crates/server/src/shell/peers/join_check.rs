//! The calls by which a cluster's only member finds out that its `join` names another cluster, so that it must not
//! serve. The file `DIR/other-cluster` has the address that has answered so. Without it, a restart would serve again
//! whenever that cluster is out of reach.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use torc_core::cluster::handshake::Reply;
use torc_host::files::durable::replace_file;

use crate::shell::peers::Membership;
use crate::shell::peers::handshake::Call;

const FILE: &str = "other-cluster";
const CHECK_EVERY: Duration = Duration::from_secs(1);

pub struct JoinCheck {
    membership: Rc<Membership>,
    /// Those of `join`, without the ones that have turned out to be this node's own.
    addresses: Vec<String>,
    /// The address in the file.
    earlier: Option<String>,
}

impl JoinCheck {
    pub fn new(membership: &Rc<Membership>) -> Self {
        let config = &membership.shell.shared.config;
        Self {
            membership: Rc::clone(membership),
            addresses: config.join.clone(),
            earlier: std::fs::read_to_string(config.dir.join(FILE)).ok(),
        }
    }

    /// Repeats the check until it fails.
    pub async fn failure(&mut self) -> anyhow::Error {
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            if let Err(refusal) = self.run().await {
                return refusal;
            }
        }
    }

    /// Calls each address once, if this node is alone.
    ///
    /// # Errors
    /// The node must not serve: why, and what to do.
    pub async fn run(&mut self) -> anyhow::Result<()> {
        let round = self.call_all().await;
        let membership = &self.membership;
        let shared = &membership.shell.shared;
        let dir = &shared.config.dir;
        for (address, reply) in &round {
            if matches!(reply, Some(Reply::Noted(hello)) if hello.process == membership.own.process) {
                self.addresses.retain(|other| other != address);
            }
        }
        let ring = shared.ring();
        let Some(address) = membership
            .join_gate(&ring)
            .other_cluster(&round, self.earlier.as_deref())
        else {
            if self.earlier.take().is_some()
                && let Err(error) = std::fs::remove_file(dir.join(FILE))
            {
                tracing::warn!(%error, "cannot delete `{FILE}` in the data directory");
            }
            return Ok(());
        };
        if let Err(error) = replace_file(dir, FILE, address) {
            tracing::warn!(%error, "cannot note in the data directory that `join` names another cluster");
        }
        anyhow::bail!(
            "this node does not serve: it is a cluster of its own, and {address} of its `join` has answered for \
             another cluster. Its data are untouched, and it serves them again without `join`. To move it into that \
             cluster, start it without `join`, save them with `torc export --all`, empty {} and start it with `join`",
            dir.display()
        )
    }

    async fn call_all(&self) -> Vec<(String, Option<Reply>)> {
        let membership = &self.membership;
        if !membership.join_gate(&membership.shell.shared.ring()).is_alone() {
            return Vec::new();
        }
        let hello = membership.hello(None);
        let policy = membership.policy();
        let calls = self
            .addresses
            .iter()
            .map(|address| Call::make(address, &hello, &policy));
        let replies = join_all(calls).await.into_iter().map(|called| Some(called.ok()?.0));
        self.addresses.iter().cloned().zip(replies).collect()
    }
}
