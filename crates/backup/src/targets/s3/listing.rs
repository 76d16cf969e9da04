//! Checks a page of ListObjectsV2 before `object_store` reads it. The library fails a whole page for one key that is
//! not a valid path, such as `logs//a`. It also mistakes any XML for an empty list, and a truncated list for a complete
//! one, which would make files look unneeded.

use object_store::path::Path;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(rename = "ListBucketResult", rename_all = "PascalCase")]
struct Page {
    #[serde(default)]
    contents: Vec<Object>,
    #[serde(default)]
    common_prefixes: Vec<Prefix>,
    #[serde(default)]
    is_truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_continuation_token: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Object {
    key: String,
    size: String,
    last_modified: String,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Prefix {
    prefix: String,
}

/// The page without the keys that can't be Torc's.
pub(crate) fn readable_page(xml: &[u8]) -> Result<String, String> {
    const NO_LIST: &str = "the answer is no list of S3; check `backup.endpoint`";
    // A key may hold a zero byte, which the parser refuses.
    let xml = String::from_utf8_lossy(xml).replace("&#x0;", "?").replace("&#0;", "?");
    if !xml.contains("ListBucketResult") {
        return Err(NO_LIST.into());
    }
    let mut page: Page = quick_xml::de::from_str(&xml).map_err(|_| NO_LIST)?;
    page.next_continuation_token.take_if(|token| token.is_empty());
    if page.is_truncated && page.next_continuation_token.is_none() {
        return Err("the list is cut short, and can't be continued; the server must offer ListObjectsV2".into());
    }
    let is_path = |key: &str| !key.is_empty() && Path::parse(key).is_ok_and(|path| path.as_ref() == key);
    page.contents.retain(|object| is_path(&object.key));
    (page.common_prefixes).retain(|folder| folder.prefix.strip_suffix('/').is_some_and(is_path));
    quick_xml::se::to_string(&page).map_err(|_| NO_LIST.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(inner: &str) -> Result<String, String> {
        readable_page(format!("<?xml version=\"1.0\"?><ListBucketResult>{inner}</ListBucketResult>").as_bytes())
    }

    #[test]
    fn keys_that_are_no_paths_are_left_out() {
        let keys = ["x//x", "/x", "x/", "../x", "x&#x1;", "x&#x0;/../x", "x\u{7}", "a/b"];
        let rows = keys.map(|key| {
            format!("<Contents><Key>{key}</Key></Contents><CommonPrefixes><Prefix>{key}/</Prefix></CommonPrefixes>")
        });
        let read: Page = quick_xml::de::from_str(&page(&rows.concat()).unwrap()).unwrap();
        assert_eq!(Vec::from_iter(read.contents.iter().map(|it| &it.key)), ["a/b"]);
        assert_eq!(
            Vec::from_iter(read.common_prefixes.iter().map(|it| &it.prefix)),
            ["a/b/"]
        );
    }

    #[test]
    fn what_is_no_whole_list_is_not_taken_for_one() {
        assert!(readable_page(b"<html><body>Sign in</body></html>").is_err());
        assert!(readable_page(b"<ListBucketResult><Contents><Key>a</Key></Contents>").is_err());
        assert!(page("<IsTruncated>true</IsTruncated><NextMarker>a</NextMarker>").is_err());
        let last = page("<IsTruncated>false</IsTruncated><NextContinuationToken/>").unwrap();
        assert!(!last.contains("Token"), "{last}");
    }
}
