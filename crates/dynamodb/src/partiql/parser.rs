//! Parses PartiQL's expressions: conditions, paths, literals and calls. It accepts any of them anywhere. As in
//! DynamoDB, the code that uses a node reports whether it is out of place.

use crate::expression::{Path, Step, messages as expression_messages};
use crate::limits::{OPERATORS_MAX, STATEMENT_NESTING_MAX};
use crate::partiql::messages;
use crate::partiql::position::Position;
use crate::partiql::tokens::{Token, tokenize};
use crate::protocol::error::{Error, Result};
use crate::value::Value;

/// The parser also recurses once for the whole expression and for each operator that awaits its operand. This leaves
/// room for one operator of each `Level`, and a sign, within the deepest brackets.
const RECURSION_MAX: usize = STATEMENT_NESTING_MAX + 8;

pub(super) struct Node {
    /// The position of the node's first token, or of its operator.
    pub at: Position,
    pub kind: Kind,
}

pub(super) enum Kind {
    Path(Path),
    /// A parameter, a string, a boolean or null.
    Value(Value),
    Number {
        digits: String,
        is_negative: bool,
    },
    /// The literal `MISSING`, which stands for an absent attribute.
    Missing,
    List(Vec<Node>),
    /// A set literal: `<<a, b>>`.
    Bag(Vec<Node>),
    /// Names and values, alternating.
    Tuple(Vec<Node>),
    /// A function's name in lower case, and its arguments.
    Call(String, Vec<Node>),
    /// A keyword or a symbol, and its operands.
    Operation(&'static str, Vec<Node>),
    /// `operand IS type`, with the name of the type in lower case.
    Is(Box<Node>, String),
}

/// How tightly operators bind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Any,
    Or,
    And,
    Not,
    Comparison,
    Sum,
    Product,
}

pub(super) struct Parser<'a> {
    /// The remaining tokens in reverse order, so that the next one is last.
    tokens: Vec<(Token<'a>, Position)>,
    /// The request's parameters that no `?` has taken yet.
    parameters: std::vec::IntoIter<Value>,
    /// True if a `?` found no parameter left. `finish` reports that, so syntax errors come first.
    lacks_parameter: bool,
    /// The depth of the parser's recursion. Its limit and that of `operators` together bound the depth of the tree,
    /// which is walked by recursion.
    nesting: usize,
    /// How many brackets enclose the next expression that `node` parses.
    brackets: usize,
    operators: usize,
}

impl<'a> Parser<'a> {
    pub(super) fn new(statement: &'a str, parameters: Vec<Value>) -> Result<Self> {
        let mut tokens = tokenize(statement)?;
        tokens.reverse();
        let parameters = parameters.into_iter();
        Ok(Self {
            tokens,
            parameters,
            lacks_parameter: false,
            nesting: 0,
            brackets: 0,
            operators: 0,
        })
    }

    pub(super) fn finish(mut self) -> Result<()> {
        self.take(";");
        if *self.peek() != Token::End {
            return Err(messages::malformed("Unexpected token after expression"));
        }
        if self.lacks_parameter || self.parameters.len() > 0 {
            return Err(messages::parameter_count());
        }
        Ok(())
    }

    pub(super) fn peek(&self) -> &Token<'a> {
        &self.ahead(0).0
    }

    pub(super) fn position(&self) -> Position {
        self.ahead(0).1
    }

    /// The token so many places ahead. `End` is never removed, so there always is one.
    fn ahead(&self, count: usize) -> &(Token<'a>, Position) {
        &self.tokens[self.tokens.len().saturating_sub(1 + count)]
    }

    pub(super) fn next(&mut self) -> Token<'a> {
        self.tokens
            .pop_if(|(token, _)| *token != Token::End)
            .map_or(Token::End, |(token, _)| token)
    }

    /// Takes this symbol, keyword or word if it is next.
    pub(super) fn take(&mut self, text: &str) -> bool {
        let is_next = match self.peek() {
            Token::Symbol(own) | Token::Keyword(own) | Token::Word(own) => own.eq_ignore_ascii_case(text),
            _ => false,
        };
        if is_next {
            self.next();
        }
        is_next
    }

    pub(super) fn expect(&mut self, text: &str, complaint: &str) -> Result<()> {
        if self.take(text) {
            Ok(())
        } else {
            Err(messages::malformed(complaint))
        }
    }

    /// Resets the count of operators, which is limited for each clause separately.
    pub(super) fn begin_clause(&mut self) {
        self.operators = 0;
    }

    pub(super) fn node(&mut self) -> Result<Node> {
        if self.brackets > STATEMENT_NESTING_MAX {
            return Err(messages::nested_too_deeply());
        }
        self.brackets += 1;
        let node = self.node_above(Level::Any);
        self.brackets -= 1;
        node
    }

    /// Parses an expression, and stops at the first infix operator that binds no tighter than `level`.
    fn node_above(&mut self, level: Level) -> Result<Node> {
        self.nesting += 1;
        if self.nesting > RECURSION_MAX {
            return Err(messages::nested_too_deeply());
        }
        let mut node = self.operand()?;
        while let Some((operator, own)) = self.operator().filter(|(_, own)| *own > level) {
            node = self.operation(node, operator, own)?;
        }
        self.nesting -= 1;
        Ok(node)
    }

    fn operator(&self) -> Option<(&'static str, Level)> {
        let operator = match (self.peek(), &self.ahead(1).0) {
            (Token::Keyword("not"), Token::Keyword(negated @ ("in" | "between" | "like"))) => *negated,
            (Token::Keyword(operator) | Token::Symbol(operator), _) => *operator,
            _ => return None,
        };
        let level = match operator {
            "or" => Level::Or,
            "and" => Level::And,
            "=" | "<>" | "!=" | "<" | "<=" | ">" | ">=" | "in" | "between" | "like" | "is" => Level::Comparison,
            "+" | "-" | "||" => Level::Sum,
            "*" | "/" | "%" => Level::Product,
            _ => return None,
        };
        Some((operator, level))
    }

    fn operation(&mut self, left: Node, operator: &'static str, level: Level) -> Result<Node> {
        let at = self.position();
        let mut is_negated = self.take("not");
        self.next();
        if *self.peek() == Token::End {
            return Err(messages::malformed(
                "Missing right-hand side expression of infix operator",
            ));
        }
        let kind = match operator {
            "is" => {
                is_negated = self.take("not");
                let (Token::Keyword(name) | Token::Word(name)) = self.next() else {
                    return Err(messages::malformed("Expected type name"));
                };
                Kind::Is(Box::new(left), name.to_ascii_lowercase())
            }
            "between" => {
                let low = self.node_above(level)?;
                self.expect("and", "Expected AND after BETWEEN")?;
                Kind::Operation(operator, vec![left, low, self.node_above(level)?])
            }
            "in" if self.take("(") => {
                let kind = Kind::List(self.nodes(")")?);
                Kind::Operation(operator, vec![left, Node { at, kind }])
            }
            _ => Kind::Operation(operator, vec![left, self.node_above(level)?]),
        };
        let node = Node {
            at,
            kind: self.counted(kind)?,
        };
        if !is_negated {
            return Ok(node);
        }
        let kind = self.counted(Kind::Operation("not", vec![node]))?;
        Ok(Node { at, kind })
    }

    /// Counts an operation or call towards the clause's limit of operators, and passes it through.
    fn counted(&mut self, operation: Kind) -> Result<Kind> {
        self.operators += 1;
        if self.operators > OPERATORS_MAX {
            return Err(expression_messages::too_many_operators(self.operators));
        }
        Ok(operation)
    }

    fn operand(&mut self) -> Result<Node> {
        let at = self.position();
        let kind = match self.next() {
            Token::Symbol("(") => {
                let node = self.node()?;
                return self.expect(")", "Expected RIGHT_PAREN").map(|()| node);
            }
            Token::Symbol("[") => Kind::List(self.nodes("]")?),
            Token::Symbol("<<") => Kind::Bag(self.nodes(">>")?),
            Token::Symbol("{") => Kind::Tuple(self.nodes("}")?),
            Token::Symbol(prefix @ ("+" | "-")) | Token::Keyword(prefix @ "not") => self.prefixed(prefix)?,
            Token::Word(name) | Token::Keyword(name @ "exists") if self.take("(") => self.call(name)?,
            token => self.simple(token)?,
        };
        Ok(Node { at, kind })
    }

    fn prefixed(&mut self, prefix: &'static str) -> Result<Kind> {
        let mut node = self.node_above(if prefix == "not" { Level::Not } else { Level::Product })?;
        match &mut node.kind {
            Kind::Number { is_negative, .. } if prefix != "not" => *is_negative ^= prefix == "-",
            _ => return self.counted(Kind::Operation(prefix, vec![node])),
        }
        Ok(node.kind)
    }

    fn call(&mut self, name: &str) -> Result<Kind> {
        // `*` is accepted as an argument, so that `COUNT(*)` is refused as an unknown function and not as a syntax
        // error.
        let arguments = if self.take("*") {
            self.nodes(")").map(|_| Vec::new())
        } else {
            self.nodes(")")
        }?;
        self.counted(Kind::Call(name.to_ascii_lowercase(), arguments))
    }

    /// Parses a path, a scalar literal or a `?` that begins with this token.
    fn simple(&mut self, token: Token<'_>) -> Result<Kind> {
        Ok(match token {
            Token::Word(name) => Kind::Path(self.path(name.into())?),
            Token::Name(name) => Kind::Path(self.path(name)?),
            Token::Text(text) => Kind::Value(Value::S(text)),
            Token::Number(digits) => Kind::Number {
                digits: digits.into(),
                is_negative: false,
            },
            Token::Keyword("true") => Kind::Value(Value::Bool(true)),
            Token::Keyword("false") => Kind::Value(Value::Bool(false)),
            Token::Keyword("null") => Kind::Value(Value::Null),
            Token::Keyword("missing") => Kind::Missing,
            Token::Symbol("?") => {
                self.lacks_parameter |= self.parameters.len() == 0;
                Kind::Value(self.parameters.next().unwrap_or(Value::Null))
            }
            Token::Keyword(_) => return Err(messages::malformed("Unexpected keyword")),
            Token::Symbol(_) | Token::End => return Err(messages::malformed("Unexpected term")),
        })
    }

    /// Parses nodes separated by commas, up to the closing bracket. In a tuple each is a name, a colon and a value.
    fn nodes(&mut self, close: &str) -> Result<Vec<Node>> {
        let mut nodes = Vec::new();
        while !self.take(close) {
            if !nodes.is_empty() && !self.take(",") {
                return Err(unclosed(close));
            }
            nodes.push(self.node()?);
            if close == "}" {
                self.expect(":", "Expected COLON")?;
                nodes.push(self.node()?);
            }
        }
        Ok(nodes)
    }

    /// Parses a name, quoted or not.
    pub(super) fn name(&mut self, complaint: &str) -> Result<String> {
        match self.next() {
            Token::Word(name) => Ok(name.into()),
            Token::Name(name) => Ok(name),
            _ => Err(messages::malformed(complaint)),
        }
    }

    /// Parses the rest of a path that begins with this attribute.
    pub(super) fn path(&mut self, attribute: String) -> Result<Path> {
        let mut steps = Vec::new();
        loop {
            if self.take(".") {
                steps.push(Step::Key(self.name("Invalid path dot component")?));
            } else if self.take("[") {
                steps.push(self.step()?);
                self.expect("]", "Expected RIGHT_BRACKET")?;
            } else if attribute.is_empty() || steps.contains(&Step::Key(String::new())) {
                return Err(messages::empty_path_component());
            } else {
                return Ok(Path { attribute, steps });
            }
        }
    }

    fn step(&mut self) -> Result<Step> {
        let at = self.position();
        match self.next() {
            Token::Text(key) => Some(Step::Key(key)),
            Token::Number(digits) => digits.parse::<i32>().ok().map(|index| Step::Index(index as u32)),
            _ => None,
        }
        .ok_or_else(|| messages::unexpected_path_component(at))
    }
}

fn unclosed(close: &str) -> Error {
    messages::malformed(match close {
        ")" => "Expected RIGHT_PAREN",
        "]" => "Expected RIGHT_BRACKET",
        "}" => "Expected RIGHT_CURLY",
        _ => "Expected RIGHT_DOUBLE_ANGLE_BRACKET",
    })
}
