//! Compiles a WHERE clause to a [`Condition`].

use crate::expression::{Condition, Operand, Term, Test, messages as expression_messages};
use crate::partiql::parser::{Kind, Node};
use crate::partiql::{literals, messages};
use crate::protocol::error::{Error, Result};
use crate::value::Value;
use crate::value::messages::Wording;

pub(super) fn compile(node: &Node) -> Result<Condition> {
    let mut builder = Builder::default();
    builder.condition(node)?;
    Condition::new(builder.terms, builder.constants)
}

#[derive(Default)]
struct Builder {
    terms: Vec<Term>,
    constants: Vec<Value>,
}

impl Builder {
    fn condition(&mut self, node: &Node) -> Result<()> {
        let term = match &node.kind {
            Kind::Operation(logic @ ("and" | "or" | "not"), operands) => {
                for operand in operands {
                    self.condition(operand)?;
                }
                match *logic {
                    "and" => Term::And,
                    "or" => Term::Or,
                    _ => Term::Not,
                }
            }
            _ => self.test(node)?,
        };
        self.terms.push(term);
        Ok(())
    }

    fn test(&mut self, node: &Node) -> Result<Term> {
        let (test, operands) = match &node.kind {
            Kind::Operation("in", operands) => (Test::In, self.candidates(&operands[0], &operands[1])?),
            Kind::Operation(operator, operands) => (comparison(operator)?, self.operands(operands)?),
            Kind::Is(operand, name) if name == "missing" => (Test::NotExists, vec![self.operand(operand)?]),
            Kind::Is(operand, name) => (
                Test::HasType,
                vec![self.operand(operand)?, self.constant(type_of(name)?)],
            ),
            Kind::Call(name, operands) if name != "size" => {
                let function = Test::FUNCTIONS.into_iter().find(|(test, _)| test.name() == name);
                let (test, count) = function.ok_or_else(|| messages::unknown_function(name, node.at))?;
                if operands.len() != count {
                    return Err(expression_messages::operand_count(name, operands.len()));
                }
                (test, self.operands(operands)?)
            }
            _ => return Err(messages::not_a_condition()),
        };
        Term::checked(test, operands, &self.constants, Wording::Older)
    }

    fn operands(&mut self, nodes: &[Node]) -> Result<Vec<Operand>> {
        nodes.iter().map(|node| self.operand(node)).collect()
    }

    /// The operands of IN.
    fn candidates(&mut self, wanted: &Node, list: &Node) -> Result<Vec<Operand>> {
        let mut operands = vec![self.operand(wanted)?];
        match &list.kind {
            Kind::List(nodes) | Kind::Bag(nodes) => operands.extend(self.operands(nodes)?),
            Kind::Value(Value::L(values)) => operands.extend(values.iter().map(|value| self.constant(value.clone()))),
            _ => {}
        }
        if operands.len() == 1 {
            Err(messages::in_without_list(list.at))
        } else {
            Ok(operands)
        }
    }

    fn operand(&mut self, node: &Node) -> Result<Operand> {
        match &node.kind {
            Kind::Path(path) => Ok(Operand::Path(path.clone())),
            Kind::Call(name, operands) if name == "size" => match &operands[..] {
                [
                    Node {
                        kind: Kind::Path(path), ..
                    },
                ] => Ok(Operand::Size(path.clone())),
                [_] => Err(expression_messages::path_required(name)),
                _ => Err(expression_messages::operand_count(name, operands.len())),
            },
            Kind::Call(name, _) if Test::FUNCTIONS.iter().any(|(test, _)| test.name() == name) => {
                Err(expression_messages::misplaced_function(name))
            }
            Kind::Call(name, _) => Err(messages::unknown_function(name, node.at)),
            Kind::Operation(operator, _) => Err(unsupported(operator)),
            _ => Ok(self.constant(literals::value(node)?)),
        }
    }

    fn constant(&mut self, value: Value) -> Operand {
        self.constants.push(value);
        Operand::Constant(self.constants.len() - 1)
    }
}

fn comparison(operator: &str) -> Result<Test> {
    Ok(match operator {
        "=" => Test::Eq,
        "<>" | "!=" => Test::Ne,
        "<" => Test::Lt,
        "<=" => Test::Le,
        ">" => Test::Gt,
        ">=" => Test::Ge,
        "between" => Test::Between,
        _ => return Err(unsupported(operator)),
    })
}

fn unsupported(operator: &str) -> Error {
    messages::unsupported_operator("Condition", operator)
}

/// DynamoDB's name for one of PartiQL's types.
fn type_of(name: &str) -> Result<Value> {
    let own = match name {
        "null" => "NULL",
        "bool" | "boolean" => "BOOL",
        "string" => "S",
        "numeric" | "decimal" => "N",
        "blob" => "B",
        "list" => "L",
        "tuple" | "struct" => "M",
        _ => return Err(messages::unknown_type(name)),
    };
    Ok(Value::S(own.into()))
}
