//! Errors of requests that do not fit the API's model.

use crate::error::Error;

pub(crate) fn not_an_arn(text: &str) -> Error {
    Error::validation(format!(
        "Invalid TableArn: Invalid ResourceArn provided as input {text}"
    ))
}
