//! A client that talks HTTP to whichever node it is told to, and names what went wrong.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use serde_json::Value;
use ureq::http::{Request, Response};
use ureq::{Agent, RequestBuilder};

/// The timeout for an answer: longer than any request of the load is allowed to take at the server.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(8);

/// What every request of DynamoDB's protocol has. The signature has the form of one, and is not valid.
pub const DYNAMODB_HEADERS: &[(&str, &str)] = &[
    ("Content-Type", "application/x-amz-json-1.0"),
    ("X-Amz-Date", "20260101T000000Z"),
    (
        "Authorization",
        "AWS4-HMAC-SHA256 Credential=test/20260101/us-east-1/dynamodb/aws4_request, \
         SignedHeaders=content-type;host;x-amz-date;x-amz-target, \
         Signature=0000000000000000000000000000000000000000000000000000000000000000",
    ),
];

/// An answer: status, the context if there was one, and the body.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub context: Option<String>,
    /// The write was taken by fallbacks in place of replicas.
    pub sloppy: bool,
    pub body: String,
}

impl Answer {
    /// The error's name in the body, or the status.
    pub fn error(&self) -> String {
        let body: serde_json::Value = serde_json::from_str(&self.body).unwrap_or_default();
        let name = body["error"].as_str().map(str::to_owned);
        name.unwrap_or_else(|| format!("status {}", self.status))
    }

    /// True if the write may have been applied all the same.
    pub fn is_unknown(&self) -> bool {
        let body: serde_json::Value = serde_json::from_str(&self.body).unwrap_or_default();
        self.status >= 500 && body["outcome"].as_str() != Some("not_applied")
    }
}

#[derive(Clone)]
pub struct Client {
    agent: Agent,
    /// A user's key. It is sent in plain text, which a secured node takes from its own machine.
    key: Option<String>,
}

impl Client {
    pub fn new() -> Self {
        let config = Agent::config_builder()
            // With a global timeout each request would start a thread to look up its address.
            .timeout_send_body(Some(ANSWER_TIME_MAX))
            .timeout_recv_response(Some(ANSWER_TIME_MAX))
            .timeout_recv_body(Some(ANSWER_TIME_MAX))
            .timeout_connect(Some(Duration::from_secs(1)))
            .http_status_as_error(false)
            // The status 300 means several siblings, not a redirect.
            .max_redirects(0)
            .max_redirects_will_error(false)
            .max_idle_connections_per_host(2)
            .build();
        Self {
            agent: config.new_agent(),
            key: None,
        }
    }

    /// The same connections, with this key or none.
    pub fn with_key(&self, key: Option<&str>) -> Self {
        Self {
            agent: self.agent.clone(),
            key: key.map(str::to_owned),
        }
    }

    fn signed<B>(&self, request: RequestBuilder<B>) -> RequestBuilder<B> {
        match self.authorization() {
            Some(value) => request.header("authorization", value),
            None => request,
        }
    }

    fn authorization(&self) -> Option<String> {
        self.key.as_ref().map(|key| format!("Bearer {key}"))
    }

    /// A request of an operator: it has to succeed. An empty answer is `null`.
    pub fn json(&self, method: &str, url: &str, body: Option<&Value>) -> anyhow::Result<Value> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let mut request = Request::builder().method(method).uri(url);
        if let Some(value) = self.authorization() {
            request = request.header("authorization", value);
        }
        let answer = match body.as_str() {
            "" => self.agent.run(request.body(())?),
            body => self
                .agent
                .run(request.header("content-type", "application/json").body(body)?),
        };
        let answer = read(answer).map_err(|error| anyhow!("{method} {url} {body}: {error}"))?;
        ensure!(answer.status < 300, "{method} {url} {body}: {}", answer.body.trim());
        Ok(serde_json::from_str(&answer.body).unwrap_or_default())
    }

    /// An operation of DynamoDB's protocol, at a server that takes any signature. It has to succeed.
    pub fn dynamodb(&self, address: &str, operation: &str, request: &Value) -> anyhow::Result<Value> {
        let answer = self
            .try_dynamodb(address, operation, &[], request)
            .map_err(|error| anyhow!("{operation}: {error}"))?;
        ensure!(answer.status == 200, "{operation}: {}", answer.body);
        Ok(serde_json::from_str(&answer.body)?)
    }

    /// Like [`Self::dynamodb`] with more headers, whatever its answer is.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub fn try_dynamodb(
        &self,
        address: &str,
        operation: &str,
        headers: &[(&str, &str)],
        request: &Value,
    ) -> Result<Answer, String> {
        let mut post = self.agent.post(format!("http://{address}/"));
        for (name, value) in DYNAMODB_HEADERS.iter().chain(headers) {
            post = post.header(*name, *value);
        }
        let post = post.header("X-Amz-Target", format!("DynamoDB_20120810.{operation}"));
        read(post.send(request.to_string()))
    }

    /// A node's metrics, each summed over its labels; none if it does not answer.
    pub fn metrics(&self, url: &str) -> BTreeMap<String, f64> {
        self.get(url).map(|answer| sums(&answer.body)).unwrap_or_default()
    }

    /// # Errors
    /// The kind of transport failure: the request may or may not have been carried out.
    pub fn get(&self, url: &str) -> Result<Answer, String> {
        read(self.signed(self.agent.get(url)).call())
    }

    /// # Errors
    /// As [`Self::get`].
    pub fn put(&self, url: &str, context: Option<&str>, body: &str) -> Result<Answer, String> {
        let mut request = self.signed(self.agent.put(url));
        if let Some(context) = context {
            request = request.header("torc-context", context);
        }
        read(request.send(body))
    }

    /// # Errors
    /// As [`Self::get`].
    pub fn delete(&self, url: &str, context: Option<&str>) -> Result<Answer, String> {
        let mut request = self.signed(self.agent.delete(url));
        if let Some(context) = context {
            request = request.header("torc-context", context);
        }
        read(request.call())
    }
}

fn read(answer: Result<Response<ureq::Body>, ureq::Error>) -> Result<Answer, String> {
    let mut answer = answer.map_err(|error| kind_of(&error))?;
    let header = |name: &str| {
        answer
            .headers()
            .get(name)
            .and_then(|value| value.to_str().ok())
            .map(str::to_owned)
    };
    let context = header("torc-context");
    let sloppy = header("torc-sloppy").as_deref() == Some("true");
    let status = answer.status().as_u16();
    let body = answer.body_mut().read_to_string().map_err(|error| kind_of(&error))?;
    Ok(Answer {
        status,
        context,
        sloppy,
        body,
    })
}

/// Names the kind of an error. Kinds are counted, so addresses and numbers are left out: they would make each error a
/// kind of its own.
fn kind_of(error: &ureq::Error) -> String {
    match error {
        ureq::Error::Timeout(_) => "timeout".to_owned(),
        ureq::Error::Io(error) => format!("connection: {}", error.kind()),
        ureq::Error::ConnectionFailed => "connection: failed".to_owned(),
        _ => "connection: other".to_owned(),
    }
}

fn sums(metrics: &str) -> BTreeMap<String, f64> {
    let mut sums = BTreeMap::new();
    let lines = metrics.lines().filter(|line| !line.starts_with('#'));
    for (series, value) in lines.filter_map(|line| line.rsplit_once(' ')) {
        let name = series.split('{').next().unwrap_or_default();
        *sums.entry(name.to_owned()).or_default() += value.parse().unwrap_or(0.0);
    }
    sums
}

#[cfg(test)]
mod tests {
    #[test]
    fn all_series_of_a_metric_and_no_other_are_added() {
        let sums = super::sums("# TYPE a counter\na{peer=\"n1\"} 3\na{peer=\"n 2\"} 4.5\na_more 100\n");
        assert_eq!(sums, [("a".to_owned(), 7.5), ("a_more".to_owned(), 100.0)].into());
    }
}
