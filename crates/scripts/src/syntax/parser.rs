//! The state of the parser: the tokens that it expects, and the variables that are in scope.

use std::rc::Rc;

use crate::limits::{LOCALS_MAX, SYNTAX_DEPTH_MAX, UPVALUES_MAX};
use crate::metering::meter::{self, Held};
use crate::syntax::lexer::{END, Lexer, Token};
use crate::vm::syntax_tree::{Body, Chunk, Expression, ExpressionId, Variable};
use crate::vm::value::Text;
use crate::vm::{Fault, Result, Vm};

/// Parses a script into a syntax tree. `source` is the name that error messages give it.
pub(crate) fn compile(vm: &Vm, source: &Text, text: &[u8]) -> Result<Rc<Chunk>> {
    let chunk = Chunk {
        source: source.clone(),
        expressions: Vec::new(),
        blocks: Vec::new(),
        bodies: Vec::new(),
        held: Held::shared::<Chunk>(0),
    };
    let mut parser = Parser {
        vm,
        lexer: Lexer::new(vm, source, text),
        chunk,
        scopes: vec![Scope::default()],
        depth: 0,
    };
    parser.scope().body.is_variadic = true;
    parser.lexer.advance()?;
    parser.body()?;
    parser.expect(END)?;
    let mut chunk = parser.chunk;
    chunk.expressions.shrink_to_fit();
    chunk.bodies.shrink_to_fit();
    Ok(Rc::new(chunk))
}

pub(crate) struct Parser<'a> {
    vm: &'a Vm<'a>,
    pub lexer: Lexer<'a>,
    pub chunk: Chunk,
    /// The functions that are open, the innermost last.
    scopes: Vec<Scope>,
    depth: usize,
}

#[derive(Default)]
pub(crate) struct Scope {
    pub body: Body,
    /// The local variables that are in scope. The index of a name is its slot.
    pub locals: Vec<Text>,
    pub loops: usize,
    /// The line on which the function begins; 0 for the main function.
    line: u32,
}

impl Parser<'_> {
    pub(crate) fn accept(&mut self, fixed: &str) -> Result<bool> {
        let is_there = self.lexer.fixed() == fixed;
        if is_there {
            self.lexer.advance()?;
        }
        Ok(is_there)
    }

    pub(crate) fn expect(&mut self, fixed: &str) -> Result<()> {
        self.close(fixed, "", self.lexer.line)
    }

    /// Expects the token that ends what `opener` began on `line`.
    pub(crate) fn close(&mut self, closer: &str, opener: &str, line: u32) -> Result<()> {
        match self.accept(closer)? {
            true => Ok(()),
            false if line == self.lexer.line => Err(self.lexer.error_near(&format!("'{closer}' expected"))),
            false => Err(self
                .lexer
                .error_near(&format!("'{closer}' expected (to close '{opener}' at line {line})"))),
        }
    }

    pub(crate) fn name(&mut self) -> Result<Text> {
        let Token::Name(name) = self.lexer.token.clone() else {
            return Err(self.lexer.error_near("'<name>' expected"));
        };
        self.lexer.advance()?;
        Ok(name)
    }

    /// One item or more, with commas between them.
    pub(crate) fn list<T>(&mut self, item: fn(&mut Self) -> Result<T>) -> Result<Box<[T]>> {
        let mut items = vec![item(self)?];
        while self.accept(",")? {
            items.push(item(self)?);
        }
        Ok(items.into())
    }

    /// Runs `parse` one level deeper. Every recursion of the parser goes through here, so its depth is bounded.
    pub(crate) fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.vm.descend()?;
        if self.depth == SYNTAX_DEPTH_MAX {
            return Err(self.lexer.error("chunk has too many syntax levels"));
        }
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    pub(crate) fn add(&mut self, expression: Expression) -> ExpressionId {
        self.add_on(self.lexer.last_line, expression)
    }

    pub(crate) fn add_on(&mut self, line: u32, expression: Expression) -> ExpressionId {
        self.chunk
            .held
            .add(size_of::<(Expression, u32, Option<ExpressionId>)>());
        self.chunk.expressions.push((expression, line));
        self.chunk.expressions.len() - 1
    }

    pub(crate) fn scope(&mut self) -> &mut Scope {
        self.scopes
            .last_mut()
            .expect("the main function is open until the text ends")
    }

    /// Brings local variables into scope, and gives the slot of the first.
    pub(crate) fn declare(&mut self, names: &[Text]) -> Result<usize> {
        let scope = self.scope();
        let slot = scope.locals.len();
        if slot + names.len() > LOCALS_MAX {
            return Err(self.too_many(self.scopes.len() - 1, LOCALS_MAX, "local variables"));
        }
        scope.locals.extend_from_slice(names);
        scope.body.slots = scope.body.slots.max(scope.locals.len());
        Ok(slot)
    }

    /// Reads a name, and finds out which variable it means.
    pub(crate) fn variable(&mut self) -> Result<ExpressionId> {
        let name = self.name()?;
        let owner = self.scopes.iter().enumerate().rev().find_map(|(level, scope)| {
            meter::work(1 + (scope.locals.len() + scope.body.captures.len()) / 4);
            Some((level, scope.locals.iter().rposition(|local| *local == name)?))
        });
        let Some((owner, slot)) = owner else {
            return Ok(self.add(Expression::Global(name.into())));
        };
        let mut variable = Variable::Local(slot);
        for level in owner + 1..self.scopes.len() {
            let captures = &mut self.scopes[level].body.captures;
            let index = captures
                .iter()
                .position(|known| *known == variable)
                .unwrap_or(captures.len());
            if index == UPVALUES_MAX {
                return Err(self.too_many(level, UPVALUES_MAX, "upvalues"));
            } else if index == captures.len() {
                captures.push(variable);
            }
            variable = Variable::Upvalue(index);
        }
        Ok(self.add(Expression::Variable(variable, name)))
    }

    /// Parses a function from its parameter list on. `names` holds `self` for a method, and is empty otherwise.
    pub(crate) fn function(&mut self, mut names: Vec<Text>, line: u32) -> Result<ExpressionId> {
        let mut body = Body::default();
        self.expect("(")?;
        let mut is_more = self.lexer.fixed() != ")";
        while is_more {
            match self.lexer.token {
                Token::Name(_) => names.push(self.name()?),
                Token::Fixed("...") => body.is_variadic = self.accept("...")?,
                _ => return Err(self.lexer.error_near("<name> or '...' expected")),
            }
            is_more = !body.is_variadic && self.accept(",")?;
        }
        self.expect(")")?;
        body.parameters = names.len();
        body.needs_arg = body.is_variadic;
        names.extend(body.is_variadic.then(|| Text::new("arg")));
        self.scopes.push(Scope {
            body,
            line,
            ..Scope::default()
        });
        self.declare(&names)?;
        let body = self.body()?;
        self.close("end", "function", line)?;
        Ok(self.add(Expression::Function(body)))
    }

    /// Reads the statements of the innermost function, and ends its scope.
    fn body(&mut self) -> Result<usize> {
        let block = self.block()?;
        let body = Body {
            block,
            ..std::mem::take(&mut self.scope().body)
        };
        self.scopes.pop();
        self.chunk.held.add(size_of::<Body>() + size_of_val(&body.captures[..]));
        self.chunk.bodies.push(body);
        Ok(self.chunk.bodies.len() - 1)
    }

    fn too_many(&self, level: usize, limit: usize, what: &str) -> Fault {
        self.lexer.error(&match self.scopes[level].line {
            0 => format!("main function has more than {limit} {what}"),
            line => format!("function at line {line} has more than {limit} {what}"),
        })
    }
}
