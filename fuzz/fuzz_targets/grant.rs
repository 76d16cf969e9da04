//! The text of a grant, and of a key's id: what is understood is written in the same way. A grant on one bucket opens
//! that bucket for reading, and nothing of the cluster.
#![no_main]

use libfuzzer_sys::fuzz_target;
use torc_core::access::{Grant, KeyId, Need, Rights, allows};

fuzz_target!(|text: &str| {
    if let Some(id) = KeyId::parse(text) {
        assert_eq!(id.to_string(), text.to_ascii_lowercase());
    }
    // The fuzzer would take long to find the kinds.
    for kind in ["", "read:", "write:", "admin:", "channels:"] {
        check(&format!("{kind}{text}"));
    }
});

fn check(text: &str) {
    let Ok(grant) = text.parse::<Grant>() else { return };
    assert_eq!(grant.to_string(), text);
    let Some((kind, names)) = text.split_once(':') else {
        return;
    };
    let rights = Rights::Granted([grant].into());
    let may = |need| allows(&rights, need).is_ok();
    let stem = names.strip_suffix('*').unwrap_or(names);
    let longer = format!("{stem}x");
    assert_eq!(may(Need::Read(stem)), kind != "channels");
    assert_eq!(may(Need::Read(&longer)), kind != "channels" && stem != names);
    assert!(!may(Need::Monitor) && !may(Need::Admin) && !may(Need::Security));
}
