//! Finds the constraints (lengths, ranges, patterns, required members) of AWS's API model that a request violates. Its
//! JSON types have been checked before. A *member* is a field of an object, and its *shape* is its type with its
//! constraints.

use crate::limits::{ATTRIBUTE_NAME_BYTES_MAX, TABLE_NAME_BYTES_MAX};
use crate::protocol::json::Json;
use crate::protocol::messages::excerpt;
use crate::protocol::table_names::{is_table_name, is_table_name_byte};
use crate::validation::messages::Rule;
use crate::validation::shapes::{Bounds, Member, Shape};
use crate::validation::{arn, echo};

/// AWS reports no more violations than this.
const VIOLATIONS_MAX: usize = 10;
const NAME_LENGTHS: Bounds = Bounds(3, TABLE_NAME_BYTES_MAX as i64);

pub(super) struct Violation {
    pub rule: Rule,
    /// The innermost member on the path to the value.
    pub member: &'static str,
    /// The path as the request spells it: `KeySchema.1.member.KeyType`.
    pub path: String,
    /// The path as AWS's Java classes spell it, with lower-case initials: `keySchema.1.member.keyType`.
    pub java_path: String,
    /// The offending value, as the error quotes it.
    pub value: String,
}

/// The request's violations, in the order of the model's members.
pub(super) fn violations(members: &[Member], request: &Json<'_>) -> Vec<Violation> {
    let mut found = Found(Vec::new());
    found.in_structure(members, request, &Path::Root);
    found.0
}

/// The path to a value in the request. It is a linked list on the stack, and becomes text only for an error.
enum Path<'a> {
    Root,
    Member(&'a Path<'a>, &'static str),
    Element(&'a Path<'a>, usize),
    Entry(&'a Path<'a>, &'a str),
}

impl Path<'_> {
    fn text(&self, spell: fn(&str) -> String) -> String {
        match self {
            Self::Root => String::new(),
            Self::Member(Self::Root, name) => spell(name),
            Self::Member(parent, name) => format!("{}.{}", parent.text(spell), spell(name)),
            Self::Element(parent, index) => format!("{}.{}.member", parent.text(spell), index + 1),
            Self::Entry(parent, key) => format!("{}.{}.member", parent.text(spell), excerpt(key)),
        }
    }

    fn member(&self) -> &'static str {
        match self {
            Self::Root => "",
            Self::Member(_, name) => name,
            Self::Element(parent, _) | Self::Entry(parent, _) => parent.member(),
        }
    }
}

struct Found(Vec<Violation>);

impl Found {
    fn in_structure(&mut self, members: &[Member], object: &Json<'_>, parent: &Path<'_>) {
        for member in members {
            let path = Path::Member(parent, member.name);
            match object.get(member.name) {
                Some(json) => self.in_value(&member.shape, json, &path),
                None if member.is_required => self.add(Some(Rule::NotNull), &member.shape, &Json::Null, &path),
                None => {}
            }
        }
    }

    fn in_value(&mut self, shape: &Shape, json: &Json<'_>, path: &Path<'_>) {
        let mut add = |rule| self.add(rule, shape, json, path);
        match (shape, json) {
            (Shape::AttributeValue | Shape::Map(Shape::AttributeValue), Json::Object(_)) => {}
            (Shape::AttributeValue, Json::Null) => {}
            (_, Json::Null) => add(Some(Rule::NotNull)),
            (Shape::Integer(bounds) | Shape::Long(bounds), _) => add(json.as_integer().and_then(|n| range(n, *bounds))),
            (_, Json::Text(text)) => of_text(shape, text).into_iter().for_each(add),
            (Shape::Structure(_, members), _) => self.in_structure(members, json, path),
            (Shape::List(of, bounds), Json::List(elements)) => {
                add(length(elements.len(), *bounds));
                self.in_elements(of, elements, path);
            }
            (Shape::Map(of), Json::Object(entries)) => {
                add(entries.iter().find_map(|(key, _)| attribute_name(key, None)));
                for (key, json) in entries {
                    let path = Path::Entry(path, key);
                    match (of, json) {
                        (Shape::AttributeName, Json::Text(name)) => {
                            self.add(attribute_name(name, Some(key)), of, json, &path);
                        }
                        _ => self.in_value(of, json, &path),
                    }
                }
            }
            (Shape::Tables(of, bounds), _) => self.in_tables(shape, of, *bounds, json, path),
            _ => {}
        }
    }

    fn in_elements(&mut self, of: &Shape, elements: &[Json<'_>], path: &Path<'_>) {
        for (index, element) in elements.iter().enumerate() {
            self.in_value(of, element, &Path::Element(path, index));
        }
    }

    /// Checks a map by table names. An invalid name, or a list of an invalid length, is reported as a violation of the
    /// whole map.
    fn in_tables(&mut self, shape: &Shape, of: &Shape, bounds: Bounds, json: &Json<'_>, path: &Path<'_>) {
        let entries = json.as_object().unwrap_or_default();
        self.add(length(entries.len(), bounds), shape, json, path);
        let is_named = entries
            .iter()
            .all(|(key, _)| arn::table_name(key).is_ok_and(is_table_name));
        self.add((!is_named).then_some(Rule::TableKeys), shape, json, path);
        if let Shape::List(_, bounds) = of {
            let mut lists = entries.iter().filter_map(|(_, json)| json.as_list());
            let is_bad = lists.any(|list| length(list.len(), *bounds).is_some());
            self.add(
                is_bad.then_some(Rule::ListLengths(bounds.0, bounds.1)),
                shape,
                json,
                path,
            );
        }
        for (key, json) in entries {
            match (of, json) {
                (Shape::List(of, _), Json::List(elements)) => self.in_elements(of, elements, &Path::Entry(path, key)),
                _ => self.in_value(of, json, &Path::Entry(path, key)),
            }
        }
    }

    fn add(&mut self, rule: Option<Rule>, shape: &Shape, json: &Json<'_>, path: &Path<'_>) {
        let Some(rule) = rule else {
            return;
        };
        if self.0.len() >= VIOLATIONS_MAX {
            return;
        }
        let style = if rule == Rule::TableKeys {
            echo::Style::Json
        } else {
            echo::Style::Java
        };
        self.0.push(Violation {
            rule,
            member: path.member(),
            path: path.text(str::to_owned),
            java_path: path.text(echo::java_name),
            value: echo::of(shape, json, style),
        });
    }
}

/// The rules that a text violates: first by its length, then by its characters.
fn of_text(shape: &Shape, text: &str) -> [Option<Rule>; 2] {
    let characters = |bounds| length(text.chars().count(), bounds);
    match shape {
        Shape::Text(Bounds(i64::MIN, i64::MAX)) => [None, None],
        Shape::Text(bounds) => [characters(*bounds), None],
        Shape::Choice(all) => [None, (!all.contains(&text)).then_some(Rule::OneOf(all))],
        Shape::AttributeName => [attribute_name(text, None), None],
        Shape::NameOrArn if text.is_empty() => [Some(Rule::LengthMin(1)), None],
        Shape::NameOrArn if text.starts_with("arn:") => [None, arn::table_of(text).err()],
        Shape::Name | Shape::NameOrArn => {
            let is_name = !text.is_empty() && text.bytes().all(is_table_name_byte);
            [characters(NAME_LENGTHS), (!is_name).then_some(Rule::NamePattern)]
        }
        Shape::Hexadecimal(bounds) => {
            let is_digits = text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
            let is_token = is_digits && !text.is_empty() && text.len().is_multiple_of(16);
            [characters(*bounds), (!is_token).then_some(Rule::HexadecimalPattern)]
        }
        _ => [None, None],
    }
}

fn attribute_name(name: &str, placeholder: Option<&str>) -> Option<Rule> {
    (name.len() > ATTRIBUTE_NAME_BYTES_MAX).then(|| Rule::AttributeName(placeholder.map(|key| excerpt(key).into())))
}

fn length(length: usize, Bounds(min, max): Bounds) -> Option<Rule> {
    let too_short = ((length as i64) < min).then_some(Rule::LengthMin(min));
    too_short.or((length as i64 > max).then_some(Rule::LengthMax(max)))
}

fn range(number: i64, Bounds(min, max): Bounds) -> Option<Rule> {
    (number < min)
        .then_some(Rule::ValueMin(min))
        .or((number > max).then_some(Rule::ValueMax(max)))
}
