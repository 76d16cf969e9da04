//! etcd's API: no body of a call, job of a peer or reply of a leader panics.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    torc_etcd::fuzzing::feed(data);
});
