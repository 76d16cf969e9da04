//! A table as a request names it.

use serde::{Deserialize, Serialize};

use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::validation::arn;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableName {
    pub name: String,
    /// The ARN, if the request named the table by one. The reply repeats it.
    arn: Option<String>,
}

impl TableName {
    /// `text` is a table's name or its ARN.
    pub(crate) fn new(text: &str) -> Result<Self> {
        let name = arn::table_name(text)?.to_owned();
        let arn = (name != text).then(|| text.into());
        Ok(Self { name, arn })
    }

    pub(super) fn of(request: &Json<'_>) -> Result<Self> {
        Self::new(request.text("TableName").unwrap_or_default())
    }

    pub(crate) fn as_given(&self) -> &str {
        self.arn.as_ref().unwrap_or(&self.name)
    }

    pub(super) fn need(&self, access: Access) -> Need {
        let table = self.name.clone();
        Need { access, table }
    }
}
