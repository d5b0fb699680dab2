//! Validation of literals, and constant folding.

use ::cel::IdedExpr;
use ::cel::common::ast::{CallExpr, Expr as Parsed, ListExpr};

use super::check::{Checker, CompileStage};
use super::cost::CostModel;
use super::eval::EvalError;
use super::expr::{Expr, constant};
use super::functions;
use super::signature::Native;
use super::template;
use super::types::{self, Type};
use super::value::{CompiledPattern, Value};
use crate::pattern::{TOO_DEEP, TOO_LARGE};

/// Conversions that are folded at compile time if their argument is constant.
const CONVERSIONS: [&str; 9] =
    ["bool", "bytes", "double", "duration", "dyn", "int", "string", "timestamp", "uint"];

/// The common type so far of a list literal's items, or of a map literal's keys or values.
pub(super) enum CommonItemType {
    /// No item was seen yet.
    Unknown,
    /// All items have this type.
    On(Type),
    /// Any type is allowed, or a mismatch was already reported.
    Anything,
}

impl Checker<'_> {
    /// Checks that the items of a literal all have one type.
    pub(super) fn check_common_type(&mut self, id: u64, agreed: &mut CommonItemType, ty: &Type) {
        let before = match std::mem::replace(agreed, CommonItemType::Anything) {
            _ if self.mixed => return,
            CommonItemType::Anything => return,
            CommonItemType::Unknown => None,
            CommonItemType::On(before) => Some(before),
        };
        if let Some(before) = &before
            && (!are_alike(before, ty) || self.are_types_of_two_places(before, ty))
        {
            return self
                .report_bad_literal(id, format!("expected type '{before}' but found '{ty}'"));
        }
        *agreed = CommonItemType::On(types::joined(before, ty.clone()));
    }

    /// Whether these are the results of `type()` for objects from two places of a CRD's schema.
    /// Policies and webhooks are not checked, because stored ones may have such a literal.
    fn are_types_of_two_places(&self, one: &Type, other: &Type) -> bool {
        let (Type::Type(Some(one)), Type::Type(Some(other))) = (one, other) else { return false };
        let (Type::Object(first), Type::Object(second)) = (&**one, &**other) else { return false };
        let is_widened = one.is_widened() || other.is_widened();
        self.schema_root().is_some() && !is_widened && first.name != second.name
    }

    fn report_bad_literal(&mut self, id: u64, problem: impl Into<String>) {
        self.note::<()>(CompileStage::Literals, id, problem);
    }

    /// Validates the literal arguments of a call.
    pub(super) fn check_literal_arguments(&mut self, id: u64, name: &str, call: &CallExpr) {
        match (name, call.target.as_deref(), call.args.as_slice()) {
            ("matches", Some(_), [pattern]) => {
                if let Some(Value::Text(text)) = written(pattern)
                    && let Err(why) = crate::pattern::Pattern::compile(&text)
                {
                    let limit = if why.is_too_large() {
                        format!(": {TOO_LARGE}")
                    } else if why.is_too_deep() {
                        format!(": {TOO_DEEP}")
                    } else {
                        String::new()
                    };
                    self.report_bad_literal(pattern.id, format!("invalid matches argument{limit}"));
                }
            }
            ("duration" | "timestamp", _, [arg]) => self.check_time_literal(name, arg),
            ("format", Some(template), [values]) => {
                if let (Some(Value::Text(text)), Parsed::List(values)) =
                    (written(template), &values.expr)
                {
                    self.check_format_literal(id, &text, values);
                }
            }
            _ => {}
        }
    }

    fn check_time_literal(&mut self, name: &str, arg: &IdedExpr) {
        let Some(value) = written(arg) else { return };
        let native = if name == "duration" { functions::duration } else { functions::timestamp };
        if native(std::slice::from_ref(&value)).is_err() {
            self.report_bad_literal(arg.id, format!("invalid {name} argument"));
        }
    }

    fn check_format_literal(&mut self, id: u64, template: &str, values: &ListExpr) {
        let types = std::mem::take(&mut self.formatted);
        if let Some((index, problem)) = template::problem(template, &types) {
            let item = index.and_then(|index| values.elements.get(index));
            self.report_bad_literal(item.map_or(id, |item| item.id), problem);
        }
    }

    /// Builds a call, folding it if possible. Literal regexes are compiled here, once.
    pub(super) fn build_call(
        &mut self,
        name: &str,
        native: Native,
        model: CostModel,
        mut args: Vec<Expr>,
    ) -> Expr {
        if let ([Expr::Constant(value)], true) = (args.as_slice(), CONVERSIONS.contains(&name)) {
            match native(std::slice::from_ref(value)) {
                Ok(value) => return Expr::Constant(value),
                Err(error) => {
                    let problem = match error {
                        EvalError::NoSuchOverload => {
                            format!("no such overload: {name}({})", value.type_name())
                        }
                        other => other.to_string(),
                    };
                    self.broken.get_or_insert(problem);
                }
            }
        }

        if model == CostModel::Regex
            && let Some(Expr::Constant(constant)) = args.get_mut(1)
            && let Value::Text(text) = &*constant
        {
            match crate::pattern::Pattern::compile(text) {
                Ok(pattern) => *constant = Value::Pattern(CompiledPattern(pattern.into())),
                Err(error) => {
                    self.broken.get_or_insert(error.to_string());
                }
            }
        }

        // kube-apiserver turns `in` on a constant into a set lookup, which is free.
        if let (CostModel::Among, [_, Expr::Constant(_)]) = (model, args.as_slice()) {
            return Expr::Call(native, args, CostModel::Free);
        }

        if matches!(name, "or" | "orValue") {
            match args.try_into() {
                Ok(pair) => return Expr::Otherwise(native, pair),
                Err(others) => args = others,
            }
        }

        Expr::Call(native, args, model)
    }
}

/// Whether two items of a literal count as being of one type.
fn are_alike(one: &Type, other: &Type) -> bool {
    let has_empty = one.is_empty_literal() || other.is_empty_literal();
    one.is_open() == other.is_open()
        && (one.has_any() == other.has_any() || has_empty)
        && one.accepts(other, &mut [])
}

/// Builds a list. A list of constants is folded, and costs nothing at run time.
pub(super) fn list(items: Vec<(Expr, bool)>) -> Expr {
    let constants = items.iter().map(|item| match item {
        (Expr::Constant(value), false) => Some(value.clone()),
        _ => None,
    });
    match constants.collect() {
        Some(values) => Expr::Constant(Value::list(values)),
        None => Expr::List(items),
    }
}

/// The value of a literal.
fn written(parsed: &IdedExpr) -> Option<Value<'static>> {
    let Parsed::Literal(literal) = &parsed.expr else { return None };
    match constant(literal).expr {
        Expr::Constant(value) => Some(value),
        _ => None,
    }
}
