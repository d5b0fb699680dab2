//! The evaluator, which enforces the runtime cost limit.

use std::cmp::Ordering;
use std::sync::Arc;

use super::cost::{self, CostModel};
use super::effort::{self, StepAllowance};
use super::expr::{Access, Expr, Fold, Quantifier};
use super::object_literal;
use super::signature::Native;
use super::value::Value;

/// The size limit on computed strings (in bytes) and lists (in items).
const RESULT_SIZE_MAX: usize = 10_000_000;

/// Fails if a result of this size exceeds `RESULT_SIZE_MAX`.
pub(super) fn bounded(size: usize) -> Result<(), EvalError> {
    if size > RESULT_SIZE_MAX { Err(EvalError::TooCostly) } else { Ok(()) }
}

/// An evaluation error, with kube-apiserver's message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EvalError {
    /// The cost limit was exceeded, or a limit that only this server has, such as the one on the
    /// size of a result.
    #[error("operation cancelled: actual cost limit exceeded")]
    TooCostly,
    /// No overload accepts the arguments.
    #[error("no such overload")]
    NoSuchOverload,
    /// The operator is not defined for the type of its operand.
    #[error("no such overload: {0}")]
    NotApplicable(&'static str),
    /// Something else, such as `no such key: x`.
    #[error("{0}")]
    Other(String),
}

impl EvalError {
    pub(super) fn message(text: impl Into<String>) -> Self {
        Self::Other(text.into())
    }
}

/// The cost of an evaluation.
pub(crate) struct SpentCost {
    /// The cost as kube-apiserver counts it.
    pub(crate) cost: u64,
    /// The larger of `cost` and the real work, which `effort` measures.
    pub(crate) charged: u64,
}

/// Evaluates an expression, and returns the result with its cost.
pub(super) fn evaluate<'v>(
    expression: &'v Expr,
    variables: Vec<Value<'v>>,
    unbound: Option<usize>,
    cost_max: u64,
) -> (Result<Value<'v>, EvalError>, SpentCost) {
    let mut evaluator = Evaluator { stack: variables, unbound, spent: 0, max: cost_max };
    let allowance = StepAllowance::of_cost(cost_max);
    let value = evaluator.value(expression);
    super::functions::forget_patterns();
    // Charge for a deep copy, since the caller may serialize the result. This also discards a
    // result computed after the step limit was hit.
    let value = effort::copy_deep(value.as_ref().unwrap_or(&Value::Null)).and(value);
    (value, SpentCost { cost: evaluator.spent, charged: evaluator.spent.max(allowance.used()) })
}

/// The cost of a call with these arguments.
fn call_cost(model: CostModel, values: &[Value<'_>]) -> u64 {
    let size = |value: &Value<'_>| match value {
        Value::Int(count) if model.counts_numbers() => u64::try_from(*count).unwrap_or(0),
        other => other.size(),
    };
    match (model, values) {
        (CostModel::Items, [list, ..]) => list.size(),
        _ => {
            let sizes: Vec<u64> = values.iter().map(size).collect();
            cost::of_call(model, &sizes)
        }
    }
}

type Evaluated<'v> = Result<Value<'v>, EvalError>;

struct Evaluator<'v> {
    stack: Vec<Value<'v>>,
    /// The index of a variable that is declared, but has no value.
    unbound: Option<usize>,
    spent: u64,
    max: u64,
}

impl<'v> Evaluator<'v> {
    fn spend(&mut self, cost: u64) -> Result<(), EvalError> {
        self.spent = self.spent.saturating_add(cost);
        if self.spent > self.max { Err(EvalError::TooCostly) } else { Ok(()) }
    }

    fn value(&mut self, expression: &'v Expr) -> Evaluated<'v> {
        // Operations that cost nothing take a step too, because an expression can contain tens of
        // thousands of them.
        effort::take(1)?;
        match expression {
            Expr::Constant(value) => Ok(value.clone()),
            Expr::Variable(index) if self.unbound == Some(*index) => {
                Err(EvalError::message("no such attribute"))
            }
            Expr::Variable(index) => {
                self.spend(1)?;
                self.stack.get(*index).cloned().ok_or(EvalError::NoSuchOverload)
            }
            Expr::Field(operand, name, access) => self.field(operand, name, *access),
            Expr::Call(native, args, model) => {
                let mut values = Vec::with_capacity(args.len());
                for arg in args {
                    values.push(self.value(arg)?);
                }
                self.call(*native, *model, &values)
            }
            Expr::Otherwise(native, pair) => {
                let first = self.value(&pair[0])?;
                let is_needed = matches!(first, Value::Optional(None));
                let second = if is_needed { self.value(&pair[1])? } else { Value::Null };
                native(&[first, second])
            }
            Expr::And(pair) => self.both(&pair.0, &pair.1, false),
            Expr::Or(pair) => self.both(&pair.0, &pair.1, true),
            Expr::Conditional(parts) => match self.value(&parts.0)? {
                Value::Bool(true) => self.value(&parts.1),
                Value::Bool(false) => self.value(&parts.2),
                _ => Err(EvalError::NoSuchOverload),
            },
            Expr::List(items) => self.list(items),
            Expr::Map(entries) => self.map(entries),
            Expr::Quantify(quantifier, fold) => self.quantify(*quantifier, fold),
            Expr::Gather(fold, filter) => self.gather(fold, filter.as_deref()),
            Expr::GatherMap(fold, filter, whole) => {
                self.gather_map(fold, filter.as_deref(), *whole)
            }
            Expr::Sort(fold) => self.sort(fold),
            Expr::ObjectLiteral(type_name, fields) => {
                self.spend(cost::OBJECT)?;
                let mut values = Vec::with_capacity(fields.len());
                for (name, value, is_optional) in fields {
                    values.push((Arc::clone(name), self.value(value)?, *is_optional));
                }
                object_literal::build(type_name, values)
            }
            Expr::Bind(parts) => {
                let value = self.value(&parts.0)?;
                self.with(vec![value], &parts.1)
            }
            Expr::IfPresent(parts, flat) => match self.value(&parts.0)? {
                Value::Optional(None) => Ok(Value::none()),
                Value::Optional(Some(value)) => {
                    let value = self.with(vec![(*value).clone()], &parts.1)?;
                    Ok(if *flat { value } else { Value::some(value) })
                }
                _ => Err(EvalError::NoSuchOverload),
            },
        }
    }

    fn call(&mut self, native: Native, model: CostModel, values: &[Value<'v>]) -> Evaluated<'v> {
        if model == CostModel::Join {
            // `join` is charged after the call, by the size of its result, which is bounded.
            let joined = native(values)?;
            self.spend(cost::of_call(CostModel::ReadTwice, &[joined.size()]))?;
            return Ok(joined);
        }
        self.spend(call_cost(model, values))?;
        native(values)
    }

    /// Evaluates `body` with additional variables bound.
    fn with(&mut self, bound: Vec<Value<'v>>, body: &'v Expr) -> Evaluated<'v> {
        let depth = self.stack.len();
        self.stack.extend(bound);
        let value = self.value(body);
        self.stack.truncate(depth);
        value
    }

    fn field(
        &mut self,
        operand: &'v Expr,
        name: &'v Value<'static>,
        access: Access,
    ) -> Evaluated<'v> {
        let operand = self.value(operand)?;
        self.spend(u64::from(access != Access::Has))?;

        let (operand, was_optional) = match operand {
            Value::Optional(None) => {
                let absent = access == Access::Has;
                return Ok(if absent { Value::Bool(false) } else { Value::none() });
            }
            Value::Optional(Some(inner)) => ((*inner).clone(), true),
            other => (other, false),
        };

        let found = operand.selected(name)?;
        match (access, found) {
            (Access::Has, found) => Ok(Value::Bool(found.is_some())),
            (Access::Optional, found) => Ok(Value::Optional(found.map(Arc::new))),
            (Access::Get, found) if was_optional => Ok(Value::Optional(found.map(Arc::new))),
            (Access::Get, Some(value)) => Ok(value),
            (Access::Get, None) => {
                if let Value::ObjectLiteral(literal) = &operand
                    && let Value::Text(name) = name
                    && let Some(value) = literal.default_of(name)
                {
                    return Ok(value);
                }
                let Value::Text(name) = name else { return Err(EvalError::NoSuchOverload) };
                Err(EvalError::message(format!("no such key: {name}")))
            }
        }
    }

    /// `&&` and `||`: an operand that decides the result wins over an error in the other, except
    /// for `TooCostly`.
    fn both(&mut self, left: &'v Expr, right: &'v Expr, deciding: bool) -> Evaluated<'v> {
        let decides =
            |value: &Evaluated<'v>| matches!(value, Ok(Value::Bool(flag)) if *flag == deciding);
        let left = self.value(left);
        if decides(&left) || matches!(left, Err(EvalError::TooCostly)) {
            return left;
        }
        let right = self.value(right);
        if decides(&right) || matches!(right, Err(EvalError::TooCostly)) {
            return right;
        }
        match (left?, right?) {
            (Value::Bool(_), Value::Bool(_)) => Ok(Value::Bool(!deciding)),
            _ => Err(EvalError::NoSuchOverload),
        }
    }

    fn list(&mut self, items: &'v [(Expr, bool)]) -> Evaluated<'v> {
        self.spend(cost::LIST)?;
        let mut values = Vec::with_capacity(items.len());
        for (item, is_optional) in items {
            match (self.value(item)?, is_optional) {
                (value, false) => values.push(value),
                (Value::Optional(value), true) => {
                    values.extend(value.map(|value| (*value).clone()));
                }
                (_, true) => return Err(EvalError::NoSuchOverload),
            }
        }
        Ok(Value::list(values))
    }

    fn map(&mut self, entries: &'v [(Expr, Expr, bool)]) -> Evaluated<'v> {
        self.spend(cost::MAP)?;
        let mut values: Vec<(Value<'v>, Value<'v>)> = Vec::with_capacity(entries.len());
        for (key, value, is_optional) in entries {
            let key = self.value(key)?;
            let value = match (self.value(value)?, is_optional) {
                (value, false) => value,
                (Value::Optional(None), true) => continue,
                (Value::Optional(Some(value)), true) => (*value).clone(),
                (_, true) => return Err(EvalError::NoSuchOverload),
            };
            // For a duplicate key, the last value wins.
            match values.iter_mut().find(|(known, _)| known.equals(&key)) {
                Some((_, before)) => *before = value,
                None => values.push((key, value)),
            }
        }
        Ok(Value::Map(Arc::new(values)))
    }

    /// The values of the loop variables, for each iteration.
    fn each(&mut self, fold: &'v Fold) -> Result<Vec<Vec<Value<'v>>>, EvalError> {
        let range = self.value(&fold.range)?;
        let items = range.iterated(fold.two)?;
        if !fold.two {
            return Ok(items.into_iter().map(|item| vec![item]).collect());
        }
        let is_map = matches!(range, Value::Map(_) | Value::JsonMap(..) | Value::TokenMap(..));
        let pair = |(index, item): (usize, Value<'v>)| {
            if !is_map {
                return Ok(vec![Value::Int(i64::try_from(index).unwrap_or(i64::MAX)), item]);
            }
            let value = range.entry(&item)?.ok_or(EvalError::NoSuchOverload)?;
            Ok(vec![item, value])
        };
        items.into_iter().enumerate().map(pair).collect()
    }

    fn quantify(&mut self, quantifier: Quantifier, fold: &'v Fold) -> Evaluated<'v> {
        let mut failure = None;
        let mut holding = 0_usize;
        let (around, result) = quantifier.costs();
        self.spend(result)?;

        for bound in self.each(fold)? {
            let holds = match self.with(bound, &fold.body) {
                Ok(Value::Bool(holds)) => Ok(holds),
                Ok(_) => Err(EvalError::NoSuchOverload),
                Err(error) => Err(error),
            };
            // In `exists_one`, an item that does not match costs nothing extra.
            let is_free = quantifier == Quantifier::One && holds == Ok(false);
            self.spend(if is_free { 0 } else { around })?;
            match (quantifier, holds) {
                (_, Err(EvalError::TooCostly)) => return Err(EvalError::TooCostly),
                (Quantifier::All, Ok(false)) => return Ok(Value::Bool(false)),
                (Quantifier::Exists, Ok(true)) => return Ok(Value::Bool(true)),
                (Quantifier::One, Err(error)) => return Err(error),
                (_, Err(error)) => failure = Some(error),
                (_, Ok(holds)) => holding += usize::from(holds),
            }
        }

        match failure {
            Some(error) => Err(error),
            None => Ok(Value::Bool(match quantifier {
                Quantifier::All => true,
                Quantifier::Exists => false,
                Quantifier::One => holding == 1,
            })),
        }
    }

    fn gather(&mut self, fold: &'v Fold, filter: Option<&'v Expr>) -> Evaluated<'v> {
        self.spend(1)?;
        let mut items = Vec::new();
        for bound in self.each(fold)? {
            if !self.passes_filter(&bound, filter)? {
                continue;
            }
            self.spend(cost::APPENDING)?;
            items.push(self.with(bound, &fold.body)?);
        }
        Ok(Value::list(items))
    }

    /// Whether the filter, if any, is true for these loop variables.
    fn passes_filter(
        &mut self,
        bound: &[Value<'v>],
        filter: Option<&'v Expr>,
    ) -> Result<bool, EvalError> {
        let Some(filter) = filter else { return Ok(true) };
        match self.with(bound.to_vec(), filter)? {
            Value::Bool(holds) => Ok(holds),
            _ => Err(EvalError::NoSuchOverload),
        }
    }

    fn gather_map(
        &mut self,
        fold: &'v Fold,
        filter: Option<&'v Expr>,
        whole: bool,
    ) -> Evaluated<'v> {
        self.spend(1)?;
        let mut entries: Vec<(Value<'v>, Value<'v>)> = Vec::new();
        for bound in self.each(fold)? {
            if !self.passes_filter(&bound, filter)? {
                continue;
            }
            self.spend(cost::inserting(whole))?;
            let key = bound.first().cloned().ok_or(EvalError::NoSuchOverload)?;
            let value = self.with(bound, &fold.body)?;
            let added = if whole { pairs(&value)? } else { vec![(key, value)] };

            for (key, value) in added {
                // The duplicate check scans all existing entries.
                effort::take(entries.len())?;
                if entries.iter().any(|(known, _)| known.equals(&key)) {
                    let text = super::functions::text(&key).unwrap_or_default();
                    return Err(EvalError::message(format!(
                        "insert failed: key {text} already exists"
                    )));
                }
                entries.push((key, value));
            }
        }
        Ok(Value::Map(Arc::new(entries)))
    }

    fn sort(&mut self, fold: &'v Fold) -> Evaluated<'v> {
        self.spend(3)?;
        let mut keyed = Vec::new();
        for bound in self.each(fold)? {
            self.spend(cost::APPENDING)?;
            let item = bound.first().cloned().ok_or(EvalError::NoSuchOverload)?;
            keyed.push((self.with(bound, &fold.body)?, item));
        }
        let are_texts = matches!(keyed.first(), Some((Value::Text(_) | Value::Bytes(_), _)));
        self.spend(cost::of_call(CostModel::squared(are_texts), &[keyed.len() as u64]))?;
        sorted(keyed).map(Value::list)
    }
}

/// The entries of a map.
fn pairs<'v>(map: &Value<'v>) -> Result<Vec<(Value<'v>, Value<'v>)>, EvalError> {
    if !matches!(map, Value::Map(_) | Value::JsonMap(..) | Value::TokenMap(..)) {
        return Err(EvalError::NoSuchOverload);
    }
    let pair = |key: Value<'v>| {
        let value = map.entry(&key)?.ok_or(EvalError::NoSuchOverload)?;
        Ok((key, value))
    };
    map.elements()?.into_iter().map(pair).collect()
}

/// Sorts values by their keys, which must all have one type.
pub(super) fn sorted<'v>(
    mut keyed: Vec<(Value<'v>, Value<'v>)>,
) -> Result<Vec<Value<'v>>, EvalError> {
    // A mix of integers and doubles has no total order, because comparing them rounds.
    if keyed.windows(2).any(|pair| pair[0].0.type_name() != pair[1].0.type_name()) {
        return Err(EvalError::message("list elements must have the same type"));
    }
    // Go sorts a short list by insertion, so no item moves past a NaN.
    for part in keyed.split_mut(|(key, _)| key.is_nan()) {
        if part.windows(2).any(|pair| pair[0].0.order(&pair[1].0).is_none()) {
            return Err(EvalError::NoSuchOverload);
        }
        part.sort_by(|(left, _), (right, _)| left.order(right).unwrap_or(Ordering::Equal));
    }
    Ok(keyed.into_iter().map(|(_, value)| value).collect())
}
