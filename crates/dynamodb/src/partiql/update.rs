//! Compiles the SET and REMOVE clauses of a statement to an [`Update`].

use crate::expression::{FormulaTerm, Path, Update, UpdateAction, messages as expression_messages};
use crate::partiql::parser::{Kind, Node};
use crate::partiql::{literals, messages};
use crate::protocol::error::Result;
use crate::value::Value;

/// One target of SET with its value, or one target of REMOVE, which has no value.
pub(super) struct UpdateClause {
    pub target: Path,
    pub value: Option<Node>,
}

pub(super) fn compile(changes: Vec<UpdateClause>) -> Result<Update> {
    let mut actions = Vec::new();
    let mut constants = Vec::new();
    for UpdateClause { target, value } in changes {
        let action = match &value {
            Some(node) => assignment(&target, node, &mut constants)?,
            None => UpdateAction::Remove,
        };
        actions.push((target, action));
    }
    Update::new(actions, constants)
}

fn assignment(target: &Path, node: &Node, constants: &mut Vec<Value>) -> Result<UpdateAction> {
    let (name, operands) = match &node.kind {
        Kind::Call(name, operands) if name == "set_add" || name == "set_delete" => (name, operands),
        _ => return formula(node, constants).map(UpdateAction::Set),
    };
    let function = name.to_ascii_uppercase();
    let [set, members] = &operands[..] else {
        return Err(messages::set_argument_count(&function, node.at));
    };
    if !matches!(&set.kind, Kind::Path(path) if path == target) {
        return Err(messages::set_is_not_target(&function, node.at));
    }
    let members = literals::is_literal(members)
        .then(|| literals::value(members))
        .transpose()?;
    let members = members.filter(|value| matches!(value, Value::Ss(_) | Value::Ns(_) | Value::Bs(_)));
    constants.push(members.ok_or_else(|| messages::members_are_no_set(&function, set.at))?);
    let action = if name == "set_add" {
        UpdateAction::Add
    } else {
        UpdateAction::Delete
    };
    Ok(action(constants.len() - 1))
}

fn formula(node: &Node, constants: &mut Vec<Value>) -> Result<Vec<FormulaTerm>> {
    let (name, operands) = match &node.kind {
        Kind::Path(path) => return Ok(vec![FormulaTerm::Path(path.clone())]),
        Kind::Operation(operator @ ("+" | "-"), operands) => (*operator, operands),
        Kind::Operation(operator, _) => return Err(messages::unsupported_operator("Update", operator)),
        Kind::Call(name, operands) => (name.as_str(), operands),
        _ => {
            constants.push(literals::value(node)?);
            return Ok(vec![FormulaTerm::Constant(constants.len() - 1)]);
        }
    };
    let (operator, wanted) = match name {
        "+" => (FormulaTerm::Plus, Some("N")),
        "-" => (FormulaTerm::Minus, Some("N")),
        "list_append" => (FormulaTerm::ListAppend, Some("L")),
        "if_not_exists" => (FormulaTerm::IfNotExists, None),
        _ => return Err(messages::unknown_function(name, node.at)),
    };
    if operands.len() != 2 {
        return Err(expression_messages::operand_count(name, operands.len()));
    }
    if operator == FormulaTerm::IfNotExists && !matches!(operands[0].kind, Kind::Path(_)) {
        return Err(expression_messages::path_required(name));
    }
    let mut terms = Vec::new();
    for operand in operands {
        terms.extend(formula(operand, constants)?);
        if let Some(FormulaTerm::Constant(position)) = terms.last()
            && wanted.is_some_and(|wanted| wanted != constants[*position].type_name())
        {
            return Err(expression_messages::operand_type(
                name,
                constants[*position].type_name(),
            ));
        }
    }
    terms.push(operator);
    Ok(terms)
}
