//! The HTTP client of `object_store`: it repeats a request until that is answered or its time is up. Every request
//! that a backup makes is safe to repeat.

use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_LENGTH;
use http::{Method, Response};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use tokio::time::{Instant, sleep, timeout};
use torc_core::base::Backoff;

use crate::format::sealing::random;
use crate::targets::s3::connector::{Connector, Fault, is_transient};
use crate::targets::s3::listing::readable_page;

/// Requests are retried for this long, so a shorter outage fails none. A single attempt may also take this long, which
/// is enough for a file of 8 MiB at 70 KB/s.
const OUTAGE_MAX: Duration = Duration::from_secs(120);
/// The first attempt ends after this much silence. Each later one waits twice as long, for the sake of slow servers.
const FIRST_SILENCE: Duration = Duration::from_secs(10);
const SILENCE_MAX: Duration = Duration::from_secs(60);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
/// S3 gives these codes with a status of 400 or 409, though another attempt may succeed.
const TRANSIENT_CODES: [&str; 4] = ["RequestTimeout", "OperationAborted", "IncompleteBody", "SlowDown"];

#[derive(Clone, Debug)]
pub(super) struct Retrying {
    connector: Connector,
    outage_max: Duration,
}

impl Retrying {
    pub(super) fn new(connector: Connector, timeout: Duration) -> Self {
        let outage_max = timeout.min(OUTAGE_MAX);
        Self { connector, outage_max }
    }

    /// Sends the request until it gets a final answer or the time is up. Returns the last answer, which may be a
    /// refusal.
    async fn send_with_retries(&self, request: &HttpRequest) -> Result<Response<Bytes>, String> {
        let began = Instant::now();
        let mut backoff = BACKOFF;
        let mut silence = Backoff::new(FIRST_SILENCE.min(self.outage_max / 3), SILENCE_MAX);
        loop {
            // Decide before the attempt whether it is the last: an attempt that began during an outage may hang until
            // the outage is over, and must then be repeated.
            let is_last = began.elapsed() >= self.outage_max;
            let sending = self.connector.send(request.clone(), silence.next_pause());
            let attempt = timeout(self.outage_max, sending).await;
            let late = |_| Err(Fault::Transient(format!("no answer in {:.0?}", self.outage_max)));
            let why = match attempt.unwrap_or_else(late) {
                Ok(answer) if is_last || !is_worth_retrying(&answer) => return Ok(answer),
                Ok(answer) => answer.status().to_string(),
                Err(Fault::Transient(why)) if !is_last => why,
                Err(Fault::Transient(why) | Fault::Permanent(why)) => return Err(why),
            };
            if backoff == BACKOFF {
                // The URL is not logged, since that of a request for credentials contains a token.
                tracing::info!(host = request.uri().host(), why, "a request of a backup is repeated");
            }
            // The jitter keeps the nodes from returning all at once.
            let share = 0.5 + f64::from(random::<1>()[0]) / 512.0;
            sleep(backoff.next_pause().min(self.outage_max / 4).mul_f64(share)).await;
        }
    }

    async fn answer(&self, request: &HttpRequest) -> Result<HttpResponse, String> {
        let (mut head, mut body) = self.send_with_retries(request).await?.into_parts();
        let region = head.headers.get("x-amz-bucket-region");
        if let Some(region) = region
            && head.status.is_redirection()
        {
            return Err(format!(
                "the bucket is in another region; set `backup.region = {region:?}`"
            ));
        }
        let is_list = request.uri().query().is_some_and(|query| query.contains("list-type=2"));
        if is_list && request.method() == Method::GET && head.status.is_success() {
            body = readable_page(&body)?.into();
        }
        // The library needs the length, which an answer in chunks lacks.
        head.headers.insert(CONTENT_LENGTH, body.len().into());
        Ok(HttpResponse::from_parts(head, body.into()))
    }
}

impl HttpConnector for Retrying {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Retrying {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let answer = self.answer(&request).await;
        answer.map_err(|why| HttpError::new_boxed(HttpErrorKind::Unknown, why.into()))
    }
}

fn is_worth_retrying(answer: &Response<Bytes>) -> bool {
    let has_code = |code: &&str| String::from_utf8_lossy(answer.body()).contains(&format!("<Code>{code}</Code>"));
    is_transient(answer.status()) || (answer.status().is_client_error() && TRANSIENT_CODES.iter().any(has_code))
}
