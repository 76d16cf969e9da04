//! The API's model of each operation's input, and the checks that follow from it: first the types of the JSON, then the
//! table's name, then the other constraints. Unknown and null members are ignored. A valid request allocates nothing.

mod constraints;
mod echo;
mod items;
mod report;
mod shapes;
mod streams;
mod tables;
mod types;

use crate::error::Result;
use crate::json::Json;
use crate::messages::model as messages;
use shapes::Input;

pub(crate) fn check(operation: &str, request: &Json<'_>) -> Result<()> {
    let input = input(operation).expect("every operation that is served has a model");
    if request.as_object().is_none() {
        return Err(messages::not_json());
    }
    types::check(input.members, request)?;
    report::first_error(input.validator, &constraints::violations(input.members, request))
}

fn input(operation: &str) -> Option<&'static Input> {
    let mut all = items::INPUTS.iter().chain(tables::INPUTS).chain(streams::INPUTS);
    all.find(|input| input.operation == operation)
}

#[cfg(test)]
mod tests;
