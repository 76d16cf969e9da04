//! A request as raw bytes: whatever it is, it is routed or refused, and a refusal is an answer with a body in JSON. An
//! unauthenticated client gets only probes, and a user who may read one bucket gets nothing else.
#![no_main]

use std::sync::{Arc, LazyLock};

use libfuzzer_sys::fuzz_target;
use torc_core::access::Rights;
use torc_core::base::limits::BATCH_ITEMS_MAX;
use torc_core::base::time::Wall;
use torc_core::model::bucket::{Bucket, Catalog};
use torc_core::model::command::Command;
use torc_core::model::seal::Seals;
use torc_frontends::http::{
    Code, NodeRequest, Route, SecurityRequest, admit, credentials, limits_of, parse_raw, route, too_large,
};

const READABLE: &str = "default";

static CATALOG: LazyLock<Arc<Catalog>> = LazyLock::new(|| Arc::new(Catalog::new(Bucket::initial())));
static READER: LazyLock<Rights> =
    LazyLock::new(|| Rights::Granted([format!("read:{READABLE}").parse().expect("a grant")].into()));

fuzz_target!(|data: &[u8]| {
    // The fuzzer would take long to find the header.
    for scheme in ["", "Bearer ", "Basic "] {
        check_credentials(&[b"GET /\nAuthorization: ", scheme.as_bytes(), data, b"\n"].concat());
    }
    check_credentials(data);
    for rights in [&Rights::Open, &Rights::Anonymous, &Rights::Unauthenticated, &READER] {
        check_request(data, rights);
    }
});

/// A header that can't be read never counts as none.
fn check_credentials(data: &[u8]) {
    let Some(raw) = parse_raw(data) else { return };
    let read = credentials(&raw.headers).map_err(|problem| assert_eq!(problem.code, Code::Unauthenticated));
    assert_eq!(read == Ok(None), !raw.headers.contains_key("authorization"));
}

fn check_request(data: &[u8], rights: &Rights) {
    let Some(raw) = parse_raw(data) else { return };
    let method = &raw.method;
    let target = &raw.target;
    let is_admitted = admit(method, target, rights).is_ok();
    if raw.body.len() > limits_of(method, target, &CATALOG) {
        assert!(too_large(method, target, &CATALOG, None).status.is_client_error());
        return;
    }
    let seals = Seals::public();
    let now = Wall(1_700_000_000_000);
    match route(method, target, &raw.headers, raw.body, &CATALOG, &seals, now, rights) {
        Route::Command(planned) => {
            assert!(is_admitted && *rights != Rights::Unauthenticated);
            if let Command::Batch(batch) = &planned.command {
                assert!(batch.commands.len() <= BATCH_ITEMS_MAX);
            }
            let _ = planned.command.write();
            assert!(*rights != *READER || is_for_the_reader(&planned.command));
        }
        Route::Node(request) => assert!(is_admitted && may_ask(rights, &request), "{request:?}"),
        Route::DynamoDb(..) | Route::Redis(_) | Route::Buckets | Route::Watch(_) => assert!(is_admitted),
        Route::Table(name) => assert!(is_admitted && rights.may_see(name.split('/').next().expect("a name"))),
        Route::Answer(reply) => {
            assert!(is_admitted || reply.status.is_client_error());
            assert!(method.as_str() == "HEAD" || reply.body.first() == Some(&b'{'));
        }
    }
}

fn is_for_the_reader(command: &Command) -> bool {
    match command {
        Command::Batch(batch) => batch.commands.iter().all(is_for_the_reader),
        Command::Put(_) | Command::Update(_) | Command::Clear(_) | Command::Import(_) => false,
        read => read.bucket() == CATALOG.named(READABLE).map(|bucket| bucket.id),
    }
}

fn may_ask(rights: &Rights, request: &NodeRequest) -> bool {
    match (rights, request) {
        (Rights::Open, _) | (_, NodeRequest::Healthz | NodeRequest::Readyz) => true,
        (Rights::Unauthenticated, _) => false,
        (_, NodeRequest::Security(request)) => match **request {
            SecurityRequest::ShowAuthorities => true,
            SecurityRequest::ShowNode => *rights == Rights::Anonymous,
            _ => false,
        },
        (Rights::Anonymous, _) | (_, NodeRequest::InspectContext(_)) => true,
        (_, NodeRequest::Bucket(bucket)) => *bucket.name == *READABLE,
        _ => false,
    }
}
