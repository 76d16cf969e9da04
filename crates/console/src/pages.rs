//! The console's files, embedded in the program, and the policy under which a browser runs them.

use bytes::Bytes;
use http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue, LOCATION, REFERRER_POLICY,
    X_CONTENT_TYPE_OPTIONS,
};
use http::{Method, StatusCode};
use torc_frontends::http::HttpReply;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

macro_rules! files {
    ($($name:literal)+) => { &[$(($name, include_bytes!(concat!("../pages/", $name)))),+] };
}

const FILES: &[(&str, &[u8])] = files![
    "index.html" "icon.svg" "style.css"
    "main.js" "api.js" "poll.js" "dom.js" "text.js" "place.js" "words.js"
    "data/cluster.js" "data/history.js" "data/health.js" "data/record.js" "data/redis.js"
    "data/collections.js" "data/dynamodb.js"
    "parts/widgets.js" "parts/table.js" "parts/chart.js" "parts/traffic.js" "parts/wheel.js" "parts/replicas.js"
    "parts/findings.js" "parts/task.js" "parts/value.js" "parts/search.js"
    "screens/overview.js" "screens/ring.js" "screens/nodes.js" "screens/node.js" "screens/buckets.js"
    "screens/keys.js" "screens/key.js" "screens/tree.js" "screens/activity.js" "screens/sign-in.js"
    "screens/backups.js" "screens/collection.js" "screens/commands.js" "screens/tables.js" "screens/query.js"
    "screens/item.js" "screens/users.js"
    "data/elements.js" "data/details.js" "parts/download.js" "screens/rename.js" "screens/removal.js"
    "screens/elements.js" "screens/groups.js" "decode/gzip.js" "decode/messagepack.js" "decode/reading.js"
    "data/grants.js" "data/syntax.js" "data/plain.js" "screens/help.js"
    "lab/screen.js" "lab/control.js" "lab/guide.js" "lab/experiments.js" "lab/watch.js"
];

/// Who serves the pages. They read it in `host.json`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Host {
    Node,
    /// `torc console`.
    Gateway,
    /// `torc dev --lab`.
    Lab,
}

/// The reply to a request for the console; `None` for any other request.
pub fn answer(method: &Method, path: &str, host: Host) -> Option<HttpReply> {
    if !matches!(*method, Method::GET | Method::HEAD) {
        return None;
    }
    if matches!(path, "/" | "/console") {
        // Relative, so that it works below a proxy's path.
        let mut reply = HttpReply::empty(StatusCode::FOUND);
        reply.headers.push((LOCATION, HeaderValue::from_static("console/")));
        return Some(reply);
    }
    let name = match path.strip_prefix("/console/")? {
        "" => "index.html",
        name => name,
    };
    let body: &[u8] = match (name, host) {
        ("host.json", Host::Node) => br#""node""#,
        ("host.json", Host::Gateway) => br#""gateway""#,
        ("host.json", Host::Lab) => br#""lab""#,
        _ => FILES.iter().find(|file| file.0 == name)?.1,
    };
    let headers = [
        (CONTENT_TYPE, type_of(name)),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        // After an upgrade no file of the old release may run beside those of the new one.
        (CACHE_CONTROL, "no-cache"),
    ];
    let reply = HttpReply {
        status: StatusCode::OK,
        headers: headers
            .map(|(name, value)| (name, HeaderValue::from_static(value)))
            .into(),
        body: Bytes::from_static(body),
    };
    Some(reply.for_method(method))
}

fn type_of(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "application/json",
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Component, Path, PathBuf};

    use super::*;

    #[test]
    fn all_files_together_have_at_most_332_kib() {
        let bytes: usize = FILES.iter().map(|file| file.1.len()).sum();
        assert!(bytes <= 332 << 10, "{bytes}");
    }

    #[test]
    fn every_module_that_is_imported_is_served() {
        let mut imports = 0;
        for (name, bytes) in FILES {
            let text = std::str::from_utf8(bytes).expect("text");
            let lines = text
                .lines()
                .filter(|line| line.starts_with("import ") || line.starts_with("} from "));
            for relative in lines.filter_map(|line| line.split('"').nth(1)) {
                let mut path = PathBuf::from("/console");
                for part in Path::new(name).with_file_name(relative).components() {
                    if part == Component::ParentDir {
                        path.pop();
                    } else if part != Component::CurDir {
                        path.push(part);
                    }
                }
                let path = path.to_str().expect("text");
                assert!(
                    answer(&Method::GET, path, Host::Node).is_some(),
                    "{name} imports {path}"
                );
                imports += 1;
            }
        }
        assert!(imports > FILES.len(), "{imports}");
    }
}
