//! `NextToken`: where the next page of a SELECT begins. It is not signed, since it can only leave out a part of what
//! the statement reads anyway: the leader checks that its bound lies in one of the statement's spans (the ranges of
//! record names that it reads).
//!
//! ```text
//! base64 of:  version | fingerprint of the statement (16) | number of the span | a bound of names
//! ```

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};

use crate::partiql::messages;
use crate::partiql::statement::Statement;
use crate::protocol::error::Result;
use crate::protocol::fingerprint::fingerprint;

const VERSION: u8 = 1;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct NextToken {
    /// The index of the span in which the next page begins.
    pub span: u8,
    /// The bound of record names at which the unread rest of that span begins.
    pub front: Vec<u8>,
}

impl NextToken {
    pub(super) fn read(text: &str, statement: &Statement) -> Result<Self> {
        let bytes = BASE64_STANDARD.decode(text).unwrap_or_default();
        let Some(([VERSION, known @ .., span], front)) = bytes.split_first_chunk::<18>() else {
            return Err(messages::invalid_token());
        };
        if *known != fingerprint_of(statement) {
            return Err(messages::token_of_other_request());
        }
        Ok(Self {
            span: *span,
            front: front.into(),
        })
    }

    pub(super) fn write(&self, statement: &Statement) -> String {
        BASE64_STANDARD.encode([&[VERSION][..], &fingerprint_of(statement), &[self.span], &self.front].concat())
    }
}

fn fingerprint_of(statement: &Statement) -> [u8; 16] {
    let Statement {
        table,
        index,
        verb,
        condition,
        ..
    } = statement;
    fingerprint(&[&postcard::to_vec(&(table, index, verb, condition)).expect("its lengths are known")])
}
