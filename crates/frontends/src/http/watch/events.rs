//! The text of a watch's server-sent events. An event's id is the *revision* (the bucket's write counter) from which
//! the watch resumes, `@`, and the bucket's id. That id is needed because a later bucket of the same name counts its
//! revisions anew.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_txn::Kind;
use torc_txn::feed::{Change, Commit};

use crate::http::encoding::{dates, json};
use crate::http::reply::problem::Problem;

/// The first event.
#[must_use]
pub fn start(bucket: BucketId, revision: u64) -> Bytes {
    at_revision("start", bucket, revision)
}

/// The event that says that all changes up to this revision have been sent.
#[must_use]
pub fn progress(bucket: BucketId, revision: u64) -> Bytes {
    at_revision("progress", bucket, revision)
}

/// The last event of a watch that fails. It is not named `error`, because browsers have an event of that name.
#[must_use]
pub fn failure(problem: &Problem) -> Bytes {
    let mut out = String::from("event: failure\ndata: {");
    problem.push_fields(&mut out);
    (out + "}\n\n").into()
}

fn at_revision(name: &str, BucketId(bucket): BucketId, revision: u64) -> Bytes {
    format!("event: {name}\nid: {revision}@{bucket}\ndata: {{\"revision\":\"{revision}\"}}\n\n").into()
}

/// Appends a message with some of a commit's changes.
pub(super) fn push_commit(BucketId(bucket): BucketId, commit: &Commit, changes: &[&Change], out: &mut String) {
    let revision = commit.revision;
    write!(
        out,
        "id: {revision}@{bucket}\ndata: {{\"revision\":\"{revision}\",\"at\":\""
    )
    .expect("a string takes all");
    dates::push_rfc3339(Wall(commit.wall_ms), out);
    out.push_str(r#"","changes":["#);
    if commit.is_flush {
        out.push_str(r#"{"op":"flush"}"#);
    }
    for (at, change) in changes.iter().enumerate() {
        if at > 0 || commit.is_flush {
            out.push(',');
        }
        push_change(change, out);
    }
    out.push_str("]}\n\n");
}

/// Appends one change. `head` is the key's new main record, or `None` if the key is gone.
fn push_change(Change { key, head }: &Change, out: &mut String) {
    out.extend([
        r#"{"op":""#,
        if head.is_some() { "put" } else { "delete" },
        r#"","key":"#,
    ]);
    json::push_key(key, out);
    if let Some(head) = head {
        out.extend([r#","type":""#, torc_redis::type_name(head.kind), r#"","revision":""#]);
        json::push_number(head.revision, out);
        out.push('"');
        // Only a restore writes chunks while the feed is on.
        if head.kind == Kind::String && !head.is_chunked() {
            out.push_str(r#","value":""#);
            STANDARD.encode_string(&head.body, out);
            out.push_str(r#"","content_type":"#);
            json::push_content_type(&head.content_type, out);
        }
        if let Some(expiry) = head.expiry {
            out.push_str(r#","expires_at":""#);
            dates::push_rfc3339(Wall(expiry.wall_ms), out);
            out.push('"');
        }
    }
    out.push('}');
}
