//! DynamoDB's stored items, replies and schemas: no bytes panic, and what decodes can be written as JSON.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    torc_dynamodb::fuzzing::record(data);
});
