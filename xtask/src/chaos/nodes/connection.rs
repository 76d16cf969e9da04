//! A connection to a node's Redis port, in the bucket `strong` unless another is named. Once the cluster has users, it
//! speaks TLS and shows a key.

use std::io;
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};
use torc_testkit::resp::{Client, Reply};
use torc_testkit::wire::Wire;

use super::node::Node;

/// The consistent bucket that every new cluster has.
pub const BUCKET: &str = "strong";
/// These errors promise that nothing was written.
pub const REFUSALS: [&str; 3] = ["NOREPLICAS", "BUSY", "DISKFULL"];
/// Longer than a node works on a command.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(12);

pub struct Connection {
    pub node: String,
    client: Client,
}

impl Connection {
    pub fn open(node: &Node) -> io::Result<Self> {
        Self::open_in(node, BUCKET)
    }

    pub fn open_in(node: &Node, bucket: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", node.resp_port()))?;
        stream.set_read_timeout(Some(ANSWER_TIME_MAX))?;
        let users = node.access.users();
        let stream: Wire = match users {
            Some(users) => Box::new(users.encrypt(stream)?),
            None => Box::new(stream),
        };
        let mut connection = Self {
            node: node.name.clone(),
            client: Client::over(stream),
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
        Ok(answer_of(self.client.ask(words)?)?.map(sorted))
    }

    /// Sends all commands at once. Returns their answers, with arrays in order, up to where the connection fails.
    pub fn pipeline(&mut self, commands: &[Vec<String>]) -> Vec<Result<Value, String>> {
        if self.client.send_all(commands).is_err() {
            return Vec::new();
        }
        let replies = commands
            .iter()
            .map_while(|_| self.client.reply().and_then(answer_of).ok());
        replies.collect()
    }
}

/// Converts a reply. An error inside an array is no refusal, because the commands beside it may have run.
fn answer_of(reply: Reply) -> io::Result<Result<Value, String>> {
    let value = match reply {
        Reply::Error(error) => return Ok(Err(error)),
        Reply::Nil => Value::Null,
        Reply::Array(items) => {
            let mut values = Vec::new();
            for item in items {
                values.push(answer_of(item)?.map_err(io::Error::other)?);
            }
            Value::Array(values)
        }
        scalar => {
            let text = scalar.text();
            text.parse::<i64>().map_or_else(|_| json!(text), Value::from)
        }
    };
    Ok(Ok(value))
}

fn sorted(answer: Value) -> Value {
    let Value::Array(items) = answer else { return answer };
    let mut items = Vec::from_iter(items.into_iter().map(sorted));
    items.sort_by_key(Value::as_i64);
    Value::Array(items)
}
