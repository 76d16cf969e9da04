//! What the commands that have subcommands share.

use crate::protocol::reply::Reply;

pub(crate) fn help(lines: &[&'static str]) -> Reply {
    Reply::Array(lines.iter().copied().map(Reply::status).collect())
}
