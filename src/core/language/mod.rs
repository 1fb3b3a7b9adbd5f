//! The crm shell configuration language: conversion between statements and CIB elements.
//!
//! Inputs: statement text; configuration elements.
//! Outputs: `Object`s without generated ids, text as `crm configure show` prints it, and errors
//! with source spans.
//! Side effects: none.

mod document;
mod equivalence;
mod error;
mod ids;
mod lex;
mod parse;
mod print;
pub mod secret;

pub use document::{Document, Mode, RedirectedConstraint};
pub use equivalence::differences;
pub use error::{SyntaxError, closest_match};
pub use lex::{Statement, StatementToken, statements};
pub use parse::{
    KEYWORDS, Object, ObjectSection, SECTIONS, is_id, parse_all, parse_statement, split_score,
};
pub use print::{print_object, value_text};
pub use secret::SecretMasker;

#[cfg(test)]
mod tests;
