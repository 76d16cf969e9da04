//! Streams as logs of events: adding, trimming and reading. Consumer groups are refused.

pub(crate) mod id;
mod read;
mod write;

use bytes::Bytes;
use torc_txn::Kind;

use crate::commands::collections::arguments::End;
use crate::commands::collections::sets::length;
use crate::error::{Error, Result};
use crate::flags::{FAST, GROWS, READ, WRITE};
use crate::reply::Reply;
use crate::table::{NONE, ONE, Spec, spec};
use crate::tx::Tx;
use crate::word::Word;

pub use read::{pin_job, pinned};

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("xadd", -5, WRITE | GROWS | FAST, ONE, "stream", write::xadd, "Adds an entry"),
    spec!("xtrim", -4, WRITE, ONE, "stream", write::xtrim, "Removes the oldest entries"),
    spec!("xdel", -3, WRITE | FAST, ONE, "stream", write::xdel, "Removes entries by their ids"),
    spec!("xlen", 2, READ | FAST, ONE, "stream", length, "Counts the entries", Kind::Stream),
    spec!("xrange", -4, READ, ONE, "stream", read::xrange, "Reads the entries between two ids", End::Low),
    spec!("xrevrange", -4, READ, ONE, "stream", read::xrange, "XRANGE, the newest first", End::High),
    spec!("xread", -4, READ, NONE, "stream", read::xread, "Reads the entries after an id, or waits for one")
        .blocking(read::wait_of),
    spec!("torc.xlast", 2, READ | FAST, ONE, "torc", read::last_id, "The id of a stream's newest entry, or 0"),
    refused("xgroup"), refused("xreadgroup"), refused("xack"), refused("xpending"), refused("xclaim"),
    refused("xautoclaim"), refused("xinfo"), refused("xsetid"),
];

const fn refused(name: &'static str) -> Spec {
    spec!(name, -1, READ, NONE, "stream", refuse, "Not supported")
}

async fn refuse(_: &Tx, words: &[Bytes]) -> Result<Reply> {
    Err(Error::new(format!(
        "ERR {} is not supported: Torc's streams have no consumer groups, XINFO or XSETID; read with XREAD, or share \
         work through a list with BLMOVE",
        words[0].shown().to_uppercase()
    )))
}
