//! Reads all expressions or legacy parameters of a request, and reports errors in the order in which AWS does.

use crate::expression::parameters::{CONDITION, Expressions, FILTER, KEY_CONDITION, PROJECTION, RequestKind, UPDATE};
use crate::expression::placeholders::{NAMES, Placeholders, VALUES};
use crate::expression::{compile, legacy, messages};
use crate::protocol::error::Result;
use crate::protocol::json::Json;

impl Expressions {
    /// Refuses a mix of expressions and legacy parameters, and placeholders without an expression. AWS checks this
    /// before the item or the key, so callers call it early; `read` calls it too.
    pub(crate) fn check_styles(request: &Json<'_>, kind: RequestKind) -> Result<()> {
        if !mentions_any(request, kind) {
            return Ok(());
        }
        let present = |members: &'static [&str]| members.iter().copied().filter(|member| request.has(member));
        let expressions: Vec<_> = present(kind.expression_members()).collect();
        // `KeyConditions` may be combined with any expression but `KeyConditionExpression`.
        let clashes = |member: &&str| *member != "KeyConditions" || request.has(KEY_CONDITION);
        let legacy: Vec<_> = present(kind.legacy_members()).filter(clashes).collect();
        if !expressions.is_empty() && !legacy.is_empty() {
            return Err(messages::mixed_styles(&legacy, &expressions));
        }
        if request.has(NAMES) && expressions.is_empty() {
            return Err(messages::placeholders_without_expression(NAMES, None));
        }
        if kind != RequestKind::Get && request.has(VALUES) && expressions.iter().all(|member| *member == PROJECTION) {
            let absent = (kind == RequestKind::Scan).then_some(FILTER);
            return Err(messages::placeholders_without_expression(VALUES, absent));
        }
        Ok(())
    }

    pub(crate) fn read(request: &Json<'_>, kind: RequestKind) -> Result<Self> {
        // A Query without any parameter is an error.
        if kind != RequestKind::Query && !mentions_any(request, kind) {
            return Ok(Self::default());
        }
        Self::read_all(request, kind)
    }

    fn read_all(request: &Json<'_>, kind: RequestKind) -> Result<Self> {
        Self::check_styles(request, kind)?;
        let mut all = legacy::read(request, kind)?;
        if kind == RequestKind::Query && !request.has("KeyConditions") && !request.has(KEY_CONDITION) {
            return Err(messages::no_key_condition());
        }
        let mut placeholders = Placeholders::read(request, kind)?;
        for member in [UPDATE, CONDITION, FILTER, KEY_CONDITION, PROJECTION] {
            let Some(text) = request.text(member) else {
                continue;
            };
            if !kind.expression_members().contains(&member) {
                continue;
            }
            let compiler = compile::Compiler::new(member, &mut placeholders);
            let outcome = match member {
                UPDATE => compiler.update(text).map(|update| all.update = Some(update)),
                PROJECTION => compiler.projection(text).map(|paths| all.projection = Some(paths)),
                KEY_CONDITION => compiler.key_condition(text).map(|keys| all.key_condition = Some(keys)),
                _ => compiler
                    .condition(text)
                    .map(|condition| all.condition = Some(condition)),
            };
            outcome.map_err(|error| messages::invalid(member, &error))?;
        }
        placeholders.check_all_are_used()?;
        if kind == RequestKind::Query && all.key_condition.is_none() {
            all.key_condition = Some(legacy::key_condition(request)?);
        }
        Ok(all)
    }
}

/// True if the request has an expression, a legacy parameter or placeholders, even as null.
fn mentions_any(request: &Json<'_>, kind: RequestKind) -> bool {
    let expressions = kind.expression_members();
    let legacy = kind.legacy_members();
    let is_parameter = |name| name == NAMES || name == VALUES || expressions.contains(&name) || legacy.contains(&name);
    let members = request.as_object().unwrap_or_default();
    members.iter().any(|(name, _)| is_parameter(&**name))
}

#[cfg(test)]
mod tests {
    use super::{Expressions, Json, RequestKind};

    #[test]
    fn no_parameter_that_has_an_effect_is_passed_over() {
        use RequestKind::{Get, Query, Scan, Update, Write};
        let kinds = [Get, Write, Update, Query, Scan];
        let lists = kinds
            .iter()
            .flat_map(|kind| [kind.expression_members(), kind.legacy_members()]);
        for name in lists.flatten().chain(&[super::NAMES, super::VALUES, "TableName"]) {
            for value in ["null", r#""a""#, r#"["a"]"#, r#"{"a":{"Value":{"S":"b"}}}"#] {
                let body = format!(r#"{{"{name}":{value}}}"#);
                let request = Json::parse(body.as_bytes()).unwrap().json;
                for kind in kinds {
                    let expected = Expressions::read_all(&request, kind);
                    assert_eq!(Expressions::read(&request, kind), expected, "{kind:?} {body}");
                }
            }
        }
    }
}
