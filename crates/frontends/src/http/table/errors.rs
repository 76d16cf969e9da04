//! The route table's error lists: which errors each kind of operation may return.

use crate::http::reply::problem::Code;

pub(crate) const READ_ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::NoSuchBucket,
    Code::KeyTooLarge,
    Code::Busy,
    Code::WrongMode,
    Code::NotEnoughReplicas,
    Code::Unavailable,
    Code::Deadline,
];
pub(crate) const GET_ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::NotFound,
    Code::NoSuchBucket,
    Code::KeyTooLarge,
    Code::Busy,
    Code::WrongMode,
    Code::PreconditionFailed,
    Code::NotEnoughReplicas,
    Code::Unavailable,
    Code::Deadline,
];
pub(crate) const PUT_ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::BadContext,
    Code::NoSuchBucket,
    Code::WrongMode,
    Code::TooManySiblings,
    Code::RequestIdReused,
    Code::ValueTooLarge,
    Code::KeyTooLarge,
    Code::Busy,
    Code::PreconditionFailed,
    Code::NotEnoughReplicas,
    Code::Unavailable,
    Code::Deadline,
    Code::DiskFull,
];
pub(crate) const IMPORT_ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::NoSuchBucket,
    Code::TooManySiblings,
    Code::BodyTooLarge,
    Code::ValueTooLarge,
    Code::KeyTooLarge,
    Code::Busy,
    Code::WrongMode,
    Code::NotEnoughReplicas,
    Code::Unavailable,
    Code::Deadline,
    Code::DiskFull,
];
pub(crate) const DELETE_ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::BadContext,
    Code::NoSuchBucket,
    Code::WrongMode,
    Code::TooManySiblings,
    Code::RequestIdReused,
    Code::KeyTooLarge,
    Code::Busy,
    Code::PreconditionFailed,
    Code::NotEnoughReplicas,
    Code::Unavailable,
    Code::Deadline,
    Code::DiskFull,
];
pub(crate) const LOCK_ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::NoSuchBucket,
    Code::WrongMode,
    Code::LockHeld,
    Code::PreconditionFailed,
    Code::KeyTooLarge,
    Code::Busy,
    Code::NotEnoughReplicas,
    Code::Unavailable,
    Code::Deadline,
    Code::DiskFull,
];
pub(crate) const PUT_BUCKET_ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::NoSuchBucket,
    Code::RingChanged,
    Code::ChangeRefused,
    Code::PreconditionFailed,
    Code::BodyTooLarge,
    Code::Unavailable,
];
pub(crate) const DROP_BUCKET_ERRORS: &[Code] =
    &[Code::BadRequest, Code::NotFound, Code::NoSuchBucket, Code::Unavailable];
pub(crate) const CHANGE_ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::NotFound,
    Code::RingChanged,
    Code::ChangeRefused,
    Code::BodyTooLarge,
    Code::Unavailable,
];
