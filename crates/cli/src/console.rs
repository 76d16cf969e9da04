//! `torc console`: the web console on loopback, as the user of a profile or an admin socket. The browser needs neither
//! the cluster's CA nor the user's key.

use std::sync::Arc;

use bytes::Bytes;
use clap::Args;
use http::request::Parts;
use tokio::signal::unix::{SignalKind, signal};
use torc_console::gateway::{Backend, Gateway};
use torc_console::pages::Host;
use torc_console::upstream::{Call, Upstream};
use torc_frontends::http::{HttpReply, Problem};
use torc_host::http_client::Endpoint;

use crate::failure::Failure;
use crate::session::Session;
use crate::terminal::note;

#[derive(Debug, Args)]
pub struct ConsoleArgs {
    /// The port on 127.0.0.1 [default: any that is free]
    #[arg(long)]
    port: Option<u16>,
}

struct Cluster {
    nodes: Vec<Endpoint>,
    upstream: Upstream,
}

impl Backend for Cluster {
    const HOST: Host = Host::Gateway;

    async fn answer(&self, head: &Parts, body: Bytes) -> HttpReply {
        let target = head.uri.path_and_query().map(|target| target.as_str());
        let Some(target) = target.filter(|target| target.starts_with("/v1/")) else {
            return Problem::no_such_path().reply();
        };
        self.upstream.relay(&self.nodes, &Call::of(head, target, body)).await
    }
}

/// Serves until Ctrl-C.
pub(crate) fn run(args: &ConsoleArgs, session: &mut Session) -> Result<(), Failure> {
    // A wrong address, CA or key is explained here, where it can be mended. Every key may ask for this bucket list.
    session.json_of("/v1/buckets")?;
    let cluster = Arc::new(Cluster {
        nodes: session.nodes.all().to_vec(),
        upstream: Upstream::new(session.nodes.credentials().clone()),
    });
    let port = args.port.unwrap_or(0);
    let serve = async {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let gateway = Gateway::bind(port).await?;
        session.tell(&serde_json::json!({ "url": gateway.url }), &gateway.url);
        if !session.json {
            note("torc: open this address in a browser; whoever knows it has your rights until Ctrl-C");
        }
        tokio::select! {
            () = gateway.serve(cluster) => {}
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        Ok(())
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.and_then(|runtime| runtime.block_on(serve)).map_err(|error| {
        Failure::local(
            "cannot_serve",
            format!("cannot serve at 127.0.0.1:{port}: {error}; choose another --port"),
        )
    })
}
