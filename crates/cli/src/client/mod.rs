//! The commands' blocking client of one node. It tells a request that was never sent from one whose fate is unknown,
//! and a node that hangs from one that works.

pub(crate) mod address;
mod denial;
pub(crate) mod failover;
pub(crate) mod paths;
pub(crate) mod percent;
pub(crate) mod profile;
pub(crate) mod wrong_port;

use std::time::Duration;

use bytes::Bytes;
use http::Method;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};
use torc_host::http_client::{Answer, ConnectError, Connection, Credentials, Endpoint, SendError};

use crate::failure::CallError;

/// How long to wait for an answer: longer than any deadline that a request may ask for.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(70);
/// How long to wait for a watch's next event. A watch gets an event every 5 s, and a failure within 20 s.
pub(crate) const EVENT_TIME_MAX: Duration = Duration::from_secs(25);
/// The timeout of a liveness probe.
const PROBE_TIME_MAX: Duration = Duration::from_secs(5);

/// A connection to one node, made when it is first needed.
pub(crate) struct Client {
    endpoint: Endpoint,
    credentials: Credentials,
    runtime: Runtime,
    connection: Option<Connection>,
    /// Other nodes could be asked, so one that hangs is not waited for.
    has_others: bool,
    answer_time_max: Duration,
}

impl Client {
    /// A client of the node whose HTTP API is at `endpoint`.
    ///
    /// # Errors
    /// If the system lacks the resources.
    pub(crate) fn new(endpoint: &Endpoint, credentials: &Credentials) -> std::io::Result<Self> {
        Ok(Self {
            endpoint: endpoint.clone(),
            credentials: credentials.clone(),
            runtime: tokio::runtime::Builder::new_current_thread().enable_all().build()?,
            connection: None,
            has_others: false,
            answer_time_max: ANSWER_TIME_MAX,
        })
    }

    pub(crate) fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    pub(crate) fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// The next requests go to this node.
    pub(crate) fn turn_to(&mut self, endpoint: &Endpoint, has_others: bool) {
        if self.endpoint != *endpoint {
            self.endpoint = endpoint.clone();
            self.connection = None;
        }
        self.has_others = has_others;
    }

    /// Shortens the wait for the next answers to this time, but not below what a healthy node may need.
    pub(crate) fn give_up_within(&mut self, time: Duration) {
        self.answer_time_max = time.clamp(PROBE_TIME_MAX, ANSWER_TIME_MAX);
    }

    /// Sends a request and waits for its answer.
    ///
    /// # Errors
    /// [`CallError`].
    pub(crate) fn call(
        &mut self,
        method: Method,
        target: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Answer, CallError> {
        let Self {
            endpoint,
            credentials,
            runtime,
            connection,
            has_others,
            answer_time_max,
        } = self;
        runtime.block_on(async {
            let kept = connection.take().filter(|open| !open.is_closed());
            let is_new = kept.is_none();
            let mut open = match kept {
                Some(open) => open,
                None => {
                    // A frozen node accepts connections, and a write sent to it could not be retried on another node.
                    if *has_others {
                        check_alive(endpoint, credentials).await?;
                    }
                    connect(endpoint, credentials).await?
                }
            };
            let answer = tokio::select! {
                answer = exchange(&mut open, method, target, headers, body, *answer_time_max) => answer,
                why = until_silent(endpoint, credentials), if *has_others => return Err(CallError::Lost(why)),
            };
            match answer {
                Err(CallError::Lost(why)) if is_new => Err(wrong_port::of_loss(endpoint, why).await),
                Err(error) => Err(error),
                Ok(answer) => {
                    if let Some(error) = wrong_port::of_answer(endpoint, target, &answer) {
                        return Err(error);
                    }
                    *connection = Some(open);
                    Ok(answer)
                }
            }
        })
    }

    /// The next line of the event stream (a watch) that the last answer has opened; `None` if the stream has ended, or
    /// the node is silent.
    pub(crate) fn next_line(&mut self) -> Option<String> {
        let line = self
            .runtime
            .block_on(self.connection.as_mut()?.next_line(EVENT_TIME_MAX))?;
        Some(String::from_utf8_lossy(&line).into_owned())
    }

    /// Sends one request without a key, on a connection of its own, for a caller that has an async runtime already.
    ///
    /// # Errors
    /// [`CallError`].
    pub(crate) async fn send(
        endpoint: &Endpoint,
        method: Method,
        target: &str,
        body: Bytes,
    ) -> Result<Answer, CallError> {
        let mut connection = connect(endpoint, &Credentials::default()).await?;
        exchange(&mut connection, method, target, &[], body, ANSWER_TIME_MAX).await
    }

    /// Sends a GET as [`Self::send`] does.
    ///
    /// # Errors
    /// [`CallError`].
    pub(crate) async fn ask(endpoint: &Endpoint, target: &str) -> Result<Answer, CallError> {
        Self::send(endpoint, Method::GET, target, Bytes::new()).await
    }

    /// One GET that a healthy node answers at once, on a connection of its own.
    ///
    /// # Errors
    /// [`CallError`].
    pub(crate) fn probe(endpoint: &Endpoint, credentials: &Credentials, target: &str) -> Result<Answer, CallError> {
        let client = Self::new(endpoint, credentials).map_err(|error| CallError::NotSent(error.to_string()))?;
        client.runtime.block_on(async {
            let answer = timeout(PROBE_TIME_MAX, get(endpoint, credentials, target)).await;
            answer.unwrap_or_else(|_| Err(CallError::Lost(silence(endpoint))))
        })
    }
}

async fn get(endpoint: &Endpoint, credentials: &Credentials, target: &str) -> Result<Answer, CallError> {
    let mut connection = connect(endpoint, credentials).await?;
    exchange(&mut connection, Method::GET, target, &[], Bytes::new(), ANSWER_TIME_MAX).await
}

fn silence(endpoint: &Endpoint) -> String {
    format!("{endpoint} gave no answer in {} s", PROBE_TIME_MAX.as_secs())
}

/// Fails unless the node answers at all. The caller's request is not sent then.
async fn check_alive(endpoint: &Endpoint, credentials: &Credentials) -> Result<(), CallError> {
    match timeout(PROBE_TIME_MAX, get(endpoint, credentials, "/healthz")).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(CallError::Lost(why))) => Err(match wrong_port::of_loss(endpoint, why).await {
            CallError::Lost(why) => CallError::NotSent(why),
            barred => barred,
        }),
        Ok(Err(error)) => Err(error),
        Err(_) => Err(CallError::NotSent(silence(endpoint))),
    }
}

/// Probes the node during a long request, and returns the reason once a probe fails. So a node that hangs is told from
/// one that is still working.
async fn until_silent(endpoint: &Endpoint, credentials: &Credentials) -> String {
    loop {
        sleep(PROBE_TIME_MAX).await;
        if let Err(why) = check_alive(endpoint, credentials).await {
            return why.to_string();
        }
    }
}

async fn connect(endpoint: &Endpoint, credentials: &Credentials) -> Result<Connection, CallError> {
    let opened = Connection::open(endpoint, credentials).await;
    if let (Err(ConnectError::Handshake(_)), Some(address)) = (&opened, endpoint.address())
        && let Some(error) = wrong_port::of_handshake(address).await
    {
        return Err(error);
    }
    opened.map_err(|error| denial::of_connection(&error, endpoint, credentials))
}

async fn exchange(
    connection: &mut Connection,
    method: Method,
    target: &str,
    headers: &[(&str, &str)],
    body: Bytes,
    time_max: Duration,
) -> Result<Answer, CallError> {
    match timeout(time_max, connection.send(method, target, headers, body, usize::MAX)).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error @ SendError::Malformed(_))) => Err(CallError::NotSent(error.to_string())),
        Ok(Err(error @ SendError::Lost(_))) => Err(CallError::Lost(error.to_string())),
        Err(_) => Err(CallError::Lost(format!("no answer in {} s", time_max.as_secs()))),
    }
}
