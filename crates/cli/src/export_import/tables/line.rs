//! One line of a file of items: `{"Item":…}` in DynamoDB's JSON. The node checks the attributes' values.

use serde_json::Value;

/// Why a line has no item.
#[derive(Debug)]
pub(crate) enum Flaw<'a> {
    /// The file ends in it.
    Cut,
    NoJson(&'a [u8], serde_json::Error),
    /// The reason, and what to do.
    NoItem(String),
}

/// The attributes of the item on a line, which comes with its line break. An empty line has none.
pub(crate) fn parse(bytes: &[u8]) -> Result<Option<Value>, Flaw<'_>> {
    // Concatenated files have byte order marks in the middle.
    let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes).trim_ascii();
    if text.is_empty() {
        return Ok(None);
    }
    match serde_json::from_slice(text) {
        Ok(line) => item_of(line).map(Some).map_err(Flaw::NoItem),
        Err(error) if error.is_eof() && !bytes.ends_with(b"\n") => Err(Flaw::Cut),
        Err(_) if text == b"{" => Err(Flaw::NoItem(
            "the JSON is spread over several lines; `jq -c .` puts each item on one, and for the answer of a scan \
             `jq -c '{Item: .Items[]}'` does"
                .into(),
        )),
        Err(error) => Err(Flaw::NoJson(text, error)),
    }
}

fn item_of(mut line: Value) -> Result<Value, String> {
    if line["record"].is_string() && line["key"].is_string() {
        return Err("it is a record of a bucket's export; import it into a bucket, without `ddb.`".into());
    }
    let is_alone = line.as_object().is_some_and(|members| members.len() == 1);
    if let Some(attributes) = line["Item"].as_object()
        && is_alone
    {
        return match attributes.iter().find(|(_, value)| !value.is_object()) {
            None => Ok(line["Item"].take()),
            Some((name, _)) => Err(format!(
                r#"'{name:.64}' has no type; DynamoDB's JSON is like {{"S":"text"}} and {{"N":"1"}}"#
            )),
        };
    }
    Err(String::from(if line.is_array() {
        "it is a JSON array, and a table's file has an item on each line; `jq -c '.[]'` makes those"
    } else if line["Items"].is_array() {
        "it is the answer of a scan; `jq -c '{Item: .Items[]}'` makes lines of it"
    } else if line["record"].is_string() {
        "it is of the export of a bucket, not of a table"
    } else {
        r#"it must be {"Item":{…}} in DynamoDB's JSON, and have no other field"#
    }))
}

/// Writes an item's numbers with exponents instead of zeros.
pub(crate) fn shorten(item: &mut Value) {
    for (_, value) in item.as_object_mut().into_iter().flatten() {
        shorten_numbers(value);
    }
}

/// Gives the numbers within an attribute value an exponent. What is no number stays as it is.
fn shorten_numbers(value: &mut Value) {
    let shorten = |number: &mut Value| {
        let Some(text) = number.as_str().filter(|text| !text.contains(['e', 'E'])) else {
            return;
        };
        let (sign, digits) = text.split_at(usize::from(text.starts_with('-')));
        let (kept, exponent) = match digits.strip_prefix("0.") {
            Some(fraction) => (fraction.trim_start_matches('0'), format!("-{}", fraction.len())),
            None if digits.contains('.') => return,
            None => {
                let kept = digits.trim_end_matches('0');
                (kept, (digits.len() - kept.len()).to_string())
            }
        };
        if !kept.is_empty() && kept.bytes().all(|byte| byte.is_ascii_digit()) {
            *number = format!("{sign}{kept}E{exponent}").into();
        }
    };
    match value.as_object_mut().and_then(|typed| typed.iter_mut().next()) {
        Some((kind, number)) if kind == "N" => shorten(number),
        Some((kind, Value::Array(numbers))) if kind == "NS" => numbers.iter_mut().for_each(shorten),
        Some((_, Value::Array(elements))) => elements.iter_mut().for_each(shorten_numbers),
        Some((_, Value::Object(members))) => members.values_mut().for_each(shorten_numbers),
        Some(_) | None => {}
    }
}
