//! DynamoDB's expressions: no text panics, and one that is refused writes nothing.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    torc_dynamodb::fuzzing::expression(data);
});
