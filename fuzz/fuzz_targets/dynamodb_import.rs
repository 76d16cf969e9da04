//! A line of a table's export: none panics, and a number keeps its value when it is given an exponent.
#![no_main]

#[allow(dead_code)]
#[path = "../../crates/cli/src/input/json.rs"]
mod bounds;
#[allow(dead_code)]
#[path = "../../crates/cli/src/export_import/tables/line.rs"]
mod line;

use libfuzzer_sys::fuzz_target;
use serde_json::json;

fuzz_target!(|bytes: &[u8]| {
    let bounds = bounds::Bounds {
        bytes: 1_000,
        values: 8,
        objects: 4,
        string_bytes: 16,
    };
    if let (Ok(()), Ok(serde_json::Value::Array(elements))) = (bounds.check(bytes), serde_json::from_slice(bytes)) {
        assert!(elements.len() <= bounds.values);
    }
    for line in [bytes, &[br#"{"Item":{"a":"#, bytes, b"}}"].concat()] {
        if let Ok(Some(mut item)) = line::parse(line) {
            line::shorten(&mut item);
            assert!(item.is_object());
        }
    }
    let Ok(text) = str::from_utf8(bytes) else {
        return;
    };
    let mut item = json!({"a": {"M": {"b": {"L": [{"NS": [text]}]}}}});
    line::shorten(&mut item);
    let shortened = item["a"]["M"]["b"]["L"][0]["NS"][0].as_str().expect("a string");
    // The parser of doubles is exact, so equal numbers give equal bits.
    let value = |text: &str| text.parse::<f64>().ok().map(f64::to_bits);
    assert_eq!(value(shortened), value(text), "{text} became {shortened}");
    assert!(shortened == text || value(text).is_some());
});
