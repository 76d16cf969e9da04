//! What the port knows of a request beside its body, and what a request needs of its caller's grants.

use serde::{Deserialize, Serialize};

use crate::protocol::fingerprint::fingerprint;

#[derive(Clone, Copy, Debug, Default)]
pub struct Caller<'a> {
    /// From the signature, whether or not that was verified.
    pub access_key: &'a str,
    /// The port has seen to it that it fits into an ARN.
    pub region: &'a str,
    /// The request's `Host`.
    pub host: &'a str,
    pub attempt: Option<Attempt>,
    /// Backups, encryption and resource policies are stored and shown, though they have no effect.
    pub is_lenient: bool,
    /// The tables that listings show; `None` for all.
    pub visible: Option<&'a [TableNames]>,
}

/// One of the tries of an SDK at one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The same for all of them.
    pub id: [u8; 16],
    /// From 1 on.
    pub number: u32,
}

impl Attempt {
    pub fn new(access_key: &str, invocation_id: &[u8], operation: &str, body: &[u8], number: u32) -> Self {
        let id = fingerprint(&[access_key.as_bytes(), invocation_id, operation.as_bytes(), body]);
        Self { id, number }
    }
}

/// One table, or all whose names begin with the text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableNames {
    pub text: String,
    pub is_prefix: bool,
}

impl TableNames {
    /// `None` stands for all tables.
    pub(crate) fn include(all: Option<&[Self]>, table: &str) -> bool {
        let covers = |names: &Self| table == names.text || (names.is_prefix && table.starts_with(&names.text));
        all.is_none_or(|all| all.iter().any(covers))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// Any grant on the table will do.
    Describe,
    Read,
    Write,
    Manage,
}

/// What a request does with a table, which need not exist.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Need {
    pub access: Access,
    pub table: String,
}
