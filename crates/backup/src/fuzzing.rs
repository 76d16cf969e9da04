//! The entry point for fuzzing all parsers of untrusted input.

use bytes::Bytes;
use torc_core::access::Secret;
use torc_txn::feed::{Loader, Record, writes_in};

use crate::format::manifest::Manifest;
use crate::format::names;
use crate::format::sealing::Keys;
use crate::targets::s3::listing::readable_page;
use crate::targets::s3::proxy;

/// Reads bytes as each kind of file that a target may hold. For the fuzzer.
pub fn read_untrusted(bytes: &[u8]) {
    drop(Keys(vec![Secret::new("key")]).open("name", bytes));
    drop(Manifest::decode("c/f/i.manifest", bytes));
    drop(readable_page(bytes));
    let _ = names::backup_of(&String::from_utf8_lossy(bytes));
    proxy::read_untrusted(&String::from_utf8_lossy(bytes));
    let mut loader = Loader::new(Default::default(), None);
    for (name, value) in writes_in(&Bytes::copy_from_slice(bytes)).unwrap_or_default() {
        let record = value.and_then(|value| Record::from_stored(&name, &value));
        let _ = record.map(|record| (record.written(), loader.push_feed(&record)));
    }
}
