//! Compiles the CEL validation rules of a schema (`x-kubernetes-validations`).

mod evaluate;
#[cfg(test)]
mod tests;
pub(crate) mod timing;
mod types;

use std::collections::BTreeMap;

use expressions::cel::{Dialect, Program, Type, Variable, check_release};
use expressions::internal::with_url_alphabet;
use features::{Change, Release};

use self::timing::RuleWork;
use crate::schema::{Node, RuleSpec, SchemaError};

/// The compiled CEL rules of a schema.
#[derive(Debug)]
pub(crate) struct Rules {
    root: RuleNode,
}

/// The compiled rules of one schema node, and its children that contain rules.
#[derive(Debug)]
struct RuleNode {
    /// The CEL type of `self`; `None` if only descendants have rules.
    value_type: Option<Type>,
    rules: Vec<Rule>,
    items: Option<Box<Self>>,
    properties: BTreeMap<String, Self>,
    additional: Option<Box<Self>>,
}

#[derive(Debug)]
struct Rule {
    spec: RuleSpec,
    program: Program,
    message: Option<Program>,
}

/// The result of compiling one rule during CRD validation.
#[derive(Debug, Default)]
pub(crate) struct Checked {
    /// The estimated maximum cost of one evaluation.
    pub(crate) cost: u64,
    /// The maximum number of evaluations per object, derived from the request size limit. Used when
    /// `maxItems` and `maxProperties` give no bound.
    pub(crate) cardinality_max: u64,
    pub(crate) uses_old_self: bool,
    pub(crate) problem: Option<String>,
    /// The estimated cost of `messageExpression`, or its compile error; `None` if there is none.
    pub(crate) message: Option<Result<u64, String>>,
}

const OLD_SELF: usize = 1;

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

fn compile_rule(spec: &RuleSpec, value_type: &Type, release: Release) -> Result<Program, String> {
    let program = Program::compile_as(
        &spec.rule,
        &variables(value_type, spec.optional_old_self),
        Dialect::Plain,
        release,
    )
    .map_err(|error| error.to_string())?;
    match program.result_type {
        Type::Bool => Ok(program),
        _ => Err("cel expression must evaluate to a bool".to_owned()),
    }
}

fn compile_message(
    spec: &RuleSpec,
    value_type: &Type,
    release: Release,
) -> Option<Result<Program, String>> {
    if spec.message_expression.trim().is_empty() {
        return None;
    }
    let program = Program::compile_as(
        &spec.message_expression,
        &variables(value_type, spec.optional_old_self),
        Dialect::Plain,
        release,
    );
    let program = program.map_err(|error| format!("messageExpression {error}"));
    Some(program.and_then(|program| match program.result_type {
        Type::Text(_) => Ok(program),
        _ => Err("messageExpression must evaluate to a string".to_owned()),
    }))
}

/// Compiles the rules of one schema node for CRD validation; returns one result per rule.
pub(crate) fn check(node: &Node, is_resource: bool) -> Result<Vec<Checked>, String> {
    let Some((value_type, bytes_min)) = types::of(node, is_resource) else {
        return Err("internal error: failed to construct type information for \
                    x-kubernetes-validations rules: unable to convert structural schema to CEL \
                    declarations"
            .to_owned());
    };
    let _timer = timing::start(RuleWork::Compilation);
    let cardinality_max = types::REQUEST_BYTES_MAX / (bytes_min + 1);
    let available =
        |text: &str| check_release(text, node.release).map_err(|error| error.to_string());
    let checked = |spec: &RuleSpec| match available(&spec.rule)
        .and_then(|()| compile_rule(spec, &value_type, node.release))
    {
        Ok(program) => Checked {
            cost: program.cost_max,
            cardinality_max,
            uses_old_self: program.uses(OLD_SELF),
            problem: None,
            message: compile_message(spec, &value_type, node.release).map(|program| {
                available(&spec.message_expression)
                    .map_err(|error| format!("messageExpression {error}"))?;
                program.map(|program| program.cost_max)
            }),
        },
        Err(problem) => Checked { problem: Some(problem), ..Checked::default() },
    };
    Ok(node.rules.iter().map(checked).collect())
}

impl Rules {
    /// Compiles the rules of a schema; `None` if it has none.
    pub(crate) fn compile(root: &Node) -> Result<Option<Self>, SchemaError> {
        Ok(RuleNode::compile(root, true)?.map(|root| Self { root }))
    }

    /// Like [`Self::compile`], for a subschema.
    pub(crate) fn compile_subschema(node: &Node) -> Result<Option<Self>, SchemaError> {
        Ok(RuleNode::compile(node, node.embedded)?.map(|root| Self { root }))
    }
}

impl RuleNode {
    fn compile(node: &Node, is_resource: bool) -> Result<Option<Self>, SchemaError> {
        if !exist(node, is_resource) {
            return Ok(None);
        }
        let value_type = (!node.rules.is_empty()).then(|| types::of(node, is_resource)).flatten();
        let value_type = value_type.map(|(value_type, _)| value_type);
        let below = |node: &Node| Self::compile(node, node.embedded);
        let boxed = |node: Option<&Node>| -> Result<Option<Box<Self>>, SchemaError> {
            Ok(node.map(below).transpose()?.flatten().map(Box::new))
        };
        let mut properties = BTreeMap::new();
        for (name, property) in &node.properties {
            if let Some(rule_node) = below(property)? {
                properties.insert(name.clone(), rule_node);
            }
        }
        let timer = value_type.as_ref().and_then(|_| timing::start(RuleWork::Compilation));
        let rules = node.rules.iter().filter(|spec| !spec.rule.trim().is_empty());
        let rules =
            rules.filter_map(|spec| Some(Rule::compile(spec, value_type.as_ref()?, node.release)));
        let rules = rules.collect::<Result<_, _>>()?;
        drop(timer);
        let older = value_type.as_ref().filter(|_| !node.release.has(Change::CelStandardBase64));
        let value_type = older.and_then(with_url_alphabet).or(value_type);
        Ok(Some(Self {
            rules,
            items: boxed(node.items.as_deref())?,
            properties,
            additional: boxed(node.additional_schema())?,
            value_type,
        }))
    }
}

impl Rule {
    fn compile(spec: &RuleSpec, value_type: &Type, release: Release) -> Result<Self, SchemaError> {
        let failed = |reason| SchemaError::Rule { rule: spec.rule.clone(), reason };
        Ok(Self {
            program: compile_rule(spec, value_type, release).map_err(failed)?,
            // If `messageExpression` does not compile, the rule falls back to its static message.
            message: compile_message(spec, value_type, release).and_then(Result::ok),
            spec: spec.clone(),
        })
    }
}

/// Whether [`Rules::compile`] would return rules: the schema has some, and has a CEL type.
pub(crate) fn exist(node: &Node, is_resource: bool) -> bool {
    has_rules(node) && types::exists(node, is_resource)
}

/// Whether a schema or any of its descendants has a rule.
fn has_rules(node: &Node) -> bool {
    !node.rules.is_empty()
        || node.items.as_deref().is_some_and(has_rules)
        || node.additional_schema().is_some_and(has_rules)
        || node.properties.values().any(|property| has_rules(property))
}
