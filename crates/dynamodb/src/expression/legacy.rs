//! The legacy conditional parameters, such as `Expected` and `AttributesToGet`, which predate expressions. They have
//! their own checks, and their attribute names are never parsed as paths.

use std::collections::BTreeSet;

use crate::expression::condition::{Condition, Operand, Term, Test};
use crate::expression::key_condition::{KeyCondition, KeyTest};
use crate::expression::messages;
use crate::expression::parameters::{Expressions, RequestKind};
use crate::expression::path::Path;
use crate::expression::projection::Projection;
use crate::expression::update::{FormulaTerm, Update, UpdateAction};
use crate::limits::{KEY_CONDITIONS_MAX, LEGACY_ATTRIBUTES_MAX};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::messages::invalid_parameter;
use crate::value::Value;
use crate::value::messages::empty_name;

/// One attribute's entry in `Expected`, a filter or `KeyConditions`.
struct Comparison {
    test: Test,
    /// True only for `NOT_CONTAINS`.
    is_negated: bool,
    values: Vec<Value>,
}

/// Reads all legacy parameters but `KeyConditions`, which AWS checks last.
pub(super) fn read(request: &Json<'_>, kind: RequestKind) -> Result<Expressions> {
    let mut all = Expressions::default();
    if kind == RequestKind::Update {
        all.update = request.has("AttributeUpdates").then(|| update(request)).transpose()?;
    }
    if matches!(kind, RequestKind::Get | RequestKind::Scan) {
        all.projection = projection(request)?;
    }
    all.condition = match kind {
        RequestKind::Get => None,
        RequestKind::Write | RequestKind::Update => condition(request, "Expected", expectation)?,
        RequestKind::Query => condition(request, "QueryFilter", |_, json| comparison(json))?,
        RequestKind::Scan => condition(request, "ScanFilter", |_, json| comparison(json))?,
    };
    if kind == RequestKind::Query {
        all.projection = projection(request)?;
    }
    Ok(all)
}

pub(super) fn key_condition(request: &Json<'_>) -> Result<KeyCondition> {
    let comparisons = entries(request, "KeyConditions").into_iter();
    let comparisons = comparisons.map(|(name, json)| Ok((name, comparison(json)?)));
    let comparisons: Vec<_> = comparisons.collect::<Result<_>>()?;
    if !(1..=KEY_CONDITIONS_MAX).contains(&comparisons.len()) {
        return Err(messages::key_condition_count());
    }
    let tests = comparisons.iter().map(|(name, Comparison { test, values, .. })| {
        let test = KeyTest::new(*test, &values.iter().collect::<Vec<_>>());
        Ok((name.to_string(), test.ok_or_else(messages::not_indexable)?))
    });
    tests.collect::<Result<_>>().map(KeyCondition)
}

/// The entries of a map in the request, without those that are null. If a name is repeated, its last entry counts, as
/// everywhere in a request.
fn entries<'a, 'body>(request: &'a Json<'body>, member: &str) -> Vec<(&'a str, &'a Json<'body>)> {
    let mut seen = BTreeSet::new();
    let all = request.map(member).unwrap_or_default().iter().rev();
    let kept = all.filter(|(name, json)| seen.insert(name) && *json != Json::Null);
    let mut entries: Vec<_> = kept.map(|(name, json)| (&**name, json)).collect();
    entries.reverse();
    entries
}

fn check_count(member: &str, attributes: usize) -> Result<()> {
    if attributes > LEGACY_ATTRIBUTES_MAX {
        return Err(messages::too_many_attributes(member));
    }
    Ok(())
}

fn path(name: &str) -> Result<Path> {
    if name.is_empty() {
        return Err(invalid_parameter(empty_name().message));
    }
    Ok(Path::attribute(name))
}

fn projection(request: &Json<'_>) -> Result<Option<Projection>> {
    let Some(names) = request.list("AttributesToGet") else {
        return Ok(None);
    };
    check_count("AttributesToGet", names.len())?;
    let mut seen = BTreeSet::new();
    let mut paths = Vec::new();
    for name in names.iter().filter_map(Json::as_text) {
        if !seen.insert(name) {
            return Err(messages::duplicate_attribute(name));
        }
        paths.push(path(name)?);
    }
    Ok(Some(Projection::new(paths)))
}

fn update(request: &Json<'_>) -> Result<Update> {
    check_count(
        "AttributeUpdates",
        request.map("AttributeUpdates").map_or(0, <[_]>::len),
    )?;
    let mut actions = Vec::new();
    let mut constants = Vec::new();
    for (name, json) in entries(request, "AttributeUpdates") {
        let value = json.get("Value").map(Value::from_json).transpose()?;
        let is_set = matches!(value, Some(Value::Ss(_) | Value::Ns(_) | Value::Bs(_)));
        let position = constants.len();
        let action = match (json.text("Action").unwrap_or("PUT"), &value) {
            ("DELETE", None) => UpdateAction::Remove,
            (_, None) => return Err(messages::action_without_value()),
            ("PUT", _) => UpdateAction::Set(vec![FormulaTerm::Constant(position)]),
            ("DELETE", _) if is_set => UpdateAction::Delete(position),
            ("DELETE", Some(value)) => return Err(messages::legacy_action_type("DELETE action with value", value)),
            ("ADD", Some(value)) if is_set || matches!(value, Value::N(_) | Value::L(_)) => UpdateAction::Add(position),
            (action, Some(value)) => return Err(messages::legacy_action_type(&format!("{action} action"), value)),
        };
        actions.push((path(name)?, action));
        constants.extend(value);
    }
    Ok(Update::new(actions, constants)?.legacy(true))
}

fn condition(
    request: &Json<'_>,
    member: &str,
    read: fn(&str, &Json<'_>) -> Result<Comparison>,
) -> Result<Option<Condition>> {
    let entries = entries(request, member);
    let operator = request.text("ConditionalOperator");
    let mut terms = Vec::new();
    let mut constants = Vec::new();
    for (count, (name, json)) in entries.iter().enumerate() {
        let Comparison {
            test,
            is_negated,
            values,
        } = read(name, json)?;
        let attribute = Operand::Path(path(name)?);
        let positions = (constants.len()..constants.len() + values.len()).map(Operand::Constant);
        terms.push(Term::Test(
            test,
            [attribute.clone()].into_iter().chain(positions).collect(),
        ));
        constants.extend(values);
        // Unlike `NOT contains(…)`, NOT_CONTAINS is false for a missing attribute.
        if is_negated {
            terms.extend([Term::Not, Term::Test(Test::Exists, vec![attribute]), Term::And]);
        }
        if count > 0 {
            terms.push(if operator == Some("OR") { Term::Or } else { Term::And });
        }
    }
    match (entries.len(), operator) {
        (0, None) => Ok(None),
        (0, Some(_)) => Err(messages::operator_without_conditions()),
        (1, Some(_)) => Err(messages::operator_with_one_condition()),
        _ => Condition::new(terms, constants).map(Some),
    }
}

/// Reads an entry of `Expected`, which has either a comparison, or `Value` and `Exists`.
fn expectation(name: &str, json: &Json<'_>) -> Result<Comparison> {
    let value = json.get("Value");
    let has_list = json.has("AttributeValueList");
    let exists = json.bool("Exists");
    if value.is_some() && has_list {
        return Err(messages::expected_both("Value and AttributeValueList", name));
    }
    let operator = match (json.text("ComparisonOperator"), exists, value) {
        (Some(_), Some(_), _) => return Err(messages::expected_both("Exists and ComparisonOperator", name)),
        (Some(operator), None, None) if !has_list && !matches!(operator, "NULL" | "NOT_NULL") => {
            return Err(messages::expected_operator_without_value(operator, name));
        }
        (Some(operator), None, _) => operator,
        (None, ..) if has_list => return Err(messages::expected_list_without_operator(name)),
        (None, Some(false), Some(_)) => return Err(messages::expected_absent_with_value(name)),
        (None, Some(false), None) => "NULL",
        (None, _, Some(_)) => "EQ",
        (None, _, None) => return Err(messages::expected_without_value(exists.is_some(), name)),
    };
    let values = value.map(std::slice::from_ref).or(json.list("AttributeValueList"));
    checked(operator, values.unwrap_or_default())
}

fn comparison(json: &Json<'_>) -> Result<Comparison> {
    let operator = json.text("ComparisonOperator").unwrap_or("null");
    checked(operator, json.list("AttributeValueList").unwrap_or_default())
}

fn checked(operator: &str, values: &[Json<'_>]) -> Result<Comparison> {
    let values: Vec<_> = values.iter().map(Value::from_json).collect::<Result<_>>()?;
    let (test, counts) = match operator {
        "NULL" => (Test::NotExists, 0..=0),
        "NOT_NULL" => (Test::Exists, 0..=0),
        "EQ" => (Test::Eq, 1..=1),
        "NE" => (Test::Ne, 1..=1),
        "LT" => (Test::Lt, 1..=1),
        "LE" => (Test::Le, 1..=1),
        "GT" => (Test::Gt, 1..=1),
        "GE" => (Test::Ge, 1..=1),
        "CONTAINS" | "NOT_CONTAINS" => (Test::Contains, 1..=1),
        "BEGINS_WITH" => (Test::BeginsWith, 1..=1),
        "BETWEEN" => (Test::Between, 2..=2),
        "IN" => (Test::In, 1..=usize::MAX),
        _ => return Err(messages::unknown_comparison(operator)),
    };
    if !counts.contains(&values.len()) {
        return Err(messages::argument_count(operator));
    }
    if values.windows(2).any(|pair| pair[0].type_name() != pair[1].type_name()) {
        return Err(messages::arguments_of_two_types());
    }
    match (test, values.as_slice()) {
        (Test::Eq | Test::Ne, _) => {}
        (Test::BeginsWith, [first @ Value::N(_)]) => return Err(messages::argument_type(operator, first)),
        (_, [first, ..]) if first.scalar().is_none() => return Err(messages::argument_type(operator, first)),
        (Test::Between, [low, high]) if low.compare(high).is_some_and(|order| order.is_gt()) => {
            return Err(messages::reversed_range());
        }
        _ => {}
    }
    Ok(Comparison {
        test,
        is_negated: operator == "NOT_CONTAINS",
        values,
    })
}
