//! What the listener knows of a request besides its body, and which grants a request needs.

use serde::{Deserialize, Serialize};

use crate::protocol::fingerprint::fingerprint;

#[derive(Clone, Copy, Debug, Default)]
pub struct Caller<'a> {
    /// The access key in the request's signature, whether or not the signature was verified.
    pub access_key: &'a str,
    /// The listener has checked that the region is valid within an ARN.
    pub region: &'a str,
    /// The request's `Host`.
    pub host: &'a str,
    pub attempt: Option<Attempt>,
    /// If true (the setting `dynamodb.lenient`), settings that have no effect, such as encryption and resource
    /// policies, are stored and shown. Otherwise they are refused.
    pub is_lenient: bool,
    /// The node has a target for backups.
    pub has_backups: bool,
    /// The tables that listings show; `None` for all.
    pub visible: Option<&'a [TableNames]>,
}

/// One attempt of an SDK at a request, which may be a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// Identifies the request; all its attempts have the same id.
    pub id: [u8; 16],
    /// Counts the attempts, from 1.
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
    /// True if one of the patterns in `all` matches the table. `None` matches every table.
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

/// The access that a request needs to a table. The table need not exist.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Need {
    pub access: Access,
    pub table: String,
}
