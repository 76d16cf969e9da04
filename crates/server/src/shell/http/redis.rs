//! Runs the commands of `POST /v1/redis/{bucket}` on a Redis connection without a socket. It has the identity and the
//! address of the HTTP request, and ends with it.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::BytesMut;
use torc_core::access::Identity;
use torc_frontends::http::{Code, HttpReply, Problem, RedisCommands};
use torc_frontends::resp::Connection;

use crate::shell::clients::Client;
use crate::shell::resp::RespHost;
use crate::shell::security::audit;
use crate::shell::shards::Shard;

/// No client of the Redis port has this id, so the connection is never taken for one of them.
const CLIENT_ID: u64 = 0;

pub(super) async fn run(shard: &Rc<Shard>, caller: &Client, who: &Identity, mut commands: RedisCommands) -> HttpReply {
    let clients = &shard.shared.clients;
    let address = caller.address();
    // With a client of its own, neither the identity nor a late outcome reaches the caller's next request.
    let client = Rc::new(Client::new(Arc::clone(clients), address, shard.now().time));
    shard.shared.security.identify(&client, who.clone());
    let mut session = Session {
        connection: Connection::among(Arc::clone(&clients.resp), CLIENT_ID, address.to_string()),
        input: BytesMut::new(),
        output: Vec::new(),
        client,
        shard,
    };
    let work = async {
        if session.exchange(std::mem::take(&mut commands.choice)).await? != b"+OK\r\n" {
            return Err(Problem::new(
                Code::NoSuchBucket,
                "the bucket is not one for Redis commands, or was just dropped",
            ));
        }
        session.exchange(std::mem::take(&mut commands.pipeline)).await
    };
    let answered = tokio::time::timeout(RedisCommands::TIME_MAX, work).await;
    shard.abandon(&session.client);
    match answered.unwrap_or_else(|_| Err(RedisCommands::too_slow())) {
        Ok(output) => commands.reply(&output),
        Err(problem) => problem.reply(),
    }
}

struct Session<'a> {
    connection: Connection,
    input: BytesMut,
    output: Vec<u8>,
    client: Rc<Client>,
    shard: &'a Rc<Shard>,
}

impl Session<'_> {
    /// Runs whole commands in RESP, and returns all their replies.
    async fn exchange(&mut self, commands: Vec<u8>) -> Result<Vec<u8>, Problem> {
        self.input = bytes::Bytes::from(commands).into();
        let client = Rc::clone(&self.client);
        poll_fn(|context| client.turn(context, |context| self.turn(context))).await?;
        Ok(std::mem::take(&mut self.output))
    }

    fn turn(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Problem>> {
        self.shard.begin_turn();
        // The shard does not know this client, and so does not cut it off as it does those of the Redis port.
        let keyring = self.shard.shared.security.keyring();
        if let Err(revoked) = self.client.caller.follow(&keyring) {
            let why = "its key or one of its grants is revoked";
            audit::write(&revoked, self.client.address(), "end the request", why);
            return Poll::Ready(Err(RedisCommands::revoked()));
        }
        self.connection.may_hold(self.client.may_hold());
        let mut host = RespHost::new(self.shard, &self.client, CLIENT_ID);
        let mut outcomes = Vec::new();
        self.client.swap_outcomes(&mut outcomes);
        for (ticket, outcome) in outcomes {
            self.connection.on_outcome(ticket, outcome, &mut host);
        }
        if self.has_work() {
            self.connection.receive(&mut self.input, &mut host);
        }
        for _ in 0..self.connection.take_over_budget() {
            self.shard.shared.clients.memory_budget.refuse();
        }
        let replies = self.connection.output().split();
        if self.output.len() + replies.len() > RedisCommands::REPLY_BYTES_MAX {
            return Poll::Ready(Err(RedisCommands::too_large()));
        }
        self.output.extend_from_slice(&replies);
        (self.client).holds(self.input.len() + self.connection.held_bytes() + self.output.len());
        if self.has_work() {
            // Other clients have their turn first.
            let _ = pin!(tokio::task::yield_now()).poll(context);
        } else if self.connection.is_closing() || (self.input.is_empty() && self.connection.in_flight() == 0) {
            return Poll::Ready(Ok(()));
        }
        Poll::Pending
    }

    fn has_work(&self) -> bool {
        self.connection.can_go_on() || (!self.input.is_empty() && self.connection.wants_input())
    }
}
