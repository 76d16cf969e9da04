//! Conditional requests: `If-Match` and `If-None-Match` (RFC 9110 §13.1). An entity tag is a key's *revision* in
//! quotes: the value of the bucket's write counter when the key was last written.

use http::HeaderMap;
use http::header::{HeaderName, IF_MATCH, IF_NONE_MATCH};
use torc_txn::kv::Revisions;

use crate::http::reply::problem::Problem;

/// The two conditions of a request, each in the encoding of [`Revisions`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Conditions {
    pub(crate) if_match: Vec<u8>,
    pub(crate) if_none_match: Vec<u8>,
}

impl Conditions {
    pub(super) fn of(headers: &HeaderMap) -> Result<Self, Problem> {
        let read = |name| condition(&name, headers.get_all(&name).iter().map(|line| line.as_bytes()));
        Ok(Self {
            if_match: read(IF_MATCH)?,
            if_none_match: read(IF_NONE_MATCH)?,
        })
    }

    pub(super) fn if_match(&self) -> Revisions<'_> {
        Revisions(&self.if_match)
    }

    pub(super) fn if_none_match(&self) -> Revisions<'_> {
        Revisions(&self.if_none_match)
    }

    /// From the fields of an operation in a batch.
    pub(crate) fn of_fields(if_match: Option<&str>, if_none_match: Option<&str>) -> Result<Self, Problem> {
        Ok(Self {
            if_match: condition(&IF_MATCH, if_match.map(str::as_bytes))?,
            if_none_match: condition(&IF_NONE_MATCH, if_none_match.map(str::as_bytes))?,
        })
    }
}

/// Parses the entity tags of one header. A revision may lack its quotes, which shells take away. No key has the
/// revision 0, so 0 stands for a tag that can't match.
fn condition<'a>(name: &HeaderName, lines: impl IntoIterator<Item = &'a [u8]>) -> Result<Vec<u8>, Problem> {
    let is_revision = |tag: &[u8]| !tag.is_empty() && tag.iter().all(u8::is_ascii_digit);
    let mut revisions = Vec::new();
    for tag in lines.into_iter().flat_map(|line| line.split(|&byte| byte == b',')) {
        revisions.extend_from_slice(match tag.trim_ascii() {
            b"*" => return Ok(b"*".to_vec()),
            [b'W', b'/', b'"', weak @ .., b'"'] if name == IF_NONE_MATCH && is_revision(weak) => weak,
            [b'"', quoted @ .., b'"'] if is_revision(quoted) => quoted,
            [b'"', .., b'"'] | [b'W', b'/', b'"', .., b'"'] => b"0",
            bare if is_revision(bare) => bare,
            _ => {
                return Err(Problem::bad_request(format!(
                    "{name} can be *, or ETags such as \"17\""
                )));
            }
        });
        revisions.push(b',');
    }
    Ok(revisions)
}
