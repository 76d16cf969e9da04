//! `torc user list`: the users, and the clients that still connect without a key or without TLS, which only an
//! exception in a node's setting `allow` permits.

use std::time::Duration;

use comfy_table::{Table, TableStyle};
use indicatif::HumanDuration;
use serde_json::json;
use torc_frontends::http::api::{Lacking, NodeSecurity, User, UserKey, Users};

use super::USERS;
use crate::failure::Failure;
use crate::session::members::{self, Members};
use crate::session::{Session, typed};

pub(super) fn run(session: &mut Session) -> Result<(), Failure> {
    let mut answer = session.json_of(USERS)?;
    let Users { users } = typed(&answer)?;
    let cluster = session.cluster()?;
    let mut lines = vec![table(&users)];
    let mut lacking = Vec::new();
    let mut unheard = Vec::new();
    for (name, told) in Members::of(session).read_each::<NodeSecurity>(members::listed(&cluster), "/v1/security") {
        match told {
            Ok(security) => {
                for clients in &security.lacking {
                    lines.push(line(&name, clients));
                    let mut entry = json!(clients);
                    entry["node"] = json!(name);
                    lacking.push(entry);
                }
            }
            Err(why) => {
                lines.push(format!("{name} does not say who lacks a key or TLS: {}", why.message()));
                unheard.push(name);
            }
        }
    }
    answer["lacking"] = json!(lacking);
    answer["unheard"] = json!(unheard);
    session.tell(&answer, &lines.join("\n"));
    Ok(())
}

fn table(users: &[User]) -> String {
    if users.is_empty() {
        return "There are no users; `torc user create` makes one.".to_owned();
    }
    let mut table = Table::new();
    table
        .load_style(TableStyle::new())
        .set_header(["user", "grants", "key ids", "created"]);
    for user in users {
        let id = |key: &UserKey| format!("{}{}", key.id, if key.sigv4 { " (sigv4)" } else { "" });
        let ids = Vec::from_iter(user.keys.iter().map(id));
        let dates = Vec::from_iter(user.keys.iter().map(|key| key.created.as_str()));
        table.add_row([
            user.name.clone(),
            user.grants.join("\n"),
            ids.join("\n"),
            dates.join("\n"),
        ]);
    }
    table.trim_fmt()
}

fn line(node: &str, clients: &Lacking) -> String {
    let host = &clients.host;
    let who = match (&clients.user, clients.tls) {
        (Some(user), _) => format!("'{user}' at {host} without TLS"),
        (None, true) => format!("{host} without a key"),
        (None, false) => format!("{host} without a key or TLS"),
    };
    match clients.connections {
        0 => {
            let idle = HumanDuration(Duration::from_secs(clients.idle_seconds));
            format!("{node} served {who}, last {idle} ago")
        }
        1 => format!("{node} serves {who}: 1 connection"),
        count => format!("{node} serves {who}: {count} connections"),
    }
}
