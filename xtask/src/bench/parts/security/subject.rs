//! The servers whose security is measured. All acknowledge a write before its sync, so that no disk hides a cost.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::ensure;
use serde_json::json;
use torc_testkit::client::Client;

use crate::base::retry::retry_for;
use crate::bench::context::KEYS;
use crate::{children, server};

pub const USER: &str = "bench";
pub const VALUE_BYTES: usize = 100;
const READY_TIME_MAX: Duration = Duration::from_secs(60);

/// A server that runs, and holds all keys.
pub struct Subject {
    process: Child,
    pub port: u16,
    /// `None` if it is not secured.
    pub security: Option<Security>,
}

pub struct Security {
    /// The key of [`USER`].
    pub key: String,
    pub tls_port: u16,
    pub ca_file: PathBuf,
}

impl Subject {
    pub fn torc(program: &Path, folder: &Path, is_secured: bool) -> anyhow::Result<Self> {
        let base = server::free_base_port()?;
        let dir = folder.join("n1");
        let config = folder.join("torc.toml");
        let mut more = String::new();
        if is_secured {
            let token = folder.join("token");
            server::new_token(program, &token)?;
            more = format!("token_file = {}", toml::Value::String(token.display().to_string()));
        }
        std::fs::write(&config, server::torc_config(&dir, base, &more))?;
        let mut subject = Self::start(&mut server::serve(program, &config)?, base + 3)?;
        let mut client = Client::new();
        let url = |path| format!("http://127.0.0.1:{}{path}", base + 2);
        retry_for(READY_TIME_MAX, || client.json("GET", &url("/readyz"), None))?;
        if is_secured {
            let run = |words: &str| retry_for(READY_TIME_MAX, || server::at_socket(program, &dir, words));
            client = client.with_key(Some(&run("user create operator --grant admin")?));
            let security = Security {
                key: run(&format!("user create {USER} --grant write:redis"))?,
                tls_port: subject.port,
                ca_file: folder.join("ca.pem"),
            };
            std::fs::write(&security.ca_file, run("tls ca")?)?;
            subject.security = Some(security);
        }
        // A bucket's durability can't change.
        let bucket = url("/v1/buckets/redis");
        let settings = json!({"conflict": "lww", "durability": "buffered"});
        client.json("DELETE", &bucket, None)?;
        client.json("PUT", &bucket, Some(&settings))?;
        subject.filled()
    }

    /// `path` is a `PATH` that has `valkey-server`.
    pub fn valkey(path: &std::ffi::OsStr, folder: &Path, is_secured: bool) -> anyhow::Result<Self> {
        let port = server::free_base_port()?;
        let mut config = format!("bind 127.0.0.1\nport {port}\nsave \"\"\nappendonly yes\nappendfsync everysec\n");
        let mut security = None;
        if is_secured {
            let openssl =
                |words: &str| children::said(Command::new("openssl").current_dir(folder).args(words.split(' ')));
            openssl(
                "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout key.pem \
                 -out ca.pem",
            )?;
            let key = openssl("rand -hex 32")?;
            let tls_port = port + 1;
            let ca_file = folder.join("ca.pem");
            config += &format!(
                "tls-port {tls_port}\ntls-cert-file ca.pem\ntls-key-file key.pem\ntls-auth-clients no\n\
                 user default off\nuser {USER} on >{key} ~* +@read +@write +@connection\n"
            );
            security = Some(Security { key, tls_port, ca_file });
        }
        std::fs::write(folder.join("valkey.conf"), config)?;
        let mut command = Command::new("valkey-server");
        command.env("PATH", path).current_dir(folder).arg("valkey.conf");
        let mut subject = Self::start(server::logged(&mut command, &folder.join("valkey.log"))?, port)?;
        subject.security = security;
        subject.filled()
    }

    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    fn start(command: &mut Command, port: u16) -> anyhow::Result<Self> {
        Ok(Self {
            process: children::start(command, "the server")?,
            port,
            security: None,
        })
    }

    /// Writes the keys that `redis-benchmark -r` draws from, so that no read misses.
    fn filled(self) -> anyhow::Result<Self> {
        let mut stream = retry_for(READY_TIME_MAX, || Ok(TcpStream::connect(("127.0.0.1", self.port))?))?;
        stream.set_read_timeout(Some(READY_TIME_MAX))?;
        let mut answers = BufReader::new(stream.try_clone()?).lines();
        let value = "x".repeat(VALUE_BYTES);
        let login = self
            .security
            .iter()
            .map(|security| format!("AUTH {USER} {}\r\n", security.key));
        let writes = Vec::from_iter((0..KEYS).map(|key| format!("SET key:{key:012} {value}\r\n")));
        for commands in Vec::from_iter(login).chunks(1).chain(writes.chunks(500)) {
            stream.write_all(commands.concat().as_bytes())?;
            for _ in commands {
                let answer = answers.next().transpose()?.unwrap_or_default();
                ensure!(
                    answer == "+OK",
                    "the server at port {} can't be filled: {answer}",
                    self.port
                );
            }
        }
        Ok(self)
    }
}

impl Drop for Subject {
    fn drop(&mut self) {
        children::end_group(&mut self.process);
    }
}
