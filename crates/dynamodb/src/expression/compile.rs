//! Compiles the text of one expression to the form that the leader evaluates. Errors are reported in AWS's order: size,
//! syntax, reserved words, the first error of a walk that visits operands before their operator, overlapping paths, and
//! last the number of operators.

use std::collections::BTreeMap;

use crate::expression::condition::{self, Condition, Operand, Term, Test};
use crate::expression::key_condition::KeyCondition;
use crate::expression::messages;
use crate::expression::operands::check_types;
use crate::expression::parameters::{CONDITION, FILTER, KEY_CONDITION};
use crate::expression::parser::{Node, Parsed, Parser};
use crate::expression::path::{Path, Step, check_disjoint};
use crate::expression::placeholders::Placeholders;
use crate::expression::projection::Projection;
use crate::expression::reserved::is_reserved;
use crate::expression::tokens::{Kind, Token};
use crate::expression::update::{FormulaTerm, Update, UpdateAction};
use crate::limits::{EXPRESSION_BYTES_MAX, NESTING_MAX, OPERATORS_MAX};
use crate::protocol::error::Result;
use crate::value::Value;

pub(super) struct Compiler<'a, 'request> {
    member: &'static str,
    placeholders: &'a mut Placeholders<'request>,
    constants: Vec<Value>,
    /// The position in `constants` of each value placeholder that has been used.
    positions: BTreeMap<&'a str, usize>,
}

impl<'a, 'request> Compiler<'a, 'request> {
    pub(super) fn new(member: &'static str, placeholders: &'a mut Placeholders<'request>) -> Self {
        Self {
            member,
            placeholders,
            constants: Vec::new(),
            positions: BTreeMap::new(),
        }
    }

    pub(super) fn projection(mut self, text: &'a str) -> Result<Projection> {
        let mut paths = Vec::new();
        for node in self.parse(text, Parser::projection)? {
            if let Node::Path(elements) = node {
                paths.push(self.path(&elements)?);
            }
        }
        check_disjoint(paths.iter())?;
        Ok(Projection::new(paths))
    }

    pub(super) fn condition(mut self, text: &'a str) -> Result<Condition> {
        let nodes = self.parse(text, Parser::condition)?;
        let operators = (nodes
            .iter()
            .filter(|node| !matches!(node, Node::Path(_) | Node::Value(_))))
        .count();
        let mut stack = Vec::new();
        let mut terms = Vec::new();
        for node in nodes {
            match node {
                Node::Path(elements) => stack.push(Operand::Path(self.path(&elements)?)),
                Node::Value(placeholder) => stack.push(Operand::Constant(self.constant(placeholder)?)),
                Node::Test(test, count) => terms.push(self.test(test, last(&mut stack, count))?),
                Node::Call {
                    name,
                    operands,
                    is_condition,
                } => match condition_function(name, operands, is_condition)? {
                    Some(test) => terms.push(self.test(test, last(&mut stack, operands))?),
                    None => {
                        let size = self.size(last(&mut stack, 1).remove(0))?;
                        stack.push(size);
                    }
                },
                Node::Logic(term) => terms.push(term),
                Node::Action(_) | Node::EndOfSection(_) => {}
            }
        }
        if operators > OPERATORS_MAX {
            return Err(messages::too_many_operators(operators));
        }
        Condition::new(terms, self.constants)
    }

    pub(super) fn key_condition(self, text: &'a str) -> Result<KeyCondition> {
        KeyCondition::of(&self.condition(text)?)
    }

    pub(super) fn update(mut self, text: &'a str) -> Result<Update> {
        let nodes = self.parse(text, Parser::update)?;
        let mut stack = Vec::new();
        let mut actions = Vec::new();
        let mut sections = Vec::new();
        for node in nodes {
            match node {
                Node::Path(elements) => stack.push(vec![FormulaTerm::Path(self.path(&elements)?)]),
                Node::Value(placeholder) => stack.push(vec![FormulaTerm::Constant(self.constant(placeholder)?)]),
                Node::Call { name, operands, .. } => {
                    let formula = self.formula(name, last(&mut stack, operands))?;
                    stack.push(formula);
                }
                Node::Action(section) => actions.push(self.action(section, std::mem::take(&mut stack))),
                Node::EndOfSection(section) if sections.contains(&section) => {
                    return Err(messages::repeated_section(section));
                }
                Node::EndOfSection(section) => sections.push(section),
                Node::Test(..) | Node::Logic(_) => {}
            }
        }
        if actions.iter().any(|(_, action)| action.is_err()) {
            // AWS reports overlapping paths before a wrong operand of ADD or DELETE.
            check_disjoint(actions.iter().map(|(target, _)| target))?;
        }
        let actions = actions.into_iter().map(|(target, action)| Ok((target, action?)));
        Update::new(actions.collect::<Result<_>>()?, self.constants)
    }

    fn parse(&self, text: &'a str, grammar: fn(&mut Parser<'a>) -> Parsed<()>) -> Result<Vec<Node<'a>>> {
        if text.is_empty() {
            return Err(messages::empty_expression());
        }
        if text.len() > EXPRESSION_BYTES_MAX {
            let size = if matches!(self.member, CONDITION | FILTER) {
                Some(text.len())
            } else {
                None
            };
            return Err(messages::expression_too_long(size));
        }
        let nodes = Parser::parse(text, grammar)?;
        for node in &nodes {
            let Node::Path(elements) = node else { continue };
            for element in elements {
                match element.kind {
                    Kind::Name if is_reserved(element.text) => return Err(messages::reserved_word(element.text)),
                    Kind::Digits => drop(index(element)?),
                    _ => {}
                }
            }
        }
        Ok(nodes)
    }

    fn path(&mut self, elements: &[Token<'_>]) -> Result<Path> {
        let mut name = |element: &Token<'_>| match element.kind {
            Kind::NamePlaceholder => self.placeholders.name(element.text).map(String::from),
            _ => Ok(element.text.into()),
        };
        let mut path = Path::attribute(name(&elements[0])?);
        for element in &elements[1..] {
            path.steps.push(match element.kind {
                Kind::Digits => Step::Index(index(element)?),
                _ => Step::Key(name(element)?),
            });
        }
        if path.levels() > NESTING_MAX {
            return Err(messages::path_too_deep(path.levels()));
        }
        Ok(path)
    }

    fn constant(&mut self, placeholder: &'a str) -> Result<usize> {
        let position = *self.positions.entry(placeholder).or_insert(self.constants.len());
        if position == self.constants.len() {
            self.constants.push(self.placeholders.value(placeholder)?.clone());
        }
        Ok(position)
    }

    fn size(&mut self, operand: Operand) -> Result<Operand> {
        if let Operand::Path(path) = operand {
            return Ok(Operand::Size(path));
        }
        let value = operand.constant(&self.constants);
        let wrong_type = || messages::operand_type("size", value.map_or("N", Value::type_name));
        let size = value.and_then(condition::size).ok_or_else(wrong_type)?;
        if self.member == KEY_CONDITION {
            return Err(messages::nested_key_operation());
        }
        self.constants.push(size);
        Ok(Operand::Constant(self.constants.len() - 1))
    }

    fn test(&self, test: Test, operands: Vec<Operand>) -> Result<Term> {
        Term::checked(test, operands, &self.constants, self.placeholders.wording)
    }

    fn formula(&self, name: &str, operands: Vec<Vec<FormulaTerm>>) -> Result<Vec<FormulaTerm>> {
        let (operator, wanted) = match name {
            "+" => (FormulaTerm::Plus, Some("N")),
            "-" => (FormulaTerm::Minus, Some("N")),
            "if_not_exists" => (FormulaTerm::IfNotExists, None),
            "list_append" => (FormulaTerm::ListAppend, Some("L")),
            _ if name == "size" || Test::FUNCTIONS.iter().any(|(test, _)| test.name() == name) => {
                return Err(messages::foreign_function("an update", name));
            }
            _ => return Err(messages::unknown_function(name)),
        };
        if operands.len() != 2 {
            return Err(messages::operand_count(name, operands.len()));
        }
        if operator == FormulaTerm::IfNotExists && !matches!(operands[0][..], [FormulaTerm::Path(_)]) {
            return Err(messages::path_required(name));
        }
        for operand in &operands {
            // AWS refuses `list_append` within `list_append`, and its result is no number.
            if wanted.is_some() && operand.last() == Some(&FormulaTerm::ListAppend) {
                return Err(messages::misplaced_function("list_append"));
            }
            if let (&[FormulaTerm::Constant(position)], Some(wanted)) = (operand.as_slice(), wanted) {
                check_types(name, &[Operand::Constant(position)], &self.constants, &[wanted])?;
            }
        }
        Ok(operands.into_iter().flatten().chain([operator]).collect())
    }

    /// Compiles one action of an update. Its operands are the target and, unless it is `REMOVE`, a value.
    fn action(&self, section: &str, operands: Vec<Vec<FormulaTerm>>) -> (Path, Result<UpdateAction>) {
        let mut terms = operands.into_iter().flatten();
        let Some(FormulaTerm::Path(target)) = terms.next() else {
            unreachable!("the grammar begins an action with a path");
        };
        let formula: Vec<_> = terms.collect();
        let action = match (section, formula.as_slice()) {
            ("ADD" | "DELETE", &[FormulaTerm::Constant(position)]) => match (section, &self.constants[position]) {
                ("ADD", Value::N(_) | Value::Ss(_) | Value::Ns(_) | Value::Bs(_)) => UpdateAction::Add(position),
                (_, Value::Ss(_) | Value::Ns(_) | Value::Bs(_)) => UpdateAction::Delete(position),
                (_, value) => return (target, Err(messages::action_type(section, value))),
            },
            (_, []) => UpdateAction::Remove,
            _ => UpdateAction::Set(formula),
        };
        (target, Ok(action))
    }
}

/// Pops the operands of a node, which the parser has put before it.
fn last<T>(stack: &mut Vec<T>, count: usize) -> Vec<T> {
    stack.split_off(stack.len() - count)
}

fn index(digits: &Token<'_>) -> Result<u32> {
    let index = digits.text.parse().ok().filter(|index| *index < u32::MAX);
    index.ok_or_else(|| messages::index_out_of_range(digits.text))
}

/// The test that a function in a condition stands for; `None` for `size`.
fn condition_function(name: &str, operands: usize, is_condition: bool) -> Result<Option<Test>> {
    let (test, wanted) = match Test::FUNCTIONS.into_iter().find(|(test, _)| test.name() == name) {
        Some((test, wanted)) => (Some(test), wanted),
        None if name == "size" => (None, 1),
        None if matches!(name, "if_not_exists" | "list_append") => {
            return Err(messages::foreign_function("a condition", name));
        }
        None => return Err(messages::unknown_function(name)),
    };
    if is_condition != test.is_some() {
        return Err(messages::misplaced_function(name));
    }
    if operands != wanted {
        return Err(messages::operand_count(name, operands));
    }
    Ok(test)
}
