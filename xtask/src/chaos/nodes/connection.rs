//! A connection to a node's Redis port, in the bucket `strong` unless another is named. Once the cluster has users, it
//! speaks TLS and shows a key.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use super::node::Node;

/// The consistent bucket that every new cluster has.
pub const BUCKET: &str = "strong";
/// These errors promise that nothing was written.
pub const REFUSALS: [&str; 3] = ["NOREPLICAS", "BUSY", "DISKFULL"];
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
        Self::open_in(node, BUCKET)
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
        self.send(&request(words))?;
        Ok(self.read()?.map(sorted))
    }

    /// Sends all commands at once. Returns their answers, with arrays in order, up to where the connection fails.
    pub fn pipeline(&mut self, commands: &[Vec<String>]) -> Vec<Result<Value, String>> {
        match self.send(&String::from_iter(commands.iter().map(|words| request(words)))) {
            Ok(()) => commands.iter().map_while(|_| self.read().ok()).collect(),
            Err(_) => Vec::new(),
        }
    }

    fn send(&mut self, requests: &str) -> io::Result<()> {
        self.stream.get_mut().write_all(requests.as_bytes())?;
        self.stream.get_mut().flush()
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

fn request(words: &[impl AsRef<str>]) -> String {
    let mut request = format!("*{}\r\n", words.len());
    request.extend(
        words
            .iter()
            .map(AsRef::as_ref)
            .map(|word| format!("${}\r\n{word}\r\n", word.len())),
    );
    request
}

fn sorted(answer: Value) -> Value {
    let Value::Array(items) = answer else { return answer };
    let mut items = Vec::from_iter(items.into_iter().map(sorted));
    items.sort_by_key(Value::as_i64);
    Value::Array(items)
}
