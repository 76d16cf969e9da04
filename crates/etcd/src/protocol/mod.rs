//! What etcd's clients send and get: messages, their encodings, methods and errors.

pub mod authority;
pub mod error;
pub mod grpc;
pub(crate) mod json;
pub mod keys;
pub mod long_range;
pub mod messages;
pub mod methods;
pub(crate) mod txn_size;
