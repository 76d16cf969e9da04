//! Parses the text of a statement and its parameters into a [`Statement`]. Syntax errors are reported first.
//! ```text
//! SELECT * | path, … FROM table[.index] [WHERE condition] [ORDER BY key [ASC | DESC], …]
//! INSERT INTO table VALUE item
//! UPDATE table {SET path = value, … | REMOVE path, …}… WHERE condition [RETURNING ALL | MODIFIED OLD | NEW *]
//! FROM table WHERE condition {SET … | REMOVE …}… [RETURNING …]
//! DELETE FROM table WHERE condition [RETURNING ALL OLD *]
//! ```

use std::collections::BTreeSet;

use crate::expression::{Path, Step};
use crate::partiql::parser::{Kind, Node, Parser};
use crate::partiql::position::Position;
use crate::partiql::statement::{Order, Returning, Select, Statement, Verb};
use crate::partiql::tokens::Token;
use crate::partiql::update::{self, UpdateClause};
use crate::partiql::{condition, literals, messages};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::table_names::is_table_name;
use crate::value::{StoredItem, Value};

const NO_PATH: &str = "Expected identifier for simple path";
const NO_VERB: &str = "Expected data manipulation";

/// What a statement says, before anything but its syntax is checked.
struct Clauses {
    verb: VerbClause,
    source: SourceClause,
    condition: Option<Node>,
    returning: Option<Returning>,
}

enum VerbClause {
    /// The columns, of which there are none for `*`, and the terms of ORDER BY.
    Select(Vec<Node>, Vec<OrderClause>),
    Insert(Node),
    Update(Vec<UpdateClause>),
    Delete,
    Exists,
}

struct OrderClause {
    node: Node,
    is_descending: bool,
}

struct SourceClause {
    at: Position,
    names: Vec<String>,
    has_alias: bool,
}

/// Reads an `ExecuteStatement`, or one statement of a batch or a transaction.
pub(super) fn read(request: &Json<'_>) -> Result<Statement> {
    let parameters = request
        .list("Parameters")
        .unwrap_or_default()
        .iter()
        .map(Value::from_json);
    let mut parser = Parser::new(
        request.text("Statement").unwrap_or_default(),
        parameters.collect::<Result<_>>()?,
    )?;
    let clauses = clauses(&mut parser)?;
    parser.finish()?;
    let (table, index) = names(clauses.source, &clauses.verb)?;
    Ok(Statement {
        table,
        index,
        verb: match clauses.verb {
            VerbClause::Select(columns, order) => Verb::Select(select(columns, order, clauses.condition.is_some())?),
            VerbClause::Insert(_) if clauses.returning.is_some() => return Err(messages::returning_of_insert()),
            VerbClause::Insert(item) => Verb::Insert(StoredItem::new(&literals::item(&item)?)),
            VerbClause::Update(changes) => Verb::Update(update::compile(changes)?),
            VerbClause::Delete => Verb::Delete,
            VerbClause::Exists => Verb::Exists,
        },
        condition: clauses.condition.as_ref().map(condition::compile).transpose()?,
        returning: clauses.returning,
        returns_old_on_failure: request.text("ReturnValuesOnConditionCheckFailure") == Some("ALL_OLD"),
        is_consistent: request.bool("ConsistentRead") == Some(true),
    })
}

fn clauses(parser: &mut Parser<'_>) -> Result<Clauses> {
    let (verb, source, condition) = match parser.next() {
        Token::Keyword("select") => return select_clauses(parser),
        Token::Keyword("exists") => {
            parser.expect("(", "Expected LEFT_PAREN")?;
            parser.expect("select", NO_VERB)?;
            let clauses = select_clauses(parser)?;
            let verb = VerbClause::Exists;
            parser.expect(")", "Expected RIGHT_PAREN")?;
            return Ok(Clauses { verb, ..clauses });
        }
        Token::Keyword("insert") => {
            parser.expect("into", "Expected INTO")?;
            let source = source(parser)?;
            if source.has_alias {
                return Err(messages::malformed("Unexpected token after expression"));
            }
            parser.expect("value", "Expected VALUE")?;
            (VerbClause::Insert(parser.node()?), source, None)
        }
        Token::Keyword("update") => {
            let source = source(parser)?;
            (changes(parser)?, source, where_clause(parser)?)
        }
        Token::Keyword("from") => {
            let source = source(parser)?;
            let condition = where_clause(parser)?;
            (changes(parser)?, source, condition)
        }
        Token::Keyword("delete") => {
            parser.expect("from", "Expected FROM")?;
            (VerbClause::Delete, source(parser)?, where_clause(parser)?)
        }
        _ => return Err(messages::malformed(NO_VERB)),
    };
    let returning = parser.take("returning").then(|| returning(parser)).transpose()?;
    Ok(Clauses {
        verb,
        source,
        condition,
        returning,
    })
}

fn select_clauses(parser: &mut Parser<'_>) -> Result<Clauses> {
    let mut columns = Vec::new();
    let mut order = Vec::new();
    let mut has_alias = false;
    let mut has_more = !parser.take("*");
    while has_more {
        columns.push(parser.node()?);
        has_alias |= alias(parser)?;
        has_more = parser.take(",");
    }
    parser.expect("from", "Expected FROM after SELECT list")?;
    let mut source = source(parser)?;
    let condition = where_clause(parser)?;
    source.has_alias |= has_alias;
    if parser.take("order") {
        parser.expect("by", "Expected BY")?;
        while order.is_empty() || parser.take(",") {
            let node = parser.node()?;
            let is_descending = !parser.take("asc") && parser.take("desc");
            order.push(OrderClause { node, is_descending });
        }
    }
    let at = parser.position();
    if let Token::Keyword(clause @ ("limit" | "group" | "having")) = parser.peek() {
        return Err(messages::unsupported_clause(&clause.to_ascii_uppercase(), at));
    }
    let verb = VerbClause::Select(columns, order);
    let returning = None;
    Ok(Clauses {
        verb,
        source,
        condition,
        returning,
    })
}

fn source(parser: &mut Parser<'_>) -> Result<SourceClause> {
    let at = parser.position();
    let mut names = vec![parser.name(NO_PATH)?];
    while parser.take(".") {
        names.push(parser.name("Invalid path dot component")?);
    }
    // A table name with a dash must be quoted.
    if parser.take("-") {
        return Err(messages::unexpected_source());
    }
    let has_alias = alias(parser)?;
    Ok(SourceClause { at, names, has_alias })
}

fn alias(parser: &mut Parser<'_>) -> Result<bool> {
    let has_alias = parser.take("as") || matches!(parser.peek(), Token::Word(_) | Token::Name(_));
    if has_alias {
        parser.name("Expected identifier for AS-alias")?;
    }
    Ok(has_alias)
}

fn where_clause(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    parser.begin_clause();
    let condition = parser.take("where").then(|| parser.node()).transpose();
    parser.begin_clause();
    condition
}

fn changes(parser: &mut Parser<'_>) -> Result<VerbClause> {
    let mut changes = Vec::new();
    let mut is_set = false;
    loop {
        match parser.peek() {
            Token::Keyword(keyword @ ("set" | "remove")) => is_set = *keyword == "set",
            _ if changes.is_empty() => return Err(messages::malformed(NO_VERB)),
            Token::Symbol(",") => {}
            _ => return Ok(VerbClause::Update(changes)),
        }
        parser.next();
        let name = parser.name(NO_PATH)?;
        let target = parser.path(name)?;
        if is_set {
            parser.expect("=", "Expected '='")?;
        }
        let value = is_set.then(|| parser.node()).transpose()?;
        changes.push(UpdateClause { target, value });
    }
}

fn returning(parser: &mut Parser<'_>) -> Result<Returning> {
    const COMPLAINT: &str = "Expected ( MODIFIED | ALL ) ( NEW | OLD ) in each returning element.";
    let mut is_first = |first: &str, second: &str| match parser.take(first) {
        true => Ok(true),
        false => parser.expect(second, COMPLAINT).map(|()| false),
    };
    let is_all = is_first("all", "modified")?;
    let is_new = is_first("new", "old")?;
    parser.expect("*", "Expected '*' in RETURNING clause")?;
    Ok(Returning { is_all, is_new })
}

/// The names of the table and, if there is one, of the index.
fn names(source: SourceClause, verb: &VerbClause) -> Result<(String, Option<String>)> {
    match &source.names[..] {
        _ if source.has_alias => Err(messages::alias()),
        names if names.iter().any(String::is_empty) => Err(messages::empty_path_component()),
        [_, _, ..] if matches!(verb, VerbClause::Insert(_)) => Err(messages::insert_into_index(source.at)),
        [table, index @ ..] if index.len() <= 1 && is_table_name(table) => Ok((table.clone(), index.first().cloned())),
        [_] | [_, _] => Err(messages::table_name()),
        _ => Err(messages::source_too_long()),
    }
}

fn select(columns: Vec<Node>, order: Vec<OrderClause>, has_condition: bool) -> Result<Select> {
    let mut paths = Vec::new();
    let mut names = BTreeSet::new();
    for column in columns {
        let Kind::Path(path) = column.kind else {
            return Err(messages::unexpected_path_component(column.at));
        };
        if let Some(name) = names.replace(column_name(&path)) {
            return Err(messages::duplicate_column(&name));
        }
        paths.push(path);
    }
    if !order.is_empty() && !has_condition {
        return Err(messages::order_without_where());
    }
    let order = order
        .into_iter()
        .map(|OrderClause { node, is_descending }| match node.kind {
            Kind::Path(Path { attribute, steps }) if steps.is_empty() => Ok(Order {
                attribute,
                is_descending,
            }),
            _ => Err(messages::order_by_path(node.at)),
        });
    let columns = (!paths.is_empty()).then_some(paths);
    let order = order.collect::<Result<_>>()?;
    Ok(Select { columns, order })
}

/// The name under which a result has the value at a path: the path's last name, with the list indexes that follow it.
pub(super) fn column_name(path: &Path) -> String {
    let mut name = path.attribute.clone();
    for step in &path.steps {
        match step {
            Step::Key(key) => name.clone_from(key),
            Step::Index(index) => name.push_str(&format!("[{index}]")),
        }
    }
    name
}
