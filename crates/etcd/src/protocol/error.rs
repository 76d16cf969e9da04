//! Why a request has failed, as a gRPC status. etcd's clients tell errors apart by their texts, so those that begin
//! with `etcdserver:` must stay as they are.

use std::borrow::Cow;

pub type Result<T> = std::result::Result<T, Error>;

/// The gRPC status codes that Torc sends. The discriminants are gRPC's, and are stored in replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Code {
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    DataLoss = 15,
    Unauthenticated = 16,
}

/// A request that fails has written nothing, unless its error is [`Error::TIMED_OUT`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub code: Code,
    pub message: Cow<'static, str>,
}

impl Code {
    const ALL: [Self; 13] = [
        Self::Unknown,
        Self::InvalidArgument,
        Self::DeadlineExceeded,
        Self::NotFound,
        Self::PermissionDenied,
        Self::ResourceExhausted,
        Self::FailedPrecondition,
        Self::OutOfRange,
        Self::Unimplemented,
        Self::Internal,
        Self::Unavailable,
        Self::DataLoss,
        Self::Unauthenticated,
    ];

    pub fn of(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|code| *code as u8 == number)
    }

    /// The status with which the JSON gateway sends it.
    pub fn http_status(self) -> u16 {
        match self {
            Self::InvalidArgument | Self::FailedPrecondition | Self::OutOfRange => 400,
            Self::Unauthenticated => 401,
            Self::PermissionDenied => 403,
            Self::NotFound => 404,
            Self::ResourceExhausted => 429,
            Self::Unknown | Self::Internal | Self::DataLoss => 500,
            Self::Unimplemented => 501,
            Self::Unavailable => 503,
            Self::DeadlineExceeded => 504,
        }
    }
}

impl Error {
    pub(crate) const EMPTY_KEY: Self = Self::fixed(Code::InvalidArgument, "etcdserver: key is not provided");
    pub(crate) const KEY_NOT_FOUND: Self = Self::fixed(Code::InvalidArgument, "etcdserver: key not found");
    pub(crate) const VALUE_PROVIDED: Self = Self::fixed(Code::InvalidArgument, "etcdserver: value is provided");
    pub(crate) const LEASE_PROVIDED: Self = Self::fixed(Code::InvalidArgument, "etcdserver: lease is provided");
    pub const TOO_MANY_OPERATIONS: Self =
        Self::fixed(Code::InvalidArgument, "etcdserver: too many operations in txn request");
    pub const DUPLICATE_KEY: Self =
        Self::fixed(Code::InvalidArgument, "etcdserver: duplicate key given in txn request");
    pub(crate) const INVALID_SORT: Self = Self::fixed(Code::InvalidArgument, "etcdserver: invalid sort option");
    pub const TOO_LARGE: Self = Self::fixed(Code::InvalidArgument, "etcdserver: request is too large");
    pub const COMPACTED: Self = Self::fixed(
        Code::OutOfRange,
        "etcdserver: mvcc: required revision has been compacted",
    );
    pub const FUTURE_REVISION: Self = Self::fixed(
        Code::OutOfRange,
        "etcdserver: mvcc: required revision is a future revision",
    );
    pub const NO_SPACE: Self = Self::fixed(Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded");
    pub const TOO_MANY_REQUESTS: Self = Self::fixed(Code::ResourceExhausted, "etcdserver: too many requests");
    pub const LEASE_NOT_FOUND: Self = Self::fixed(Code::NotFound, "etcdserver: requested lease not found");
    pub(crate) const LEASE_EXISTS: Self = Self::fixed(Code::FailedPrecondition, "etcdserver: lease already exists");
    pub(crate) const TTL_TOO_LARGE: Self = Self::fixed(Code::OutOfRange, "etcdserver: too large lease TTL");
    pub const NO_LEADER: Self = Self::fixed(Code::Unavailable, "etcdserver: no leader");
    pub const STOPPED: Self = Self::fixed(Code::Unavailable, "etcdserver: server stopped");
    /// The request may have taken effect, and may still do so.
    pub const TIMED_OUT: Self = Self::fixed(Code::Unavailable, "etcdserver: request timed out");
    pub const LOADING: Self = Self::fixed(
        Code::Unavailable,
        "the bucket has only a part of its keys: `torc load` is under way, or has broken off",
    );
    /// The node sends such a request again by itself, for some time.
    pub const DELETING: Self = Self::fixed(Code::Unavailable, "the bucket is deleting a large range; try again");
    pub const LOCK_EXPIRED: Self = Self::fixed(Code::Unknown, "mutex: session is expired");
    pub const NOT_ELECTED: Self = Self::fixed(Code::Unknown, "election: not leader");
    pub const NOBODY_ELECTED: Self = Self::fixed(Code::Unknown, "election: no leader");
    pub(crate) const NO_LEADER_KEY: Self = Self::fixed(Code::Unknown, r#""leader" field must be provided"#);
    pub const NO_USER: Self = Self::fixed(Code::InvalidArgument, "etcdserver: user name is empty");
    pub const WRONG_PASSWORD: Self = Self::fixed(
        Code::InvalidArgument,
        "etcdserver: authentication failed, invalid user ID or password",
    );
    pub const INVALID_TOKEN: Self = Self::fixed(Code::Unauthenticated, "etcdserver: invalid auth token");
    pub const PERMISSION_DENIED: Self = Self::fixed(Code::PermissionDenied, "etcdserver: permission denied");
    pub const NOT_SECURED: Self = Self::fixed(Code::FailedPrecondition, "etcdserver: authentication is not enabled");

    pub const fn fixed(code: Code, message: &'static str) -> Self {
        let message = Cow::Borrowed(message);
        Self { code, message }
    }

    pub fn new(code: Code, message: impl Into<Cow<'static, str>>) -> Self {
        let message = message.into();
        Self { code, message }
    }

    pub fn invalid(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(Code::InvalidArgument, message)
    }
}

impl From<prost::DecodeError> for Error {
    fn from(error: prost::DecodeError) -> Self {
        Self::invalid(error.to_string())
    }
}

impl From<torc_txn::Error> for Error {
    fn from(error: torc_txn::Error) -> Self {
        use torc_txn::Error as Cause;
        let too_much = |what: String| Self::new(Code::ResourceExhausted, what);
        match error {
            Cause::KeyTooLong { bytes } => Self::invalid(format!(
                "the key has {bytes} bytes, and may have {}",
                crate::limits::KEY_BYTES_MAX
            )),
            // Kubernetes answers this text with the status 413.
            Cause::ValueTooLong { .. } => Self::TOO_LARGE,
            Cause::WritesTooLarge { bytes_max } => too_much(format!(
                "a request may write {bytes_max} bytes; put or delete fewer keys at a time"
            )),
            Cause::RepliesTooLarge { bytes_max, .. } => too_much(format!(
                "this response may have {bytes_max} bytes; read fewer keys, or read them outside a Txn"
            )),
            Cause::ReadOnly => Self::fixed(Code::Unavailable, torc_txn::READ_ONLY),
            Cause::HoldsTooMuch => too_much(format!(
                "a request may hold {} bytes at the leader; read fewer keys, or read them outside a Txn",
                torc_txn::limits::HELD_BYTES_MAX
            )),
            Cause::Stopped { after_ms } => too_much(format!(
                "the request was stopped after {after_ms} ms, and has written nothing; name fewer keys at a time"
            )),
            Cause::Damaged | Cause::Unreadable => Self::new(
                Code::DataLoss,
                "a record of the bucket can't be read; `torc status` says what to do",
            ),
            other => Self::new(Code::Internal, format!("the leader has refused the request: {other:?}")),
        }
    }
}

impl From<Error> for torc_txn::SweepError {
    fn from(error: Error) -> Self {
        if error.code == Code::DataLoss {
            Self::Damaged
        } else {
            Self::Other(error.message.into_owned())
        }
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for Error {}
