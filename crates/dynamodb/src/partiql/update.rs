//! The SET and REMOVE clauses of a statement as an [`Update`].

use crate::expression::{Action, Path, Piece, Update, messages as expression_messages};
use crate::partiql::parser::{Kind, Node};
use crate::partiql::{literals, messages};
use crate::protocol::error::Result;
use crate::value::Value;

/// A path with what is assigned to it; `None` if it is removed.
pub(super) type Change = (Path, Option<Node>);

pub(super) fn compile(changes: Vec<Change>) -> Result<Update> {
    let (mut actions, mut constants) = (Vec::new(), Vec::new());
    for (target, node) in changes {
        let action = match &node {
            Some(node) => assignment(&target, node, &mut constants)?,
            None => Action::Remove,
        };
        actions.push((target, action));
    }
    Update::new(actions, constants)
}

fn assignment(target: &Path, node: &Node, constants: &mut Vec<Value>) -> Result<Action> {
    let (name, operands) = match &node.kind {
        Kind::Call(name, operands) if name == "set_add" || name == "set_delete" => (name, operands),
        _ => return formula(node, constants).map(Action::Set),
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
    let action = if name == "set_add" { Action::Add } else { Action::Delete };
    Ok(action(constants.len() - 1))
}

fn formula(node: &Node, constants: &mut Vec<Value>) -> Result<Vec<Piece>> {
    let (name, operands) = match &node.kind {
        Kind::Path(path) => return Ok(vec![Piece::Path(path.clone())]),
        Kind::Operation(operator @ ("+" | "-"), operands) => (*operator, operands),
        Kind::Operation(operator, _) => return Err(messages::unsupported_operator("Update", operator)),
        Kind::Call(name, operands) => (name.as_str(), operands),
        _ => {
            constants.push(literals::value(node)?);
            return Ok(vec![Piece::Constant(constants.len() - 1)]);
        }
    };
    let (operator, wanted) = match name {
        "+" => (Piece::Plus, Some("N")),
        "-" => (Piece::Minus, Some("N")),
        "list_append" => (Piece::ListAppend, Some("L")),
        "if_not_exists" => (Piece::IfNotExists, None),
        _ => return Err(messages::unknown_function(name, node.at)),
    };
    if operands.len() != 2 {
        return Err(expression_messages::operand_count(name, operands.len()));
    }
    if operator == Piece::IfNotExists && !matches!(operands[0].kind, Kind::Path(_)) {
        return Err(expression_messages::path_required(name));
    }
    let mut pieces = Vec::new();
    for operand in operands {
        pieces.extend(formula(operand, constants)?);
        if let Some(Piece::Constant(position)) = pieces.last()
            && wanted.is_some_and(|wanted| wanted != constants[*position].type_name())
        {
            return Err(expression_messages::operand_type(
                name,
                constants[*position].type_name(),
            ));
        }
    }
    pieces.push(operator);
    Ok(pieces)
}
