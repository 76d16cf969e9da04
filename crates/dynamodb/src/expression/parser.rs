//! The grammars of conditions, updates and projections. They check only syntax, since AWS reports that before anything
//! else, and produce nodes in postfix order.

use crate::expression::condition::{Term, Test};
use crate::expression::messages;
use crate::expression::tokens::{Kind, Token, tokens};
use crate::limits::PARENTHESES_MAX;
use crate::protocol::error::{Error, Result};

#[derive(Debug)]
pub(super) enum Node<'a> {
    /// A document path, as the tokens of its names, placeholders and indexes.
    Path(Vec<Token<'a>>),
    /// A value placeholder, such as `:v`.
    Value(&'a str),
    /// A function, or `+` or `-`.
    Call {
        name: &'a str,
        operands: usize,
        /// True if the call stands where a condition is expected, and not a value.
        is_condition: bool,
    },
    /// A test, with the number of its operands.
    Test(Test, usize),
    /// `AND`, `OR` or `NOT`.
    Logic(Term),
    /// An action of an update, with its keyword. Its operands are a path and, unless it is `REMOVE`, a value.
    Action(&'static str),
    /// The end of an update's `SET`, `REMOVE`, `ADD` or `DELETE` clause, with that keyword.
    EndOfSection(&'static str),
}

/// What a pair of parentheses turns out to hold: `(a) = :v` begins like `(a = :v)`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Operand,
    /// A condition, or a sum.
    Complete,
}

/// Why parsing has failed. This is much smaller than an `Error`, which keeps the stack frames of the recursion small.
pub(super) enum Fault {
    /// The next token is not allowed here.
    Unexpected,
    /// Doubled parentheses, as in `((a = :v))`, which AWS refuses.
    Redundant,
    /// Parentheses are nested deeper than `PARENTHESES_MAX`.
    TooDeep,
}

pub(super) type Parsed<T> = std::result::Result<T, Fault>;

pub(super) struct Parser<'a> {
    text: &'a str,
    tokens: Vec<Token<'a>>,
    /// The position of the next token.
    at: usize,
    /// The number of open parentheses.
    depth: usize,
    /// The positions of the first token of the group that was closed last, and of the token after that group. They
    /// reveal redundant parentheses.
    last_group: (usize, usize),
    nodes: Vec<Node<'a>>,
}

impl<'a> Parser<'a> {
    pub(super) fn parse(text: &'a str, grammar: fn(&mut Self) -> Parsed<()>) -> Result<Vec<Node<'a>>> {
        let mut parser = Self {
            text,
            tokens: tokens(text),
            at: 0,
            depth: 0,
            last_group: (0, 0),
            nodes: Vec::new(),
        };
        match grammar(&mut parser) {
            Ok(()) if parser.peek() == Kind::End => Ok(parser.nodes),
            Ok(()) | Err(Fault::Unexpected) => Err(parser.unexpected()),
            Err(Fault::Redundant) => Err(messages::redundant_parentheses()),
            Err(Fault::TooDeep) => Err(messages::too_many_parentheses()),
        }
    }

    pub(super) fn condition(&mut self) -> Parsed<()> {
        self.disjunction(false).map(drop)
    }

    pub(super) fn projection(&mut self) -> Parsed<()> {
        self.list(Self::path).map(drop)
    }

    pub(super) fn update(&mut self) -> Parsed<()> {
        loop {
            let Kind::Keyword(section @ ("SET" | "REMOVE" | "ADD" | "DELETE")) = self.peek() else {
                return Err(Fault::Unexpected);
            };
            self.at += 1;
            self.list(|parser| parser.action(section))?;
            self.nodes.push(Node::EndOfSection(section));
            if self.peek() == Kind::End {
                return Ok(());
            }
        }
    }

    /// `may_be_operand` is true right after an opening parenthesis, where a bare operand may stand instead of a
    /// condition.
    fn disjunction(&mut self, may_be_operand: bool) -> Parsed<Shape> {
        let shape = self.conjunction(may_be_operand)?;
        while self.accept(Kind::Keyword("OR")) {
            self.conjunction(false)?;
            self.nodes.push(Node::Logic(Term::Or));
        }
        Ok(shape)
    }

    fn conjunction(&mut self, may_be_operand: bool) -> Parsed<Shape> {
        let shape = self.negation(may_be_operand)?;
        while self.accept(Kind::Keyword("AND")) {
            self.negation(false)?;
            self.nodes.push(Node::Logic(Term::And));
        }
        Ok(shape)
    }

    fn negation(&mut self, may_be_operand: bool) -> Parsed<Shape> {
        let mut nots = 0;
        while self.accept(Kind::Keyword("NOT")) {
            nots += 1;
        }
        let mut shape = match self.peek() {
            Kind::Symbol('(') => self.group(|parser| parser.disjunction(true))?,
            _ => self.operand()?,
        };
        if shape == Shape::Operand && !(may_be_operand && nots == 0 && self.peek() == Kind::Symbol(')')) {
            self.rest_of_test()?;
            shape = Shape::Complete;
        }
        self.nodes.extend((0..nots).map(|_| Node::Logic(Term::Not)));
        Ok(shape)
    }

    /// Parses the rest of a test after its first operand. A function call may be a whole test by itself.
    fn rest_of_test(&mut self) -> Parsed<()> {
        let node = if let Kind::Comparator(test) = self.peek() {
            self.at += 1;
            self.operand()?;
            Node::Test(test, 2)
        } else if self.accept(Kind::Keyword("BETWEEN")) {
            self.operand()?;
            self.expect(Kind::Keyword("AND"))?;
            self.operand()?;
            Node::Test(Test::Between, 3)
        } else if self.accept(Kind::Keyword("IN")) {
            Node::Test(Test::In, 1 + self.operands()?)
        } else if let Some(Node::Call { is_condition, .. }) = self.nodes.last_mut() {
            *is_condition = true;
            return Ok(());
        } else {
            return Err(Fault::Unexpected);
        };
        self.nodes.push(node);
        Ok(())
    }

    fn action(&mut self, section: &'static str) -> Parsed<()> {
        self.path()?;
        match section {
            "SET" => {
                self.expect(Kind::Comparator(Test::Eq))?;
                self.sum()?;
            }
            "REMOVE" => {}
            _ => self.value()?,
        }
        self.nodes.push(Node::Action(section));
        Ok(())
    }

    fn sum(&mut self) -> Parsed<Shape> {
        let shape = match self.peek() {
            Kind::Symbol('(') => self.group(Self::sum)?,
            _ => self.operand()?,
        };
        if shape == Shape::Complete || !matches!(self.peek(), Kind::Symbol('+' | '-')) {
            return Ok(shape);
        }
        let name = self.advance().text;
        self.operand()?;
        self.push_call(name, 2);
        Ok(Shape::Complete)
    }

    fn operand(&mut self) -> Parsed<Shape> {
        match self.peek() {
            Kind::Symbol('(') => return self.group(Self::operand),
            Kind::ValuePlaceholder => self.value()?,
            Kind::Name if self.tokens[self.at + 1].kind == Kind::Symbol('(') => {
                let name = self.advance().text;
                let operands = self.operands()?;
                self.push_call(name, operands);
            }
            _ => self.path()?,
        }
        Ok(Shape::Operand)
    }

    fn push_call(&mut self, name: &'a str, operands: usize) {
        self.nodes.push(Node::Call {
            name,
            operands,
            is_condition: false,
        });
    }

    /// Parses the parenthesized operands of a function or of `IN`, and returns their number.
    fn operands(&mut self) -> Parsed<usize> {
        self.open()?;
        let count = self.list(|parser| parser.operand().map(drop))?;
        self.close()?;
        Ok(count)
    }

    fn value(&mut self) -> Parsed<()> {
        let token = self.expect(Kind::ValuePlaceholder)?;
        self.nodes.push(Node::Value(token.text));
        Ok(())
    }

    fn path(&mut self) -> Parsed<()> {
        let mut elements = vec![self.name()?];
        loop {
            if self.accept(Kind::Symbol('.')) {
                elements.push(self.name()?);
            } else if self.accept(Kind::Symbol('[')) {
                elements.push(self.expect(Kind::Digits)?);
                self.expect(Kind::Symbol(']'))?;
            } else {
                self.nodes.push(Node::Path(elements));
                return Ok(());
            }
        }
    }

    fn name(&mut self) -> Parsed<Token<'a>> {
        match self.peek() {
            Kind::Name | Kind::NamePlaceholder => Ok(self.advance()),
            _ => Err(Fault::Unexpected),
        }
    }

    /// Parses one or more elements separated by commas, and returns their number.
    fn list(&mut self, element: impl Fn(&mut Self) -> Parsed<()>) -> Parsed<usize> {
        let mut count = 0;
        while count == 0 || self.accept(Kind::Symbol(',')) {
            element(self)?;
            count += 1;
        }
        Ok(count)
    }

    /// Parses `content` in parentheses, and refuses doubled ones.
    fn group(&mut self, content: fn(&mut Self) -> Parsed<Shape>) -> Parsed<Shape> {
        let start = self.at;
        self.open()?;
        let shape = content(self)?;
        self.close()?;
        if self.last_group == (start + 1, self.at - 1) {
            return Err(Fault::Redundant);
        }
        self.last_group = (start, self.at);
        Ok(shape)
    }

    /// Takes an opening parenthesis. All recursion passes through here, so this bounds its depth.
    fn open(&mut self) -> Parsed<()> {
        self.expect(Kind::Symbol('('))?;
        self.depth += 1;
        if self.depth > PARENTHESES_MAX {
            return Err(Fault::TooDeep);
        }
        Ok(())
    }

    fn close(&mut self) -> Parsed<()> {
        self.depth -= 1;
        self.expect(Kind::Symbol(')')).map(drop)
    }

    fn peek(&self) -> Kind {
        self.tokens[self.at].kind
    }

    fn advance(&mut self) -> Token<'a> {
        self.at += 1;
        self.tokens[self.at - 1]
    }

    fn accept(&mut self, kind: Kind) -> bool {
        let is_next = self.peek() == kind;
        self.at += usize::from(is_next);
        is_next
    }

    fn expect(&mut self, kind: Kind) -> Parsed<Token<'a>> {
        if self.peek() == kind {
            Ok(self.advance())
        } else {
            Err(Fault::Unexpected)
        }
    }

    /// The syntax error for the next token. AWS quotes the text from the token before it to the one after it.
    fn unexpected(&self) -> Error {
        let token = self.tokens[self.at];
        let start = match (self.at, token.kind) {
            (0, Kind::End) => 0,
            _ => self.tokens[self.at.saturating_sub(1)].start,
        };
        let next = self.tokens.get(self.at + 1).unwrap_or(&token);
        let name = if token.kind == Kind::End { "<EOF>" } else { token.text };
        messages::syntax(name, &self.text[start..next.start + next.text.len()])
    }
}
