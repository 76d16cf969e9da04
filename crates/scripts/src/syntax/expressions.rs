//! The grammar of expressions (Lua 5.1 Reference Manual, section 2.5).

use crate::syntax::lexer::Token;
use crate::syntax::parser::Parser;
use crate::vm::Result;
use crate::vm::syntax_tree::{Arithmetic, Comparison, Expression, ExpressionId};
use crate::vm::value::Value;

const UNARY_PRIORITY: u8 = 7;

type Join = fn(ExpressionId, ExpressionId) -> Expression;

/// The priority of a binary operator, and the function that makes its node of the syntax tree.
fn binary(symbol: &str) -> Option<(u8, Join)> {
    Some(match symbol {
        "or" => (1, Expression::Or),
        "and" => (2, Expression::And),
        "==" => (3, |a, b| Expression::Compare(Comparison::Equal, a, b)),
        "~=" => (3, |a, b| Expression::Compare(Comparison::Unequal, a, b)),
        "<" => (3, |a, b| Expression::Compare(Comparison::Less, a, b)),
        "<=" => (3, |a, b| Expression::Compare(Comparison::AtMost, a, b)),
        ">" => (3, |a, b| Expression::Compare(Comparison::Greater, a, b)),
        ">=" => (3, |a, b| Expression::Compare(Comparison::AtLeast, a, b)),
        ".." => (4, Expression::Concat),
        "+" => (5, |a, b| Expression::Arithmetic(Arithmetic::Add, a, b)),
        "-" => (5, |a, b| Expression::Arithmetic(Arithmetic::Subtract, a, b)),
        "*" => (6, |a, b| Expression::Arithmetic(Arithmetic::Multiply, a, b)),
        "/" => (6, |a, b| Expression::Arithmetic(Arithmetic::Divide, a, b)),
        "%" => (6, |a, b| Expression::Arithmetic(Arithmetic::Modulo, a, b)),
        "^" => (8, |a, b| Expression::Arithmetic(Arithmetic::Power, a, b)),
        _ => return None,
    })
}

impl Parser<'_> {
    pub(crate) fn expression(&mut self) -> Result<ExpressionId> {
        self.above(0)
    }

    /// An expression whose operators have a priority above `floor`.
    fn above(&mut self, floor: u8) -> Result<ExpressionId> {
        self.nested(|parser| {
            let mut left = parser.operand()?;
            while let Some((priority, join)) = binary(parser.lexer.fixed()).filter(|(priority, _)| *priority > floor) {
                let groups_to_the_right = matches!(parser.lexer.fixed(), ".." | "^");
                parser.lexer.advance()?;
                let right = parser.above(priority - u8::from(groups_to_the_right))?;
                left = parser.add(join(left, right));
            }
            Ok(left)
        })
    }

    fn operand(&mut self) -> Result<ExpressionId> {
        let expression = match self.lexer.token.clone() {
            Token::Number(number) => Expression::Constant(number.into()),
            Token::Text(text) => Expression::Constant(text.into()),
            Token::Fixed("nil") => Expression::Constant(Value::Nil),
            Token::Fixed(word @ ("true" | "false")) => Expression::Constant((word == "true").into()),
            Token::Fixed("...") if self.scope().body.is_variadic => {
                self.scope().body.needs_arg = false;
                Expression::Rest
            }
            Token::Fixed("...") => return Err(self.lexer.error_near("cannot use '...' outside a vararg function")),
            Token::Fixed("not") => return self.unary(Expression::Not),
            Token::Fixed("-") => return self.unary(Expression::Negate),
            Token::Fixed("#") => return self.unary(Expression::Length),
            Token::Fixed("{") => return self.constructor(),
            Token::Fixed("function") => {
                self.lexer.advance()?;
                return self.function(Vec::new(), self.lexer.line);
            }
            _ => return self.suffixed(),
        };
        self.lexer.advance()?;
        Ok(self.add(expression))
    }

    fn unary(&mut self, node: fn(ExpressionId) -> Expression) -> Result<ExpressionId> {
        self.lexer.advance()?;
        let operand = self.above(UNARY_PRIORITY)?;
        Ok(self.add(node(operand)))
    }

    /// A name or parentheses, followed by any number of indexes and calls.
    pub(crate) fn suffixed(&mut self) -> Result<ExpressionId> {
        let mut id = match self.lexer.token {
            Token::Name(_) => self.variable()?,
            Token::Fixed("(") => self.between("(", ")").map(|inner| self.add(Expression::First(inner)))?,
            _ => return Err(self.lexer.error_near("unexpected symbol")),
        };
        loop {
            id = match self.lexer.token {
                Token::Fixed(".") => self.lexer.advance().and_then(|()| self.field(id))?,
                Token::Fixed("[") => self.between("[", "]").map(|key| self.add(Expression::Index(id, key)))?,
                Token::Fixed(":") => {
                    self.lexer.advance()?;
                    let name = self.name()?;
                    let line = self.lexer.line;
                    let arguments = self.arguments()?;
                    self.add_on(line, Expression::Method(id, name, arguments))
                }
                Token::Fixed("(" | "{") | Token::Text(_) => {
                    let line = self.lexer.line;
                    let arguments = self.arguments()?;
                    self.add_on(line, Expression::Call(id, arguments))
                }
                _ => return Ok(id),
            };
        }
    }

    /// Reads a name as a key of `object`.
    pub(crate) fn field(&mut self, object: ExpressionId) -> Result<ExpressionId> {
        let key = self.name_as_key()?;
        Ok(self.add(Expression::Index(object, key)))
    }

    fn name_as_key(&mut self) -> Result<ExpressionId> {
        let name = self.name()?;
        Ok(self.add(Expression::Constant(name.into())))
    }

    fn between(&mut self, opener: &str, closer: &str) -> Result<ExpressionId> {
        let line = self.lexer.line;
        self.expect(opener)?;
        let inner = self.expression()?;
        self.close(closer, opener, line)?;
        Ok(inner)
    }

    fn arguments(&mut self) -> Result<Box<[ExpressionId]>> {
        let line = self.lexer.line;
        match self.lexer.token {
            Token::Fixed("{") | Token::Text(_) => Ok([self.operand()?].into()),
            Token::Fixed("(") if line == self.lexer.last_line => {
                self.lexer.advance()?;
                let arguments = if self.lexer.fixed() == ")" {
                    [].into()
                } else {
                    self.list(Self::expression)?
                };
                self.close(")", "(", line)?;
                Ok(arguments)
            }
            Token::Fixed("(") => Err(self
                .lexer
                .error_near("ambiguous syntax (function call x new statement)")),
            _ => Err(self.lexer.error_near("function arguments expected")),
        }
    }

    fn constructor(&mut self) -> Result<ExpressionId> {
        let line = self.lexer.line;
        let mut fields = Vec::new();
        self.expect("{")?;
        while self.lexer.fixed() != "}" {
            let key = match self.lexer.token {
                Token::Fixed("[") => Some(self.between("[", "]")?),
                Token::Name(_) if self.is_before("=")? => Some(self.name_as_key()?),
                _ => None,
            };
            if key.is_some() {
                self.expect("=")?;
            }
            fields.push((key, self.expression()?));
            if !self.accept(",")? && !self.accept(";")? {
                break;
            }
        }
        self.close("}", "{", line)?;
        Ok(self.add(Expression::Table(fields.into())))
    }

    fn is_before(&self, fixed: &str) -> Result<bool> {
        let mut ahead = self.lexer.clone();
        ahead.advance()?;
        Ok(ahead.fixed() == fixed)
    }
}
