//! What `torc load` reads: no file panics, lines only grow, and a table that the `csv` crate wrote gives back its
//! cells.
#![no_main]

#[allow(dead_code, clippy::large_enum_variant)]
#[path = "../../crates/cli/src/load/rows/mod.rs"]
mod rows;
#[path = "../../crates/cli/src/terminal/quoting.rs"]
mod terminal;
#[allow(dead_code)]
#[path = "../../crates/cli/src/input/text.rs"]
mod text;

use libfuzzer_sys::fuzz_target;
use rows::{Flaw, Layout, Row, Rows, Shape, Value};

fuzz_target!(|bytes: &[u8]| {
    let Some((&options, file)) = bytes.split_first() else {
        return;
    };
    let is_set = |bit: u8| options >> bit & 1 == 1;
    let layout = Layout {
        key: "k".into(),
        shape: [Shape::Json, Shape::Hash, Shape::Column("v".into())][usize::from(options & 3) % 3].clone(),
        finds_ttl: true,
        is_json: is_set(2),
        columns: if is_set(3) {
            vec!["k".into(), "v".into()]
        } else {
            Vec::new()
        },
        has_no_quotes: is_set(4),
        trims: is_set(5).then_some(is_set(6)),
        ..Layout::default()
    };
    let rows = read(file, &layout).unwrap_or_default();
    assert!(rows.is_sorted_by_key(|row| row.line));
    for row in rows {
        assert!(!row.key.is_empty() && (1..=file.len() as u64).contains(&row.line));
        if let Value::Json(json) = row.value {
            serde_json::from_str::<serde::de::IgnoredAny>(&json).expect("legal JSON");
        }
    }
    if let Ok(value) = str::from_utf8(file)
        && !value.contains('\0')
    {
        comes_back(value, b",;\t|"[usize::from(options & 3)]);
    }
});

fn comes_back(value: &str, delimiter: u8) {
    let mut table = csv::WriterBuilder::new().delimiter(delimiter).from_writer(Vec::new());
    for record in [["k", "v"], ["1", value], ["2", value]] {
        table.write_record(record).expect("a vector grows");
    }
    let layout = Layout {
        key: "k".into(),
        shape: Shape::Column("v".into()),
        ..Layout::default()
    };
    let rows = read(&table.into_inner().expect("a vector grows"), &layout).expect("a proper table");
    let values = Vec::from_iter(rows.into_iter().map(|row| row.value));
    assert_eq!(values, [value; 2].map(|value| Value::Text(value.into())));
}

fn read(file: &[u8], layout: &Layout) -> Result<Vec<Row>, Flaw> {
    let mut rows = Rows::new(text::Text::new(file, None), layout)?;
    std::iter::from_fn(|| rows.next().transpose()).collect()
}
