//! Reads a listing of the HTTP API page by page.

use bytes::Bytes;
use http::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::Session;
use crate::failure::{Failure, Intent};

#[derive(Deserialize)]
struct Page<T> {
    items: Vec<T>,
    /// The next page's `start`, which needs no escaping.
    next: Option<String>,
}

/// Gives the items of each page to `take`. `path` must have a query.
pub(crate) fn each_page<T: DeserializeOwned>(
    path: &str,
    session: &mut Session,
    mut take: impl FnMut(Vec<T>, &mut Session) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let headers = [("accept", "application/json")];
    let mut target = path.to_owned();
    loop {
        let answer = session
            .with_retries(|session| session.call(Intent::Read, Method::GET, &target, &headers, Bytes::new(), &[200]))?;
        let page: Page<T> = serde_json::from_slice(&answer.body)
            .map_err(|error| Failure::local("bad_answer", format!("{target}: {error}")))?;
        take(page.items, session)?;
        let Some(next) = page.next else { return Ok(()) };
        target = format!("{path}&start={next}");
    }
}
