//! The clients of runs about access control. They send batches through the real HTTP frontend, authenticate with any
//! key that the run has ever made, and mix operations that its user's grants (rights) allow with others.

use torc_core::access::{KeyHash, Keyring, Rights};
use torc_core::base::time::Wall;
use torc_core::model::seal::Seals;
use torc_frontends::http::{Route, admit, credentials, parse_raw, route};

use crate::access::checkers::grants::{self, Operation};
use crate::access::secrets;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::setup::access::BUCKETS;
use crate::world::World;

/// Sends one batch to a host of a secured cluster, with one of the first `drawn` secrets.
pub(super) fn send_batch(drawn: u64, rng: &mut Rng, world: &World) -> Result<(), Violation> {
    let Some(node) = &world.hosts[rng.index(world.hosts.len())].node else {
        return Ok(());
    };
    let Some(access) = node.ring().cluster().access() else {
        return Ok(());
    };
    // Few of the drawn secrets are valid keys at any time, so most batches use one that is.
    let keys: Vec<u64> = (access.users().values().flat_map(|user| &user.keys))
        .map(|key| key.id.0)
        .collect();
    let number = if keys.is_empty() || rng.percent(30) {
        rng.between(0, drawn)
    } else {
        rng.pick(&keys)
    };
    let draw = |_| Operation {
        op: rng.pick(&["get", "put", "delete"]),
        bucket: rng.pick(&BUCKETS),
    };
    let operations: Vec<Operation> = (0..=number % 5).map(draw).collect();

    let raw = parse_raw(request(number, &operations).as_bytes()).expect("a legal request");
    let shown = credentials(&raw.headers).ok().flatten().expect("it has a key");
    let hash = KeyHash(shown.key.expose().try_into().expect("a key is its own hash"));
    let keyring = Keyring::new(Some(access), &[]);
    let rights = keyring
        .authenticate(None, hash)
        .map_or(&Rights::Unauthenticated, |who| &who.rights);
    let catalog = node.ring().catalog();
    let seals = Seals::public();
    let routed = admit(&raw.method, &raw.target, rights).map(|_| {
        route(
            &raw.method,
            &raw.target,
            &raw.headers,
            raw.body,
            catalog,
            &seals,
            Wall(0),
            rights,
        )
    });
    let command = match routed {
        Ok(Route::Command(planned)) => Some(planned.command),
        Ok(
            Route::Node(_)
            | Route::Redis(_)
            | Route::DynamoDb(..)
            | Route::Watch(_)
            | Route::Buckets
            | Route::Table(_)
            | Route::Answer(_),
        )
        | Err(_) => None,
    };
    grants::check(access, secrets::key(number).hash, &operations, command.as_ref())
}

/// The text of a batch request. The key of each operation is its position in the batch.
fn request(number: u64, operations: &[Operation]) -> String {
    let item = |(position, Operation { op, bucket }): (usize, &Operation)| {
        let rest = match *op {
            "put" => r#","value":"dg==""#,
            "delete" => r#","blind":true"#,
            _ => "",
        };
        format!(r#"{{"op":"{op}","bucket":"{bucket}","key":"{position}"{rest}}}"#)
    };
    let items: Vec<String> = operations.iter().enumerate().map(item).collect();
    let key = secrets::text(number);
    let items = items.join(",");
    format!("POST /v1/batch\nAuthorization: Bearer {key}\n\n{{\"operations\":[{items}]}}")
}
