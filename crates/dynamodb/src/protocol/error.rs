//! DynamoDB's errors. SDKs choose an exception, and whether to retry, by type and status.

use std::borrow::Cow;

use crate::protocol::reply::Reply;

pub type Result<T> = std::result::Result<T, Error>;

/// Longer messages are cut, since errors quote parts of the request, which may have megabytes.
const MESSAGE_BYTES_MAX: usize = 64 << 10;
const CORAL: &str = "com.amazon.coral.service";
const SERVICE: &str = "com.amazonaws.dynamodb.v20120810";

/// The type of an error. Every kind but `InternalServerError` means that this attempt has changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    Serialization,
    UnknownOperation,
    Validation,
    AccessDenied,
    MissingAuthenticationToken,
    IncompleteSignature,
    InvalidSignature,
    UnrecognizedClient,
    RequestTooLarge,
    ConditionalCheckFailed,
    DuplicateItem,
    ExpiredIterator,
    IdempotentParameterMismatch,
    LimitExceeded,
    PolicyNotFound,
    ResourceInUse,
    ResourceNotFound,
    TableNotFound,
    BackupInUse,
    BackupNotFound,
    ContinuousBackupsUnavailable,
    InvalidRestoreTime,
    PointInTimeRecoveryUnavailable,
    TableAlreadyExists,
    TableInUse,
    TransactionCanceled,
    TrimmedDataAccess,
    Throttling,
    ServiceUnavailable,
    InternalServerError,
}

impl ErrorKind {
    pub fn status(self) -> u16 {
        match self {
            Self::RequestTooLarge => 413,
            Self::InternalServerError => 500,
            Self::ServiceUnavailable => 503,
            _ => 400,
        }
    }

    /// The namespace and the name that make up `__type`.
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Serialization => (CORAL, "SerializationException"),
            Self::UnknownOperation => (CORAL, "UnknownOperationException"),
            Self::Validation => ("com.amazon.coral.validate", "ValidationException"),
            Self::AccessDenied => (CORAL, "AccessDeniedException"),
            Self::MissingAuthenticationToken => (CORAL, "MissingAuthenticationTokenException"),
            Self::IncompleteSignature => (CORAL, "IncompleteSignatureException"),
            Self::InvalidSignature => (CORAL, "InvalidSignatureException"),
            Self::UnrecognizedClient => (CORAL, "UnrecognizedClientException"),
            Self::RequestTooLarge => (CORAL, "RequestEntityTooLargeException"),
            Self::ConditionalCheckFailed => (SERVICE, "ConditionalCheckFailedException"),
            Self::DuplicateItem => (SERVICE, "DuplicateItemException"),
            Self::IdempotentParameterMismatch => (SERVICE, "IdempotentParameterMismatchException"),
            Self::LimitExceeded => (SERVICE, "LimitExceededException"),
            Self::PolicyNotFound => (SERVICE, "PolicyNotFoundException"),
            Self::ResourceInUse => (SERVICE, "ResourceInUseException"),
            Self::ResourceNotFound => (SERVICE, "ResourceNotFoundException"),
            Self::TableNotFound => (SERVICE, "TableNotFoundException"),
            Self::BackupInUse => (SERVICE, "BackupInUseException"),
            Self::BackupNotFound => (SERVICE, "BackupNotFoundException"),
            Self::ContinuousBackupsUnavailable => (SERVICE, "ContinuousBackupsUnavailableException"),
            Self::InvalidRestoreTime => (SERVICE, "InvalidRestoreTimeException"),
            Self::PointInTimeRecoveryUnavailable => (SERVICE, "PointInTimeRecoveryUnavailableException"),
            Self::TableAlreadyExists => (SERVICE, "TableAlreadyExistsException"),
            Self::TableInUse => (SERVICE, "TableInUseException"),
            Self::TransactionCanceled => (SERVICE, "TransactionCanceledException"),
            Self::ExpiredIterator => (SERVICE, "ExpiredIteratorException"),
            Self::TrimmedDataAccess => (SERVICE, "TrimmedDataAccessException"),
            Self::Throttling => ("com.amazon.coral.availability", "ThrottlingException"),
            Self::ServiceUnavailable => (SERVICE, "ServiceUnavailable"),
            Self::InternalServerError => (SERVICE, "InternalServerError"),
        }
    }

    /// The member of the body that holds the message. Some SDKs accept only AWS's capitalization for each error.
    fn message_member(self) -> &'static str {
        match self {
            Self::Serialization
            | Self::AccessDenied
            | Self::IdempotentParameterMismatch
            | Self::TransactionCanceled => "Message",
            _ => "message",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub kind: ErrorKind,
    /// Empty for the errors that have no message.
    pub message: String,
    /// Further members of the body, such as `Item`.
    members: Reply,
}

impl Error {
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        let mut message = message.into();
        let members = Reply::new();
        if message.len() > MESSAGE_BYTES_MAX {
            message = shortened(&message, MESSAGE_BYTES_MAX).into();
        }
        Self { kind, message, members }
    }

    pub fn validation(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Validation, message)
    }

    pub(crate) fn with(self, members: Reply) -> Self {
        Self { members, ..self }
    }

    pub(crate) fn body(&self) -> Reply {
        let (space, name) = self.kind.names();
        let message = Some(&self.message).filter(|message| !message.is_empty());
        let body = Reply::new().with("__type", format!("{space}#{name}"));
        body.with_some(self.kind.message_member(), message).and(&self.members)
    }
}

pub(crate) fn shortened(text: &str, bytes_max: usize) -> Cow<'_, str> {
    if text.len() <= bytes_max {
        return text.into();
    }
    let end = (0..=bytes_max).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
    format!("{}...", &text[..end]).into()
}
