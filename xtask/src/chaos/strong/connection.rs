//! A connection to a node's Redis port, in the bucket `strong` unless another is named. Once the cluster has users, it
//! speaks TLS and shows a key.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use crate::chaos::node::Node;

/// Longer than a node works on a command.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(12);

trait Stream: Read + Write + Send {}
impl<T: Read + Write + Send> Stream for T {}

pub struct Connection {
    pub node: String,
    stream: BufReader<Box<dyn Stream>>,
}

impl Connection {
    pub fn open(node: &Node) -> io::Result<Self> {
        Self::open_in(node, super::BUCKET)
    }

    pub fn open_in(node: &Node, bucket: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", node.resp_port()))?;
        stream.set_read_timeout(Some(ANSWER_TIME_MAX))?;
        let users = node.access.users();
        let stream: Box<dyn Stream> = match users {
            Some(users) => Box::new(users.encrypt(stream)?),
            None => Box::new(stream),
        };
        let mut connection = Self {
            node: node.name.clone(),
            stream: BufReader::new(stream),
        };
        if let Some(users) = users {
            connection
                .ask(&["AUTH", &users.client_key])?
                .map_err(io::Error::other)?;
        }
        connection.ask(&["TORC.USE", bucket])?.map_err(io::Error::other)?;
        Ok(connection)
    }

    /// The answer, or the error that the node named. Digits become numbers, and arrays are sorted.
    pub fn ask(&mut self, words: &[&str]) -> io::Result<Result<Value, String>> {
        let mut request = format!("*{}\r\n", words.len());
        request.extend(words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
        self.stream.get_mut().write_all(request.as_bytes())?;
        self.stream.get_mut().flush()?;
        self.read()
    }

    /// No value of these clients holds a line break.
    fn read(&mut self) -> io::Result<Result<Value, String>> {
        let plain = |text: &str| text.parse::<i64>().map_or_else(|_| json!(text), Value::from);
        Ok(Ok(match self.line()?.split_at_checked(1) {
            Some(("-", error)) => return Ok(Err(error.to_owned())),
            Some(("+" | ":", text)) => plain(text),
            Some(("$", "-1")) => Value::Null,
            Some(("$", _)) => plain(&self.line()?),
            Some(("*", count)) => {
                let mut items = Vec::new();
                for _ in 0..count.parse().map_err(io::Error::other)? {
                    items.push(self.read()?.map_err(io::Error::other)?);
                }
                items.sort_by_key(Value::as_i64);
                Value::Array(items)
            }
            _ => return Err(io::ErrorKind::InvalidData.into()),
        }))
    }

    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.stream.read_line(&mut line)?;
        Ok(line
            .strip_suffix("\r\n")
            .ok_or(io::ErrorKind::UnexpectedEof)?
            .to_owned())
    }
}
