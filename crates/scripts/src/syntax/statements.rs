//! The grammar of statements (Lua 5.1 Reference Manual, section 2.4).

use crate::syntax::lexer::END;
use crate::syntax::parser::Parser;
use crate::vm::Result;
use crate::vm::syntax_tree::{BlockId, Expression, ExpressionId, Statement};
use crate::vm::value::Text;

struct LoopBlock {
    /// The slot of the loop's first variable.
    slot: usize,
    block: BlockId,
}

impl Parser<'_> {
    pub(crate) fn block(&mut self) -> Result<BlockId> {
        self.scoped(Self::statements)
    }

    /// Runs `parse` in a new block scope, so that the variables that it declares end with it.
    fn scoped<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let outer = self.scope().locals.len();
        let parsed = parse(self)?;
        self.scope().locals.truncate(outer);
        Ok(parsed)
    }

    fn statements(&mut self) -> Result<BlockId> {
        let mut statements = Vec::new();
        while !self.is_at_end_of_block() && !matches!(statements.last(), Some(Statement::Return(_) | Statement::Break))
        {
            statements.push(self.nested(Self::statement)?);
            self.chunk.held.add(size_of::<(Statement, Box<[Statement]>)>());
            self.accept(";")?;
        }
        self.chunk.blocks.push(statements.into());
        Ok(self.chunk.blocks.len() - 1)
    }

    fn is_at_end_of_block(&self) -> bool {
        matches!(self.lexer.fixed(), "else" | "elseif" | "end" | "until" | END)
    }

    fn statement(&mut self) -> Result<Statement> {
        let keyword = self.lexer.fixed();
        let line = self.lexer.line;
        if !matches!(
            keyword,
            "if" | "while" | "do" | "for" | "repeat" | "function" | "local" | "return" | "break"
        ) {
            return self.call_or_assignment();
        }
        self.lexer.advance()?;
        let statement = match keyword {
            "if" => self.branches()?,
            "while" => Statement::While(self.expression()?, self.loop_block(&[])?.block),
            "do" => Statement::Do(self.block()?),
            "for" => self.for_loop()?,
            "repeat" => self.scoped(|parser| parser.repeat_loop(line))?,
            "function" => self.named_function(line)?,
            "local" => self.local()?,
            "return" if self.is_at_end_of_block() || self.lexer.fixed() == ";" => Statement::Return([].into()),
            "return" => Statement::Return(self.list(Self::expression)?),
            _ if self.scope().loops > 0 => Statement::Break,
            _ => return Err(self.lexer.error_near("no loop to break")),
        };
        if matches!(keyword, "if" | "while" | "do" | "for") {
            self.close("end", keyword, line)?;
        }
        Ok(statement)
    }

    fn branches(&mut self) -> Result<Statement> {
        let mut branches = Vec::new();
        while branches.is_empty() || self.accept("elseif")? {
            let condition = self.expression()?;
            self.expect("then")?;
            branches.push((condition, self.block()?));
        }
        let otherwise = self.accept("else")?.then(|| self.block()).transpose()?;
        Ok(Statement::If {
            branches: branches.into(),
            otherwise,
        })
    }

    /// Parses `do` and the block of a loop, with these loop variables in scope.
    fn loop_block(&mut self, names: &[Text]) -> Result<LoopBlock> {
        self.expect("do")?;
        self.scoped(|parser| {
            let slot = parser.declare(names)?;
            let block = parser.loop_statements()?;
            Ok(LoopBlock { slot, block })
        })
    }

    fn loop_statements(&mut self) -> Result<BlockId> {
        self.scope().loops += 1;
        let block = self.statements()?;
        self.scope().loops -= 1;
        Ok(block)
    }

    fn repeat_loop(&mut self, line: u32) -> Result<Statement> {
        let block = self.loop_statements()?;
        self.close("until", "repeat", line)?;
        Ok(Statement::Repeat(block, self.expression()?))
    }

    fn for_loop(&mut self) -> Result<Statement> {
        let names = self.list(Self::name)?;
        if names.len() == 1 && self.lexer.fixed() != "in" {
            if !self.accept("=")? {
                return Err(self.lexer.error_near("'=' or 'in' expected"));
            }
            let start = self.expression()?;
            self.expect(",")?;
            let limit = self.expression()?;
            let step = if self.accept(",")? {
                self.expression()?
            } else {
                self.add(Expression::Constant(1.into()))
            };
            let LoopBlock { slot, block } = self.loop_block(&names)?;
            return Ok(Statement::For {
                slot,
                range: [start, limit, step],
                block,
            });
        }
        self.expect("in")?;
        let round = self.add_on(self.lexer.line, Expression::IteratorCall);
        let values = self.list(Self::expression)?;
        let LoopBlock { slot, block } = self.loop_block(&names)?;
        Ok(Statement::ForIn {
            slot,
            count: names.len(),
            values,
            round,
            block,
        })
    }

    fn named_function(&mut self, line: u32) -> Result<Statement> {
        let mut target = self.variable()?;
        let mut names = Vec::new();
        while self.accept(".")? {
            target = self.field(target)?;
        }
        if self.accept(":")? {
            target = self.field(target)?;
            names.push(Text::new("self"));
        }
        Ok(Statement::Assign {
            targets: [target].into(),
            values: [self.function(names, line)?].into(),
        })
    }

    fn local(&mut self) -> Result<Statement> {
        if self.accept("function")? {
            let name = self.name()?;
            return Ok(Statement::LocalFunction {
                slot: self.declare(&[name])?,
                function: self.function(Vec::new(), self.lexer.line)?,
            });
        }
        let names = self.list(Self::name)?;
        let values = if self.accept("=")? {
            self.list(Self::expression)?
        } else {
            [].into()
        };
        Ok(Statement::Local {
            slot: self.declare(&names)?,
            count: names.len(),
            values,
        })
    }

    fn call_or_assignment(&mut self) -> Result<Statement> {
        let first = self.suffixed()?;
        if let Expression::Call(..) | Expression::Method(..) = self.chunk.expression(first) {
            return Ok(Statement::Call(first));
        }
        let mut targets = vec![self.assignable(first)?];
        while self.accept(",")? {
            let next = self.suffixed()?;
            targets.push(self.assignable(next)?);
        }
        self.expect("=")?;
        Ok(Statement::Assign {
            targets: targets.into(),
            values: self.list(Self::expression)?,
        })
    }

    fn assignable(&self, id: ExpressionId) -> Result<ExpressionId> {
        match self.chunk.expression(id) {
            Expression::Variable(..) | Expression::Global(_) | Expression::Index(..) => Ok(id),
            _ => Err(self.lexer.error_near("syntax error")),
        }
    }
}
