//! Shards: threads that each have their own runtime and serve a share of the clients. The first runs the core, the peer
//! links and background work, and serves clients only if it is the only one. The others decode requests, hand them to
//! the first, and encode the replies (`docs/decisions/0012-shards-serve-clients.md`).

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;

use anyhow::Context;
use tokio::net::TcpStream;
use tokio::runtime::LocalRuntime;
use tokio::sync::mpsc;
use torc_core::base::random::Random;

use crate::shell::clients::Admitted;
use crate::shell::engine::returns::Returns;
use crate::shell::listeners::greeting;
use crate::shell::net::ports::{Arrival, Protocol};
use crate::shell::net::stream::Stream;
use crate::shell::shards::channel::{self, Channel, ShardEnd};
use crate::shell::shards::{CoreRoute, Shard};
use crate::shell::shared::{SharedState, Stage};
use crate::shell::state::Shell;
use crate::shell::{etcd, http, resp};

/// An admitted connection on its way to its shard.
struct HandedConnection {
    stream: std::net::TcpStream,
    address: SocketAddr,
    client: Admitted,
    protocol: Protocol,
}

/// A shard on a thread of its own.
struct ShardThread {
    channel: Arc<Channel>,
    arrivals: mpsc::UnboundedSender<HandedConnection>,
}

/// All shards, seen from the first.
pub struct Shards {
    first: Rc<Shard>,
    others: Vec<ShardThread>,
    threads: RefCell<Vec<JoinHandle<()>>>,
}

impl Shards {
    /// Starts the threads of the other shards.
    ///
    /// # Errors
    /// If the system can't start one.
    pub fn start(shell: &Rc<Shell>, mut seeds: Random) -> anyhow::Result<Self> {
        let shared = &shell.shared;
        let first = Rc::new(Shard::new(
            Arc::clone(shared),
            0,
            CoreRoute::Local(Rc::clone(shell)),
            seeds.next_u64(),
        ));
        spawn_upkeep(&first);
        tokio::task::spawn_local(resp::follow_changes(Rc::clone(&first)));
        let mut threads = Vec::new();
        let mut start = |number: u16| -> anyhow::Result<ShardThread> {
            let channel = Arc::<Channel>::default();
            let returns = Rc::new(Returns::new(Arc::clone(&shared.clients)));
            tokio::task::spawn_local(channel::return_outcomes(Rc::clone(&returns), Arc::clone(&channel)));
            tokio::task::spawn_local(channel::serve(Rc::clone(shell), Arc::clone(&channel), returns));
            let (arrivals, arrived) = mpsc::unbounded_channel();
            let (started, has_started) = std::sync::mpsc::channel();
            let work = {
                let shared = Arc::clone(shared);
                let channel = Arc::clone(&channel);
                let seed = seeds.next_u64();
                move || match LocalRuntime::new() {
                    Ok(runtime) => {
                        // The first shard waits for this.
                        let _ = started.send(Ok(()));
                        runtime.block_on(run(shared, number.into(), channel, arrived, seed));
                    }
                    Err(error) => drop(started.send(Err(error))),
                }
            };
            let thread = std::thread::Builder::new().name(format!("torc-shard-{number}"));
            threads.push(thread.spawn(work).context("cannot start the thread of a shard")?);
            has_started.recv()?.context("cannot start the runtime of a shard")?;
            Ok(ShardThread { channel, arrivals })
        };
        let others = (1..shared.config.shards())
            .map(&mut start)
            .collect::<anyhow::Result<_>>()?;
        let threads = RefCell::new(threads);
        Ok(Self { first, others, threads })
    }

    /// Admits a new connection and hands it to its shard, or turns it away.
    pub fn take(&self, arrival: Arrival) {
        let Arrival {
            stream,
            address,
            protocol,
        } = arrival;
        let clients = &self.first.shared.clients;
        let admitted = match stream {
            Stream::Unix(_) => clients.admit_administrator(),
            Stream::Tcp(_) | Stream::Tls(_) => clients.admit(),
        };
        match (admitted, stream) {
            (None, stream) => {
                // The refusal is sent in plain text, which a TLS client reports as "wrong version number". So the log
                // gives the real reason.
                if self.first.shared.security.is_secured() && clients.refused().is_power_of_two() {
                    tracing::warn!(
                        refused = clients.refused(),
                        "clients are refused: see limits.connections_max"
                    );
                }
                tokio::task::spawn_local(turn_away(stream, protocol));
            }
            (Some(client), Stream::Tcp(socket)) if client.shard > 0 => {
                if let Err(error) = self.hand_over(socket, address, client, protocol) {
                    tracing::warn!(%error, %address, "a client's connection could not be handed to its shard");
                }
            }
            (Some(client), stream) => serve(&self.first, stream, address, client, protocol),
        }
    }

    fn hand_over(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        client: Admitted,
        protocol: Protocol,
    ) -> anyhow::Result<()> {
        let shard = &self.others[client.shard - 1];
        let sent = shard.arrivals.send(HandedConnection {
            stream: stream.into_std()?,
            address,
            client,
            protocol,
        });
        sent.map_err(|_| anyhow::anyhow!("the shard has ended"))
    }

    /// How many commands the other shards have sent to the first, and still await an answer to.
    pub fn in_flight(&self) -> usize {
        self.others.iter().map(|shard| shard.channel.in_flight()).sum()
    }

    /// Joins the other shards' threads, which end when the shutdown is over.
    pub fn join(&self) {
        for thread in self.threads.take() {
            // Joining can't fail: a panic would have ended the process.
            drop(thread.join());
        }
    }
}

/// What the thread of a shard does.
async fn run(
    shared: Arc<SharedState>,
    number: usize,
    channel: Arc<Channel>,
    mut arrived: mpsc::UnboundedReceiver<HandedConnection>,
    seed: u64,
) {
    let end = Rc::new(ShardEnd::new(channel, Arc::clone(&shared)));
    tokio::task::spawn_local(Rc::clone(&end).hand_over());
    tokio::task::spawn_local(Rc::clone(&end).deliver());
    let shard = Rc::new(Shard::new(Arc::clone(&shared), number, CoreRoute::Remote(end), seed));
    spawn_upkeep(&shard);
    loop {
        let arrival = tokio::select! {
            arrival = arrived.recv() => arrival,
            () = shared.reached(Stage::Over) => return,
        };
        let Some(arrival) = arrival else { return };
        let HandedConnection {
            stream,
            address,
            client,
            protocol,
        } = arrival;
        match TcpStream::from_std(stream) {
            Ok(stream) => serve(&shard, Stream::Tcp(stream), address, client, protocol),
            Err(error) => tracing::warn!(%error, %address, "a client's connection could not be taken over"),
        }
    }
}

fn spawn_upkeep(shard: &Rc<Shard>) {
    tokio::task::spawn_local(Rc::clone(shard).watch());
    tokio::task::spawn_local(Rc::clone(shard).stop());
    tokio::task::spawn_local(Rc::clone(shard).keep_following_keys());
    tokio::task::spawn_local(Rc::clone(shard).keep_following_databases());
}

/// Serves a connection until it ends.
fn serve(shard: &Rc<Shard>, stream: Stream, address: SocketAddr, admitted: Admitted, protocol: Protocol) {
    if let Some(Err(error)) = stream.socket().map(|socket| socket.set_nodelay(true)) {
        tracing::debug!(%error, "cannot set TCP_NODELAY");
    }
    let shard = Rc::clone(shard);
    tokio::task::spawn_local(async move {
        let client = shard.add(admitted.id, address);
        let talk = async {
            // Boxed, or every connection would keep the memory of its handshake.
            let stream = Box::pin(greeting::greet(&shard.shared.security, &client, stream, protocol)).await?;
            match protocol {
                Protocol::Http | Protocol::DynamoDb => http::serve(&shard, stream, &client, protocol).await,
                Protocol::Etcd(port) => Box::pin(etcd::serve(&shard, stream, &client, port)).await,
                Protocol::Resp | Protocol::Memcached => {
                    resp::serve(&shard, stream, admitted.id, &client, protocol).await
                }
            }
            Some(())
        };
        client.unless_cut(std::pin::pin!(talk)).await;
        client.caller.stop_authentication_timer();
        shard.abandon(&client);
        shard.remove(admitted.id);
        drop(admitted);
    });
}

async fn turn_away(stream: Stream, protocol: Protocol) {
    match protocol {
        Protocol::Http | Protocol::DynamoDb | Protocol::Etcd(_) => http::turn_away(stream, protocol).await,
        Protocol::Resp | Protocol::Memcached => resp::turn_away(stream, protocol).await,
    }
}
