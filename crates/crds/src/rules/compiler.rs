//! Compiles one expression with the type of its schema node.

use std::cell::OnceCell;

use expressions::cel::{CompileError, Dialect, Program, Type, Variable};

use super::types;
use crate::schema::{Node, RuleSpec};

/// One of the two expressions of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RulePart {
    Rule,
    Message,
}

impl RulePart {
    pub(super) fn of(self, spec: &RuleSpec) -> &str {
        match self {
            Self::Rule => &spec.rule,
            Self::Message => &spec.message_expression,
        }
    }

    pub(super) fn is_in(self, spec: &RuleSpec) -> bool {
        !self.of(spec).trim().is_empty()
    }

    pub(super) fn problem(self, error: &CompileError) -> String {
        match self {
            Self::Rule => error.to_string(),
            Self::Message => format!("messageExpression {error}"),
        }
    }
}

/// Compiles the expressions of one schema node.
pub(super) struct Compiler<'n> {
    node: &'n Node,
    is_resource: bool,
    /// The type of `self`.
    pub(super) value_type: Type,
    /// The minimum JSON size of `self`.
    pub(super) bytes_min: u64,
    unnamed_type: OnceCell<Option<Type>>,
}

impl<'n> Compiler<'n> {
    /// Returns `None` if the node's values are not accessible from CEL.
    pub(super) fn new(node: &'n Node, is_resource: bool) -> Option<Self> {
        let (value_type, bytes_min) = types::of(node, is_resource)?;
        Some(Self { node, is_resource, value_type, bytes_min, unnamed_type: OnceCell::new() })
    }

    pub(super) fn compile(&self, spec: &RuleSpec, part: RulePart) -> Result<Program, String> {
        self.compile_with(&self.value_type, spec, part)
    }

    /// Like [`Self::compile`], but objects with the same field names count as the same type.
    /// Releases up to 0.1.9 of this server stored expressions that compile only in this way.
    pub(super) fn compile_loosely(&self, spec: &RuleSpec, part: RulePart) -> Option<Program> {
        let unnamed = self.unnamed_type.get_or_init(|| types::unnamed(self.node, self.is_resource));
        self.compile_with(unnamed.as_ref()?, spec, part).ok()
    }

    fn compile_with(
        &self,
        value_type: &Type,
        spec: &RuleSpec,
        part: RulePart,
    ) -> Result<Program, String> {
        let variables = variables(value_type, spec.optional_old_self);
        let program =
            Program::compile(part.of(spec), &variables, Dialect::Plain, self.node.release)
                .map_err(|error| part.problem(&error))?;

        match (part, &program.result_type) {
            (RulePart::Rule, Type::Bool) | (RulePart::Message, Type::Text(_)) => Ok(program),
            (RulePart::Rule, _) => Err("cel expression must evaluate to a bool".to_owned()),
            (RulePart::Message, _) => Err("messageExpression must evaluate to a string".to_owned()),
        }
    }
}

/// Declares the variables `self` and `oldSelf`.
fn variables(value_type: &Type, optional_old_self: bool) -> [Variable; 2] {
    let old = if optional_old_self {
        Type::Optional(value_type.clone().into())
    } else {
        value_type.clone()
    };
    let variable = |name: &str, value_type| Variable { name: name.to_owned(), value_type };
    [variable("self", value_type.clone()), variable("oldSelf", old)]
}
