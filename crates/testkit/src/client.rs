//! HTTP requests by URL, over a pool of [`Http`] connections. No request is ever sent twice.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{anyhow, ensure};
use serde_json::Value;

use crate::http::{Answer, Http};
use crate::wire;

/// Longer than a node works on a request by default.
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

#[derive(Clone, Default)]
pub struct Client {
    /// One idle connection for each address, with its socket.
    idle: Arc<Mutex<BTreeMap<String, (Http, TcpStream)>>>,
    /// A user's key. It is sent in plain text, which a secured node takes from its own machine.
    key: Option<String>,
}

impl Client {
    pub fn new() -> Self {
        Self::default()
    }

    /// The same connections, with this key or none.
    pub fn with_key(&self, key: Option<&str>) -> Self {
        let key = key.map(str::to_owned);
        Self { key, ..self.clone() }
    }

    /// After an error the request may or may not have been carried out. The error names only the kind of failure, so
    /// that equal failures can be counted.
    pub fn send(&self, method: &str, url: &str, headers: &[(&str, &str)], body: &str) -> Result<Answer, String> {
        let answer = self.exchange(method, url, headers, body);
        answer.map_err(|error| match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => "timeout".to_owned(),
            kind => format!("connection: {kind}"),
        })
    }

    pub fn get(&self, url: &str) -> Result<Answer, String> {
        self.send("GET", url, &[], "")
    }

    /// A request of an operator: it has to succeed. An empty answer is `null`.
    pub fn json(&self, method: &str, url: &str, body: Option<&Value>) -> anyhow::Result<Value> {
        let header = body.map(|_| ("content-type", "application/json"));
        let body = body.map(Value::to_string).unwrap_or_default();
        let answer = self.send(method, url, header.as_slice(), &body);
        let answer = answer.map_err(|error| anyhow!("{method} {url} {body}: {error}"))?;
        ensure!(answer.status < 300, "{method} {url} {body}: {}", answer.text().trim());
        Ok(answer.json_or_null())
    }

    /// An operation of DynamoDB's protocol, at a server that takes any signature. It has to succeed.
    pub fn dynamodb(&self, address: &str, operation: &str, request: &Value) -> anyhow::Result<Value> {
        let answer = self.try_dynamodb(address, operation, &[], request);
        let answer = answer.map_err(|error| anyhow!("{operation}: {error}"))?;
        ensure!(answer.status == 200, "{operation}: {}", answer.text());
        Ok(serde_json::from_slice(&answer.body)?)
    }

    /// Like [`Self::dynamodb`] with more headers, whatever the answer is.
    pub fn try_dynamodb(
        &self,
        address: &str,
        operation: &str,
        headers: &[(&str, &str)],
        request: &Value,
    ) -> Result<Answer, String> {
        let target = format!("DynamoDB_20120810.{operation}");
        let headers = [DYNAMODB_HEADERS, headers, &[("X-Amz-Target", &target)]].concat();
        self.send("POST", &format!("http://{address}/"), &headers, &request.to_string())
    }

    /// A node's metrics, each summed over its labels; none if the node does not answer.
    pub fn metrics(&self, url: &str) -> BTreeMap<String, f64> {
        self.get(url).map(|answer| sums(&answer.text())).unwrap_or_default()
    }

    fn exchange(&self, method: &str, url: &str, headers: &[(&str, &str)], body: &str) -> io::Result<Answer> {
        let url = url.trim_start_matches("http://");
        let (address, target) = url.split_at(url.find('/').ok_or(ErrorKind::InvalidInput)?);
        let idle = || self.idle.lock().expect("no holder panics");
        let kept = idle().remove(address);
        let (http, socket) = match kept {
            Some((http, socket)) if is_open(&socket)? => (http, socket),
            _ => {
                let socket = wire::socket(address, ANSWER_TIME_MAX)?;
                (Http::over(Box::new(socket.try_clone()?)), socket)
            }
        };
        let mut http = http.with(self.key.clone());
        let mut answer = http.send(method, target, headers, body.as_bytes())?;
        while answer.header("transfer-encoding").is_some()
            && let chunk = http.chunk()?
            && !chunk.is_empty()
        {
            answer.body.extend(chunk);
        }
        if answer.header("connection") != Some("close") {
            idle().insert(address.to_owned(), (http, socket));
        }
        Ok(answer)
    }
}

/// False if the server has closed an idle connection, as by a restart.
fn is_open(socket: &TcpStream) -> io::Result<bool> {
    socket.set_nonblocking(true)?;
    let peeked = socket.peek(&mut [0]);
    socket.set_nonblocking(false)?;
    Ok(peeked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock))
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
