//! Reads Lua source text into a [syntax tree](crate::vm::syntax_tree).

mod expressions;
mod lexer;
mod parser;
mod statements;

pub(crate) use parser::compile;
