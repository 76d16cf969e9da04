//! CLIENT LIST, KILL and UNBLOCK. They reach the clients of all nodes. Without the grant `monitor` a user sees only its
//! own clients, and without `admin` it can kill or unblock only its own.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use torc_core::access::{DEFAULT_USER, Need};
use torc_redis::CLIENTS_CHANNEL;

use crate::resp::access;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::client::own_line;
use crate::resp::host::Activity;
use crate::resp::mailbox::ClientOrder;
use crate::resp::pubsub::channels::VISIT_STEPS;
use crate::resp::wire::refused::Refused;

struct Listed {
    id: u64,
    address: String,
    name: String,
    user: Arc<str>,
    is_subscriber: bool,
}

/// The clients that this one may see, sorted by id: itself, those of its user, and all others if it has the right
/// `need`.
fn clients(call: &mut Call<'_>, need: Need<'_>) -> Vec<Listed> {
    let own = call.session.id;
    let mut all = call.facts().clients;
    if !all.iter().any(|client| client.0 == own) {
        all.push((own, call.session.address.clone(), String::new()));
    }
    let registry = &call.session.channels.roster;
    let host = &*call.host;
    all.extend(registry.clients());
    call.session.steps += all.len() * VISIT_STEPS;
    all.sort_unstable();
    let has_all = access::has(host, need);
    let users = registry.users();
    let subscribers = registry.subscriber_ids();
    let listed = |(id, address, name)| {
        let user = host.user_of(id).or_else(|| users.get(&id).cloned());
        let is_shown = id == own || has_all || user.as_ref() == Some(&host.identity().user);
        let user = user.unwrap_or_else(|| DEFAULT_USER.into());
        is_shown.then(|| Listed {
            id,
            address,
            name,
            user,
            is_subscriber: subscribers.contains(&id),
        })
    };
    all.into_iter().filter_map(listed).collect()
}

/// Keeps only the clients of the type that argument `index` names.
fn keep_type(clients: &mut Vec<Listed>, call: &Call<'_>, index: usize) -> Result<(), Refused> {
    match call.args.at(index).to_ascii_lowercase().as_slice() {
        word @ (b"normal" | b"pubsub") => clients.retain(|client| client.is_subscriber == (word == b"pubsub")),
        b"master" | b"replica" | b"slave" => clients.clear(),
        _ => {
            return Err(Refused::of(format!(
                "ERR Unknown client type '{}'",
                call.args.shown(index)
            )));
        }
    }
    Ok(())
}

/// `CLIENT LIST [TYPE type | ID id …]`: this connection in full, and little of the others.
pub(super) fn list(call: &mut Call<'_>) -> Result<String, Refused> {
    let args = call.args;
    let mut clients = clients(call, Need::Monitor);
    if args.len() > 3 && args.is(2, "id") {
        let ids: Result<BTreeSet<i64>, Refused> = (3..args.len()).map(|index| args.integer(index)).collect();
        let ids = ids.map_err(|_| Refused::of("ERR Invalid client ID"))?;
        clients.retain(|client| ids.contains(&client.id.cast_signed()));
    } else if args.len() == 4 && args.is(2, "type") {
        keep_type(&mut clients, call, 3)?;
    } else if args.len() > 2 {
        return Err(Refused::SYNTAX);
    }
    let line = |client: Listed| {
        if client.id == call.session.id {
            return own_line(call);
        }
        let Listed {
            id,
            address,
            name,
            user,
            ..
        } = &client;
        let flags = if client.is_subscriber { 'P' } else { 'N' };
        // Of the clients of other nodes, no activity is known.
        let activity = call.host.activity_of(*id).map_or_else(String::new, |it| {
            let Activity {
                age_seconds,
                idle_seconds,
                commands,
                last_command,
            } = it;
            format!(" age={age_seconds} idle={idle_seconds} cmd={last_command} tot-cmds={commands}")
        });
        format!("id={id} addr={address} fd=0 name={name} flags={flags} user={user}{activity}\n")
    };
    Ok(clients.into_iter().map(line).collect())
}

/// `CLIENT KILL address`, `CLIENT KILL [ID id] [ADDR address] [TYPE type] [USER user] [SKIPME yes|no]`
pub(super) fn kill(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let args = call.args;
    let own = call.session.id;
    let mut clients = clients(call, Need::Admin);
    let is_by_address = args.len() == 3;
    let mut skips_own = args.len() > 3;
    if is_by_address {
        clients.retain(|client| client.address.as_bytes() == args.at(2));
        clients.first().ok_or(Refused::of("ERR No such client"))?;
    } else if !args.len().is_multiple_of(2) {
        return Err(Refused::SYNTAX);
    }
    for index in (3..args.len()).step_by(2) {
        let value = args.at(index);
        match args.at(index - 1).to_ascii_lowercase().as_slice() {
            b"id" => {
                let id = args
                    .integer(index)
                    .ok()
                    .filter(|id| *id > 0)
                    .ok_or(Refused::of("ERR client-id should be greater than 0"))?;
                clients.retain(|client| client.id == id.cast_unsigned());
            }
            b"addr" => clients.retain(|client| client.address.as_bytes() == value),
            b"user" => clients.retain(|client| client.user.as_bytes() == value),
            b"type" => keep_type(&mut clients, call, index)?,
            b"skipme" if args.is(index, "yes") || args.is(index, "no") => skips_own = args.is(index, "yes"),
            b"laddr" | b"maxage" => {
                return Err(Refused::of(
                    "ERR Torc's CLIENT KILL takes ID, ADDR, TYPE, USER and SKIPME",
                ));
            }
            _ => return Err(Refused::SYNTAX),
        }
    }
    let ends_own = clients.iter().any(|client| client.id == own) && !skips_own;
    let others = Vec::from_iter(clients.iter().map(|client| client.id).filter(|id| *id != own));
    let count = send(call, ClientOrder::Kill, others)? + usize::from(ends_own);
    call.host.audit("client kill", "");
    if is_by_address {
        call.reply.ok()
    } else {
        call.reply.integer(count as i64)
    }
    Ok(if ends_own {
        CommandPlan::RepliedLast
    } else {
        CommandPlan::Replied
    })
}

/// `CLIENT UNBLOCK id [TIMEOUT | ERROR]`. A client of another node counts as unblocked whether or not it was blocked.
pub(super) fn unblock(call: &mut Call<'_>) -> Result<(), Refused> {
    let order = match call.args.len() {
        4 if call.args.is(3, "error") => ClientOrder::Error,
        4 if !call.args.is(3, "timeout") => {
            return Err(Refused::of("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"));
        }
        _ => ClientOrder::Timeout,
    };
    let id = call.args.integer(2)?.cast_unsigned();
    let ids = clients(call, Need::Admin)
        .into_iter()
        .map(|client| client.id)
        .filter(|other| *other == id);
    let count = send(call, order, ids.collect())?;
    call.reply.integer(count as i64);
    Ok(())
}

/// Sends an order (kill or unblock) to these clients, and returns how many it concerns. Other nodes get it at most
/// once.
fn send(call: &mut Call<'_>, order: ClientOrder, ids: Vec<u64>) -> Result<usize, Refused> {
    let found = ids.into_iter().map(|id| (id, call.session.shared.mailboxes.find(id)));
    let (here, elsewhere): (Vec<_>, Vec<_>) = found.partition(|(_, mailbox)| mailbox.is_some());
    let elsewhere = Vec::from_iter(elsewhere.into_iter().map(|(id, _)| id));
    if !elsewhere.is_empty()
        && !call.host.publish(
            &Bytes::from_static(CLIENTS_CHANNEL),
            order.message(&elsewhere).as_bytes(),
        )
    {
        return Err(Refused::of(
            "BUSY too many messages wait for the other nodes; send it again in a moment",
        ));
    }
    Ok(elsewhere.len()
        + here
            .into_iter()
            .filter_map(|(_, mailbox)| mailbox)
            .filter(|mailbox| mailbox.order(order))
            .count())
}
