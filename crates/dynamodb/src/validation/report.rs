//! Chooses which of a request's violations of the API's constraints its error reports, and in which words, so that the
//! error is AWS's. AWS has an older way of reporting (`Plain` and `Table`), which lists violations together, and a
//! newer one for most operations on items (`Read`, `Write` and `Update`), which reports one kind at a time.

use crate::protocol::error::{Error, Result};
use crate::validation::constraints::Violation;
use crate::validation::messages::{self, Rule};
use crate::validation::shapes::Validator;

/// The order in which AWS's newer validator checks. It stops after the first step that finds a violation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Bounds,
    TableName,
    ReturnValues,
    Others,
    AttributeName,
    Comparison,
    ConditionalOperator,
    Select,
}

pub(super) fn first_error(validator: Validator, all: &[Violation]) -> Result<()> {
    let Some(first) = all.iter().min_by_key(|violation| step(violation)) else {
        return Ok(());
    };
    let of_name = || all.iter().filter(|violation| violation.path == "TableName");
    let is_missing = |violation: &Violation| violation.rule == Rule::NotNull;
    Err(match validator {
        Validator::Table if of_name().any(is_missing) => messages::no_table_name(),
        Validator::Table if of_name().next().is_some() => together(of_name()),
        Validator::Plain if first.path == "RequestItems" && first.rule == Rule::LengthMin(1) => messages::no_writes(),
        Validator::Table | Validator::Plain => together(all.iter()),
        // If a required member is missing, the newer validator leaves the request to the plain one.
        _ if all.iter().any(is_missing) => together(all.iter()),
        _ => newer(validator, first, all),
    })
}

fn step(violation: &Violation) -> Step {
    match (violation.member, &violation.rule) {
        ("TableName", rule) if *rule != Rule::LengthMin(1) => Step::TableName,
        (_, Rule::LengthMin(_) | Rule::LengthMax(_) | Rule::ValueMin(_) | Rule::ValueMax(_)) => Step::Bounds,
        (_, Rule::AttributeName(_)) => Step::AttributeName,
        ("ReturnValues", _) => Step::ReturnValues,
        ("ComparisonOperator", _) => Step::Comparison,
        ("ConditionalOperator", _) => Step::ConditionalOperator,
        ("Select", _) => Step::Select,
        _ => Step::Others,
    }
}

/// The error of the newer validator. `first` is a violation of the earliest step that has any.
fn newer(validator: Validator, first: &Violation, all: &[Violation]) -> Error {
    let of_its_step = all.iter().filter(|violation| step(violation) == step(first));
    let text = match step(first) {
        Step::TableName if validator == Validator::Update => return together(of_its_step.rev()),
        Step::Others => return together(of_its_step),
        Step::TableName | Step::Select => return messages::detected(&[sentence(first)]),
        Step::Bounds => return messages::detected(&[messages::violation_at(&first.path, &first.rule)]),
        Step::ReturnValues => messages::unknown_return_values(),
        Step::ConditionalOperator => messages::unknown_conditional_operator(),
        Step::AttributeName | Step::Comparison => sentence(first),
    };
    if validator == Validator::Read {
        Error::validation(text)
    } else {
        messages::detected(&[text])
    }
}

fn together<'a>(violations: impl Iterator<Item = &'a Violation>) -> Error {
    messages::detected(&violations.map(sentence).collect::<Vec<_>>())
}

fn sentence(violation: &Violation) -> String {
    messages::violation(&violation.value, &violation.java_path, &violation.rule)
}
