//! A client's context token: no characters panic, and one that is understood is written in the same way.
#![no_main]

use libfuzzer_sys::fuzz_target;
use torc_core::model::causality::token::{encode, peek};
use torc_core::model::seal::Seals;

fuzz_target!(|data: &[u8]| {
    if let Ok(context) = peek(data) {
        let written = encode(&context, &Seals::public().of_key("default", b"k"));
        assert_eq!(peek(written).expect("written by ourselves"), context);
    }
});
