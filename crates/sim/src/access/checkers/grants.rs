//! Grants checker. A *grant* is one right of a user, such as `write:carts`. Of a batch, the HTTP frontend must *plan*
//! (turn into commands) exactly those operations that the grants of the sender allow. The checker reads grants as text,
//! and shares nothing with the function that decides.

use torc_core::access::{Access, KeyHash};
use torc_core::model::command::Command;

use crate::checkers::Violation;

/// One operation of a batch. Its key is its position in the batch.
#[derive(Debug)]
pub(crate) struct Operation {
    pub op: &'static str,
    pub bucket: &'static str,
}

/// Checks what a node with these users has planned for a batch. `planned` is `None` if it has refused the whole batch.
pub(crate) fn check(
    access: &Access,
    key: KeyHash,
    operations: &[Operation],
    planned: Option<&Command>,
) -> Result<(), Violation> {
    let owners = access
        .users()
        .values()
        .filter(|user| user.keys.iter().any(|its| its.hash == key));
    let grants: Vec<String> = owners.flat_map(|user| &user.grants).map(ToString::to_string).collect();
    let commands = match planned {
        Some(Command::Batch(batch)) => &batch.commands[..],
        Some(other) => return Violation::new("grants", format!("a batch is planned as {other:?}")),
        None => &[],
    };
    for (position, operation) in operations.iter().enumerate() {
        let is_planned = commands
            .iter()
            .any(|command| key_of(command) == position.to_string().as_bytes());
        if is_planned != grants.iter().any(|grant| covers(grant, operation)) {
            let fate = if is_planned { "planned" } else { "refused" };
            return Violation::new("grants", format!("{operation:?} is {fate} for the grants {grants:?}"));
        }
    }
    Ok(())
}

fn key_of(command: &Command) -> &[u8] {
    match command {
        Command::Get(get) => &get.target.key,
        Command::Put(put) => &put.target.key,
        other => panic!("a batch of gets, puts and deletes holds {other:?}"),
    }
}

fn covers(grant: &str, operation: &Operation) -> bool {
    let Some((kind, names)) = grant.split_once(':') else {
        return grant == "admin";
    };
    let is_named = match names.strip_suffix('*') {
        Some(prefix) => operation.bucket.starts_with(prefix),
        None => operation.bucket == names,
    };
    is_named && (["write", "admin"].contains(&kind) || (kind, operation.op) == ("read", "get"))
}
