//! Percent-encoding of keys in paths and replies: all but RFC 3986's unreserved characters, in upper-case hex.

pub(crate) use torc_frontends::http::percent_encode as encode;

/// The query string of the pairs that have a value, with its `?`; empty if none has.
pub(crate) fn query(pairs: &[(&str, Option<String>)]) -> String {
    let mut text = String::new();
    for (name, value) in pairs {
        let Some(value) = value else { continue };
        text.push(if text.is_empty() { '?' } else { '&' });
        text.push_str(name);
        text.push('=');
        text.push_str(&encode(value.as_bytes()));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_holds_only_what_was_given() {
        assert_eq!(
            query(&[("a", None), ("b", Some("1&2".into())), ("c", Some(String::new()))]),
            "?b=1%262&c="
        );
        assert_eq!(query(&[("a", None)]), "");
    }
}
