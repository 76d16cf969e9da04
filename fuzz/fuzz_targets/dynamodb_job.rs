//! DynamoDB's jobs from a faulty peer: no bytes panic, and a read writes nothing.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    torc_dynamodb::fuzzing::job(data);
});
