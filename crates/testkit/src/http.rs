//! A blocking HTTP/1.1 client: one connection, one request at a time.

use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Result, Write};

use serde_json::Value;

use crate::wire::{self, Wire};

/// An answer. Its accessors panic where it lacks what they ask for, which fails a test.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Answer {
    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|header| header.0.eq_ignore_ascii_case(name));
        found.map(|header| header.1.as_str())
    }

    pub fn context(&self) -> &str {
        self.header("torc-context")
            .unwrap_or_else(|| panic!("no Torc-Context: {self:?}"))
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// What the first series of this name, or of this name and labels, says in the metrics.
    pub fn metric(&self, name: &str) -> f64 {
        let text = self.text();
        let is_it = |line: &&str| line.strip_prefix(name).is_some_and(|rest| rest.starts_with([' ', '{']));
        let line = text.lines().find(is_it);
        let line = line.unwrap_or_else(|| panic!("no {name} in\n{text}"));
        let value = line.rsplit(' ').next().and_then(|value| value.parse().ok());
        value.expect("a number")
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }

    pub fn json_or_null(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    #[track_caller]
    pub fn expect(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{}", self.text());
        self
    }
}

/// A connection.
pub struct Http {
    stream: BufReader<Wire>,
    key: Option<String>,
}

impl Http {
    pub fn connect(address: &str) -> Result<Self> {
        wire::tcp(address).map(Self::over)
    }

    pub fn over(wire: Wire) -> Self {
        let stream = BufReader::with_capacity(64 << 10, wire);
        Self { stream, key: None }
    }

    /// The same, with this key in each request.
    pub fn with(self, key: Option<String>) -> Self {
        Self { key, ..self }
    }

    pub fn send(&mut self, method: &str, target: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<Answer> {
        self.request(method, target, headers, body)?;
        self.answer(method == "HEAD")
    }

    /// Sends a request, and reads no answer.
    pub fn request(&mut self, method: &str, target: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<()> {
        let mut request = format!(
            "{method} {target} HTTP/1.1\r\nhost: test\r\ncontent-length: {}\r\n",
            body.len()
        );
        if let Some(key) = &self.key {
            request.push_str(&format!("authorization: Bearer {key}\r\n"));
        }
        for (name, value) in headers {
            request.push_str(&format!("{name}: {value}\r\n"));
        }
        request.push_str("\r\n");
        let mut bytes = request.into_bytes();
        bytes.extend_from_slice(body);
        self.write(&bytes)
    }

    /// Sends any bytes, for a request that comes in parts.
    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.stream.get_mut().write_all(bytes)
    }

    pub fn answer(&mut self, without_body: bool) -> Result<Answer> {
        let line = self.line()?;
        let status = line.split(' ').nth(1).and_then(|text| text.parse().ok());
        let status = status.ok_or_else(|| Error::new(ErrorKind::InvalidData, format!("no status line: {line}")))?;
        let mut headers = Vec::new();
        loop {
            let line = self.line()?;
            let Some((name, value)) = line.split_once(':') else {
                break;
            };
            headers.push((name.to_owned(), value.trim().to_owned()));
        }
        let mut answer = Answer {
            status,
            headers,
            body: Vec::new(),
        };
        let length = answer.header("content-length").and_then(|text| text.parse().ok());
        if let Some(length) = length
            && !without_body
        {
            answer.body = vec![0; length];
            self.stream.read_exact(&mut answer.body)?;
        }
        Ok(answer)
    }

    /// The next chunk of a body without a length; empty at its end.
    pub fn chunk(&mut self) -> Result<Vec<u8>> {
        let length = usize::from_str_radix(&self.line()?, 16).map_err(Error::other)?;
        let mut chunk = vec![0; length];
        self.stream.read_exact(&mut chunk)?;
        self.line().map(|_| chunk)
    }

    fn line(&mut self) -> Result<String> {
        let mut line = String::new();
        self.stream.read_line(&mut line)?;
        // A line that a dying node has cut short must not pass for the end of the headers.
        if !line.ends_with('\n') {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(line.trim_end().to_owned())
    }
}

/// Whether the node with this HTTP address says that its data can be relied on.
pub fn is_ready(address: &str) -> bool {
    let answer = Http::connect(address).and_then(|mut http| http.send("GET", "/readyz", &[], b""));
    answer.is_ok_and(|answer| answer.status == 200)
}

/// Percent-encodes bytes for a path or a query.
pub fn percent(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("%{byte:02X}")).collect()
}
