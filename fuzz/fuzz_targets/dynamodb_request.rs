//! DynamoDB's requests: each gets JSON, one that fails writes nothing, and the tables stay readable.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    torc_dynamodb::fuzzing::request(data);
});
