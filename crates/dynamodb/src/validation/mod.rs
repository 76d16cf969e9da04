//! Validates a request against the *model* of its operation, which is AWS's description of its members (fields), their
//! types and their constraints: first the types of the JSON, then the table's name, then the other constraints. Unknown
//! and null members are ignored. Checking a valid request allocates nothing.

pub(crate) mod arn;
mod constraints;
mod echo;
mod items;
mod json_types;
pub(crate) mod messages;
mod report;
mod shapes;
mod streams;
mod tables;
#[cfg(test)]
mod tests;

use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::messages::not_json;
use crate::validation::shapes::Input;

pub(crate) fn check(operation: &str, request: &Json<'_>) -> Result<()> {
    let input = input(operation).expect("every operation that is served has a model");
    if request.as_object().is_none() {
        return Err(not_json());
    }
    json_types::check(input.members, request)?;
    report::first_error(input.validator, &constraints::violations(input.members, request))
}

#[cfg(test)]
pub(crate) fn has_model(operation: &str) -> bool {
    input(operation).is_some()
}

fn input(operation: &str) -> Option<&'static Input> {
    let mut all = items::INPUTS.iter().chain(tables::INPUTS).chain(streams::INPUTS);
    all.find(|input| input.operation == operation)
}
