//! PartiQL: no text panics, and a statement that is refused writes nothing.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    torc_dynamodb::fuzzing::statement(data);
});
