//! Tests of the row parser: files as people save them give the rows of the clean file, or a flaw with its line and
//! cause.

use clap::Parser;

use super::LoadArgs;
use super::rows::{self, Rows, Value};
use crate::input::text::Text;

#[derive(Parser)]
struct Load {
    #[command(flatten)]
    args: LoadArgs,
}

/// `key=value` for each row, or `line: why`.
fn read(options: &str, file: impl AsRef<[u8]>) -> Result<Vec<String>, String> {
    let args = Load::parse_from(["load", "bucket", "-"].into_iter().chain(options.split_whitespace())).args;
    let told = |flaw: rows::Flaw| format!("{}: {}", flaw.line, flaw.why);
    let mut rows = Rows::new(Text::new(file.as_ref(), args.encoding), &args.layout()).map_err(told)?;
    let mut all = Vec::new();
    while let Some(row) = rows.next().map_err(told)? {
        let value = match row.value {
            Value::Text(text) | Value::Json(text) => text,
            Value::Hash(fields) => format!("{fields:?}"),
        };
        let ttl = row.ttl.map(|ttl| format!(" for {ttl}")).unwrap_or_default();
        all.push(format!("{}={value}{ttl}", row.key));
    }
    Ok(all)
}

#[track_caller]
fn assert_rows(options: &str, file: impl AsRef<[u8]>, rows: &[&str]) {
    let shown = String::from_utf8_lossy(file.as_ref());
    assert_eq!(
        read(options, &file),
        Ok(rows.iter().map(|&row| row.to_owned()).collect()),
        "{shown:?}"
    );
}

#[test]
fn files_as_spreadsheets_and_editors_save_them_give_the_same_rows() {
    let rows = ["007=1.10", "zoë=a, \"b\";\nc"];
    let table = |delimiter: &str, ending: &str| {
        format!("key{delimiter}value{ending}007{delimiter}1.10{ending}zoë{delimiter}\"a, \"\"b\"\";\nc\"{ending}")
    };
    let lines = "{\"key\":\"007\",\"value\":1.10}\n{\"Value\" : \"a, \\\"b\\\";\\nc\", \"KEY\":\"zo\\u00eb\"}\n";
    for file in [
        table(",", "\n"),
        table(",", "\n").trim_end().to_owned(),
        table(";", "\r\n"),
        table("\t", "\r"),
        table("|", "\n\n"),
        table(", ", "\n").replace("value", "\"value\""),
        table(",", ",,\r\n,,,\r\n \r\n"),
        table(",", "\n").replace("key,value", "\"Key\", VALUE "),
        format!("sep=:\r\n{}", table(":", "\r\n")),
        format!("[Prices] \"2024;;\n\nKey;\nExported;today\n{}\x1a", table(";", "\n")),
        lines.to_owned(),
        lines.replace('\n', "\r\n\r\n{}\n\u{feff}"),
        format!("[\n{}]", lines.replacen('\n', ",", 1).replace('{', "{\n  ")),
    ] {
        let marked = format!("\u{feff}{file}");
        assert_rows("", &file, &rows);
        assert_rows("", &marked, &rows);
        assert_rows(
            "",
            Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes)),
            &rows,
        );
        assert_rows(
            "",
            Vec::from_iter(file.encode_utf16().flat_map(u16::to_be_bytes)),
            &rows,
        );
    }
}

#[test]
fn the_rest_of_a_row_stays_as_it_is_typed() {
    let table = ",Zip,ID,ttl\n1,007,a,1e3\n";
    assert_rows("--key id", table, &[r#"a={"Zip":"007","ttl":"1e3"}"#]);
    assert_rows("--key id --hash", table, &[r#"a=[("Zip", "007"), ("ttl", "1e3")]"#]);
    assert_rows("--key id --value zip", table, &["a=007"]);
    let object = r#"{"z":12345678901234567890123,"id":1.10,"a":[1e999, {"}":null}],"s":"\u00e9"}"#;
    let rest = r#"1.10={"z":12345678901234567890123,"a":[1e999, {"}":null}],"s":"\u00e9"}"#;
    assert_rows("--key id", object, &[rest]);
}

#[test]
fn options_settle_what_a_file_leaves_open() {
    assert_rows("", "key,value,ttl\na, 1 ,60\nb,,\n", &["a= 1  for 60", "b="]);
    let saved = "key;value;ttl\na;1;3600.0\nb;2;60,00\nc;3;3.600E+03\n";
    assert_rows("", saved, &["a=1 for 3600", "b=2 for 60", "c=3 for 3600"]);
    assert_rows("", r#"{"key":"a","value":"1","ttl":3600.0}"#, &["a=1 for 3600"]);
    assert_rows(
        "--key k --ttl-column t",
        "{\"k\":1,\"t\":5,\"v\":0}{\"k\":2,\"v\":0}",
        &["1={\"v\":0} for 5", "2={\"v\":0}"],
    );
    assert_rows("--columns value,key", "1;a\n2;b", &["a=1", "b=2"]);
    assert_rows(
        "--no-quotes",
        "key\tvalue\na\t\"Hi\" she said\n",
        &["a=\"Hi\" she said"],
    );
    assert_rows("--spaces trim", "key, value\na, 1\nb,\" 2\"", &["a=1", "b= 2"]);
    assert_rows("--spaces keep", "key, value\na, 1\n", &["a= 1"]);
    assert_rows("--encoding windows-1252", b"key,value\nzo\xeb,\x80", &["zoë=€"]);
}

#[test]
fn what_is_ambiguous_is_refused_with_its_line_and_cause() {
    for (options, file, line, cause) in [
        ("", &b" \n"[..], 1, "empty"),
        ("", b"Title\nid;name\n1;Ada\n", 2, "no column 'key', only 'id', 'name'"),
        ("", b"key value\na 1\n", 1, "--delimiter"),
        ("", b"KEY,Key,value\n", 1, "two columns"),
        ("--key id", b"id,a,a\n", 1, "two columns are named 'a'"),
        (
            "",
            b"Title\r\n\r\nkey,value\r\na,\"1\r\n2\"\r\n\r\nb\r\n",
            7,
            "1 of 2 cells",
        ),
        ("", b"key,value\ra,1\rb,1,5\r", 3, "cell 3 holds '5'"),
        ("", b"key,value\na,\"open\nb,2\n", 2, "not closed"),
        ("", b"key,value\na,\"open\nb,\"2\"\n", 2, "not closed"),
        ("", b"key,value\na,\"Hi\" she said\n", 2, "--no-quotes"),
        ("", b"key  |value\na    |1\n", 2, "--spaces"),
        (
            "",
            b"key,value\na,1\n\xef\xbb\xbfkey,value\n",
            3,
            "header stands here again",
        ),
        ("", b"key,value\n,1\n", 2, "key is empty"),
        ("", b"key,value,ttl\na,1,1.000\n", 2, "whole seconds"),
        ("", b"key,value,ttl\na,1,60.5\n", 2, "whole seconds"),
        ("", b"key,value\na,1\nzo\xeb,2\n", 3, "--encoding windows-1252"),
        ("", b"PK\x03\x04", 1, "save the sheet as CSV"),
        ("", b"{\"key\":1,\"value\":1}\r\n{\"key\":2}", 2, "no column 'value'"),
        ("", b"{\"key\":1,\"value\":1\n{\"key\":2,\"value\":1}\n", 1, "no JSON"),
        ("", b"{\"key\":1,\"value\":1}\n{\"key\":2,\"val", 2, "cut short"),
        ("", b"[{\"key\":1,\"value\":1},\n", 1, "cut short"),
        ("", b"{\"key\":null,\"value\":1}", 1, "string or a number"),
        ("", b"{\"key\":1,\"value\":1,\"value\":2}", 1, "'value' twice"),
        ("", b"{\"key\":1,\"value\":\"\\ud800\"}", 1, "no Unicode"),
        ("", b"{\"key\":\"k\",\"values\":[],\"record\":\"\"}", 1, "torc import"),
    ] {
        let told = read(options, file).expect_err(cause);
        assert!(told.starts_with(&format!("{line}: ")) && told.contains(cause), "{told}");
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn lines_are_counted_across_buffers() {
    let rows = format!("key,value\r\n{}", "a,\"1\r\n2 and some more text\"\r\n".repeat(40_000));
    assert_eq!(read("", &rows).map(|rows| rows.len()), Ok(40_000));
    for last in [&b"b\r\n"[..], b"b,\xff"] {
        let told = read("", [rows.as_bytes(), last].concat()).expect_err("a bad row");
        assert!(told.starts_with("80002: "), "{told}");
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn any_byte_at_any_place_gives_rows_or_a_flaw_in_a_line_of_the_file() {
    for file in [
        "sep=;\r\nT\r\nkey; value\r\né; \"1\"\"\r\n\";\r\nb;2",
        "[{\"key\":\"é\\\"\",\n\"value\":[1,{}]},{}]",
    ] {
        for (at, byte) in (0..file.len()).flat_map(|at| b"\"\r\n;, \\{}[:\0\xff".map(|byte| (at, byte))) {
            let (before, after) = file.as_bytes().split_at(at);
            for changed in [[before, &[byte], &after[1..]].concat(), [before, &[byte]].concat()] {
                if let Err(told) = read("", &changed) {
                    let line = told.split(':').next().and_then(|line| line.parse::<u8>().ok());
                    assert!(matches!(line, Some(1..=7)), "{told}");
                }
            }
        }
    }
}

/// Each of these could load silently, under keys that nobody would look for.
#[test]
fn joined_files_and_a_title_that_names_the_key_are_refused_with_their_line() {
    for (options, file, told) in [
        (
            "--key id",
            "Sorted by,id\n\nid,name\n7,Ada\n",
            "1: this line or line 3 could be the header",
        ),
        (
            "",
            "key,value\na,x\nKey,Value\nb,y\n",
            "3: the header stands here again",
        ),
        (
            "",
            "key,value\na,x\n\u{feff}b,y\n",
            "3: the row begins with a byte order mark",
        ),
    ] {
        let read = read(options, file);
        assert!(read.as_ref().is_err_and(|why| why.starts_with(told)), "{read:?}");
    }
}
