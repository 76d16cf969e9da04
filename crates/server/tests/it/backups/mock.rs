//! An S3 server of the test's own, in memory, with the one bucket `backups`. It checks no signature. It also serves as
//! a proxy that leads only to itself, and as a machine's metadata service.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use base64::Engine;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use time::OffsetDateTime;
use torc_backup::{Archive, Credentials, Keys};
use torc_core::access::Secret;
use torc_core::base::time::Wall;
use torc_frontends::http::rfc3339;

use super::*;

pub const CREDENTIALS: &str = "[default]\naws_access_key_id = dummy\naws_secret_access_key = dummy-secret\n";
/// So few that every list has several pages.
const PAGE_KEYS: usize = 20;

#[derive(Clone, Debug, Default)]
pub struct Request {
    pub method: String,
    /// The whole head, as it was sent.
    pub head: String,
    /// Without the bucket; empty for a list.
    pub key: String,
    query: Vec<(String, String)>,
    body: Vec<u8>,
}

pub enum Fault {
    /// A status, and S3's code for the error.
    Refuse(u16, &'static str),
    /// No answer, until the client goes.
    Hang,
    /// Half of the answer, and then the end of the connection.
    Cut,
}

type Rule = Box<dyn FnMut(&Request) -> Option<Fault> + Send>;

#[derive(Default)]
pub struct State {
    /// Each with the time when it was written.
    pub objects: std::collections::BTreeMap<String, (Vec<u8>, OffsetDateTime)>,
    pub requests: Vec<Request>,
    rule: Option<Rule>,
}

#[derive(Clone)]
pub struct S3 {
    pub port: u16,
    /// The certificate, as PEM, of the CA that has signed the server's for 127.0.0.1 and s3.invalid.
    pub ca: String,
    tls: Arc<ServerConfig>,
    state: Arc<Mutex<State>>,
}

impl S3 {
    /// Its port takes both HTTP and HTTPS.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let (ca, tls) = certificates();
        let s3 = Self {
            port: listener.local_addr().expect("an address").port(),
            ca,
            tls,
            state: Arc::default(),
        };
        let server = s3.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = server.clone();
                std::thread::spawn(move || server.accept(stream));
            }
        });
        s3
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread has panicked")
    }

    pub fn set_rule(&self, rule: impl FnMut(&Request) -> Option<Fault> + Send + 'static) {
        self.state().rule = Some(Box::new(rule));
    }

    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    pub fn keys(&self, part: &str) -> Vec<String> {
        let state = self.state();
        state.objects.keys().filter(|key| key.contains(part)).cloned().collect()
    }

    /// One node whose backups go to the bucket's top. It is not started.
    pub fn configure(&self, more: &str) -> Cluster {
        let top = format!(
            "partitions = 16\nbackup.to = \"s3://backups\"\nbackup.endpoint = {:?}\n{more}",
            self.url()
        );
        let cluster = Cluster::configure(&Settings {
            nodes: 1,
            top: &top,
            ..Settings::default()
        });
        cluster[0].give_file("backup.credentials_file", CREDENTIALS);
        cluster
    }

    /// The same, started and with some keys.
    pub fn cluster(&self, more: &str) -> Cluster {
        let mut cluster = self.configure(more);
        cluster.start_all();
        fill(&cluster[0], 0..200, 0);
        cluster
    }

    pub fn archive(&self, timeout: Duration) -> Archive {
        let target = torc_backup::Target::S3 {
            bucket: "backups".into(),
            prefix: String::new(),
            endpoint: self.url(),
            region: "us-east-1".into(),
            credentials: Credentials::Key {
                id: "dummy".into(),
                secret: Secret::new("dummy-secret"),
                token: None,
            },
            tls: None,
        };
        Archive::open(&target, Keys::default(), timeout).expect("the settings are sound")
    }

    fn accept(&self, mut stream: TcpStream) -> io::Result<()> {
        const TLS_HANDSHAKE: u8 = 22;
        let mut first = [0];
        stream.peek(&mut first)?;
        if first != [TLS_HANDSHAKE] && !self.serve(&mut stream)? {
            return Ok(());
        }
        let connection = ServerConnection::new(Arc::clone(&self.tls)).map_err(io::Error::other)?;
        self.serve(&mut StreamOwned::new(connection, stream)).map(drop)
    }

    /// Answers one request. True if that has opened a tunnel.
    fn serve(&self, stream: &mut (impl Read + Write)) -> io::Result<bool> {
        let request = Request::read(stream)?;
        let mut state = self.state();
        let fault = state.rule.as_mut().and_then(|rule| rule(&request));
        let (status, body) = match fault {
            Some(Fault::Refuse(status, code)) => (status, error(code)),
            Some(Fault::Hang) => (0, Vec::new()),
            Some(Fault::Cut) | None => state.answer(&request),
        };
        state.requests.push(request.clone());
        drop(state);
        let head = format!(
            "HTTP/1.1 {status} Mock\r\netag: \"1\"\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        let answer = [head.as_bytes(), &body].concat();
        match fault {
            Some(Fault::Hang) => drop(stream.read(&mut [0])),
            Some(Fault::Cut) => stream.write_all(&answer[..answer.len() - body.len() / 2 - 1])?,
            Some(Fault::Refuse(..)) | None => stream.write_all(&answer)?,
        }
        stream.flush().map(|()| request.method == "CONNECT" && status == 200)
    }
}

impl Request {
    fn read(stream: &mut impl Read) -> io::Result<Self> {
        let mut reader = BufReader::new(stream);
        let mut request = Self::default();
        while !request.head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut request.head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let words = Vec::from_iter(request.head.splitn(3, ' '));
        let (path, query) = words[1].split_once('?').unwrap_or((words[1], ""));
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        request.query = pairs
            .map(|(name, value)| (name.into(), value.replace("%2F", "/")))
            .collect();
        let key = path
            .split_once("/backups")
            .map_or(path, |(_, key)| key.trim_start_matches('/'));
        request.method = words[0].into();
        request.key = key.into();
        let length = request
            .head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "));
        request.body = vec![0; length.map_or(0, |digits| digits.parse().expect("a length"))];
        reader.read_exact(&mut request.body).map(|()| request)
    }

    pub fn is_list(&self) -> bool {
        !self.parameter("list-type").is_empty()
    }

    fn parameter(&self, name: &str) -> &str {
        let found = self.query.iter().find(|(other, _)| other == name);
        found.map_or("", |(_, value)| value)
    }
}

impl State {
    fn answer(&mut self, request: &Request) -> (u16, Vec<u8>) {
        match (&*request.method, &*request.key) {
            ("CONNECT", _) => (200, Vec::new()),
            (_, "/latest/api/token" | "/latest/meta-data/iam/security-credentials/") => (200, "role".into()),
            (_, "/latest/meta-data/iam/security-credentials/role") => {
                let key = json!({
                    "AccessKeyId": "dummy-of-the-role", "SecretAccessKey": "dummy", "Token": "dummy",
                    "Expiration": "2200-01-01T00:00:00Z",
                });
                (200, key.to_string().into())
            }
            ("GET", _) if request.is_list() => (200, self.list(request).into()),
            ("GET", key) => match self.objects.get(key) {
                Some((content, _)) => (200, content.clone()),
                None => (404, error("NoSuchKey")),
            },
            ("PUT", key) => {
                (self.objects).insert(key.into(), (request.body.clone(), OffsetDateTime::now_utc()));
                (200, Vec::new())
            }
            ("DELETE", key) => {
                self.objects.remove(key);
                (204, Vec::new())
            }
            // DeleteObjects is one of these.
            _ => (501, error("NotImplemented")),
        }
    }

    /// In descending order, since not every store sorts. A token is the number of rows before its page.
    fn list(&self, request: &Request) -> String {
        let prefix = request.parameter("prefix");
        let has_delimiter = request.parameter("delimiter") == "/";
        let mut rows = Vec::new();
        for (key, (content, written)) in self.objects.iter().rev() {
            let Some(rest) = key.strip_prefix(prefix) else { continue };
            let size = content.len();
            let date = rfc3339(Wall(written.unix_timestamp() as u64 * 1_000));
            rows.push(match rest.split_once('/') {
                Some((folder, _)) if has_delimiter => {
                    format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>")
                }
                _ => format!(
                    "<Contents><Key>{key}</Key><LastModified>{date}</LastModified><Size>{size}</Size></Contents>"
                ),
            });
        }
        rows.dedup();
        let start = request.parameter("continuation-token").parse().unwrap_or(0);
        let page = String::from_iter(rows.iter().skip(start).take(PAGE_KEYS).map(String::as_str));
        let more = match start + PAGE_KEYS {
            end if end < rows.len() => {
                format!("<IsTruncated>true</IsTruncated><NextContinuationToken>{end}</NextContinuationToken>")
            }
            _ => "<IsTruncated>false</IsTruncated>".into(),
        };
        format!("<ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">{page}{more}</ListBucketResult>")
    }
}

fn error(code: &str) -> Vec<u8> {
    format!("<Error><Code>{code}</Code><Message>The mock refuses.</Message></Error>").into()
}

fn certificates() -> (String, Arc<ServerConfig>) {
    let [ca_key, key] = [(); 2].map(|()| KeyPair::generate().expect("a key"));
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "the mock's CA");
    let ca = authority.self_signed(&ca_key).expect("a certificate");
    let names = CertificateParams::new(["127.0.0.1".to_owned(), "s3.invalid".to_owned()]).expect("two names");
    let own = (names.signed_by(&key, &Issuer::new(authority, ca_key))).expect("a certificate");
    #[expect(deprecated, reason = "ring is the provider that the server has")]
    let tls = ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let tls = tls
        .with_safe_default_protocol_versions()
        .expect("ciphers")
        .with_no_client_auth();
    let tls = tls.with_single_cert(
        vec![own.der().clone()],
        PrivateKeyDer::Pkcs8(key.serialize_der().into()),
    );
    let base64 = base64::engine::general_purpose::STANDARD.encode(ca.der());
    let pem = format!("-----BEGIN CERTIFICATE-----\n{base64}\n-----END CERTIFICATE-----\n");
    (pem, tls.expect("the key fits").into())
}
