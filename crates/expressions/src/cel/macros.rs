//! Macros: comprehensions, and other forms that bind variables.
//!
//! The parser expands the standard macros into folds over an accumulator. They are recognised here
//! and turned back into dedicated nodes, so that building a list does not copy it for each item.

use ::cel::IdedExpr;
use ::cel::common::ast::{CallExpr, ComprehensionExpr, Expr as Parsed, LiteralValue, operators};

use super::check::{Checker, CompileStage, undeclared};
use super::cost::{self, CostModel, UNKNOWN};
use super::expr::{Checked, Expr, Fold, Quantifier};
use super::origin::{Origin, PathStep};
use super::sizes;
use super::types::Type;

/// The name that cel-go reserves for the accumulator of a comprehension.
const ACCUMULATOR: &str = "__result__";

const OVERWRITING: &str = "iteration variable overwrites accumulator variable";
/// This macro exists only with two variables, but the parser also expands it with one.
const EXISTS_ONE: &str = "existsOne";

/// The range and the loop variables of a comprehension.
struct LoopHeader<'e> {
    range: &'e IdedExpr,
    names: Vec<&'e str>,
    /// The node at which an invalid range is reported.
    place: u64,
}

/// A checked comprehension with a range, an optional filter and a body.
struct CheckedLoop {
    range: Checked,
    /// The maximum number of iterations.
    size: u64,
    /// The type of the first variable.
    first: Type,
    filter: Option<Box<Expr>>,
    body: Checked,
    /// The cost of the filter and the body for one iteration.
    step: u64,
}

impl Checker<'_> {
    /// Checks a fold that the parser expanded from a standard macro.
    pub(super) fn comprehension(&mut self, id: u64, fold: &ComprehensionExpr) -> Option<Checked> {
        if fold.iter_var == ACCUMULATOR && !self.calls(id, EXISTS_ONE) {
            return self.note_first(CompileStage::Macros, id, OVERWRITING);
        }

        let range = &fold.iter_range;
        let each = LoopHeader { range, names: vec![&fold.iter_var], place: range.id };
        match (&fold.accu_init.expr, &fold.loop_step.expr) {
            (Parsed::Literal(LiteralValue::Boolean(_)), Parsed::Call(step)) => {
                let quantifier = if step.func_name == operators::LOGICAL_AND {
                    Quantifier::All
                } else {
                    Quantifier::Exists
                };
                self.quantify(id, &each, quantifier, step.args.get(1)?)
            }
            (Parsed::Literal(LiteralValue::Int(_)), Parsed::Call(step))
                if self.calls(id, EXISTS_ONE) =>
            {
                self.reject_unknown_macro(id, fold, step.args.first()?)
            }
            (Parsed::Literal(LiteralValue::Int(_)), Parsed::Call(step)) => {
                self.quantify(id, &each, Quantifier::One, step.args.first()?)
            }
            (Parsed::List(_), Parsed::Call(step)) if step.func_name == operators::CONDITIONAL => {
                let item = step.args.get(1).and_then(appended)?;
                self.gather(id, &each, step.args.first(), item)
            }
            (Parsed::List(_), _) => {
                let item = appended(&fold.loop_step)?;
                self.gather(id, &each, None, item)
            }
            _ => self.fail(id, "unsupported expression"),
        }
    }

    /// Reports a call that the parser expanded, but that kube-apiserver treats as an unknown
    /// function.
    fn reject_unknown_macro(
        &mut self,
        id: u64,
        fold: &ComprehensionExpr,
        body: &IdedExpr,
    ) -> Option<Checked> {
        self.check_or_error(&fold.iter_range);
        let name = &fold.iter_var;
        if !self.scope.iter().any(|(known, _)| known == name) {
            let problem = undeclared(name, self.release);
            self.note_first::<()>(CompileStage::Types, id, problem);
        }
        self.check_or_error(body);
        self.undeclared(id, EXISTS_ONE)
    }

    /// Checks a macro that the parser does not expand; `None` if the call is not a macro.
    pub(super) fn macro_call(&mut self, id: u64, call: &CallExpr) -> Option<Option<Checked>> {
        let target = call.target.as_deref()?;
        let args = call.args.as_slice();
        Some(match (call.func_name.as_str(), args) {
            ("all" | "exists" | "exists_one" | "existsOne", [first, second, body]) => {
                let quantifier = match call.func_name.as_str() {
                    "all" => Quantifier::All,
                    "exists" => Quantifier::Exists,
                    _ => Quantifier::One,
                };
                let each = self.pairs(target, first, second);
                each.and_then(|each| self.quantify(id, &each, quantifier, body))
            }
            ("transformList", [first, second, filter @ .., item]) if filter.len() < 2 => {
                let each = self.pairs(target, first, second);
                each.and_then(|each| self.gather(id, &each, filter.first(), item))
            }
            ("transformMap" | "transformMapEntry", [first, second, filter @ .., body])
                if filter.len() < 2 =>
            {
                let whole = call.func_name == "transformMapEntry";
                let each = self.pairs(target, first, second);
                each.and_then(|each| self.gather_map(id, &each, filter.first(), body, whole))
            }
            ("bind", [name, value, body])
                if self.dialect == super::Dialect::DeviceSelector
                    && matches!(&target.expr, Parsed::Ident(space) if space == "cel") =>
            {
                self.with_variable(name, value, body)
            }
            ("sortBy", [name, key]) => self.sort(id, target, name, key),
            ("optMap" | "optFlatMap", [name, body]) => {
                let flat = call.func_name == "optFlatMap";
                match &name.expr {
                    Parsed::Ident(name) => self.if_present(id, target, name, body, flat),
                    _ => {
                        let problem = format!(
                            "{}() variable name must be a simple identifier",
                            call.func_name
                        );
                        self.note(CompileStage::Macros, name.id, problem)
                    }
                }
            }
            _ => return None,
        })
    }

    /// `cel.bind(name, value, body)`, whose estimated cost is that of a fold over an empty list.
    fn with_variable(
        &mut self,
        name: &IdedExpr,
        value: &IdedExpr,
        body: &IdedExpr,
    ) -> Option<Checked> {
        let name = self.bound(name, "cel.bind() variable names must be simple identifiers")?;
        let value = self.check_or_error(value);
        self.bind(name, value.ty, Origin::Computed);
        let body = self.check_or_error(body);
        self.scope.pop();
        let cost = value.cost.saturating_add(body.cost).saturating_add(cost::LIST);
        Some(Checked { expr: Expr::Bind(Box::new((value.expr, body.expr))), ty: body.ty, cost })
    }

    /// A comprehension with two variables: index and item, or key and value.
    fn pairs<'e>(
        &mut self,
        range: &'e IdedExpr,
        first: &'e IdedExpr,
        second: &'e IdedExpr,
    ) -> Option<LoopHeader<'e>> {
        let not_simple = "argument must be a simple name";
        let names = vec![self.bound(first, not_simple)?, self.bound(second, not_simple)?];
        if names.first() == names.last() {
            let problem = format!("duplicate variable name: {}", names.first()?);
            return self.note(CompileStage::Macros, second.id, problem);
        }
        Some(LoopHeader { range, names, place: range.id })
    }

    /// The variable name that a macro argument declares.
    fn bound<'e>(&mut self, arg: &'e IdedExpr, otherwise: &str) -> Option<&'e str> {
        match &arg.expr {
            Parsed::Ident(name) if name == ACCUMULATOR => {
                self.note(CompileStage::Macros, arg.id, OVERWRITING)
            }
            Parsed::Ident(name) => Some(name),
            _ => self.note(CompileStage::Macros, arg.id, otherwise),
        }
    }

    /// Checks the range and binds the loop variables, which stay in scope. Also returns the maximum
    /// number of iterations.
    fn range(&mut self, each: &LoopHeader<'_>) -> (Checked, u64) {
        let range = self.check_or_error(each.range);
        let (first, second) = match &range.ty {
            Type::List(list) => (Type::Int, list.item.clone()),
            Type::Map(map) => (map.key.clone(), map.value.clone()),
            Type::Dyn(..) | Type::Error => (Type::anything(), Type::anything()),
            other => {
                let problem = format!(
                    "expression of type '{other}' cannot be range of a comprehension (must be list, \
                     map, or dynamic)"
                );
                self.fail::<()>(each.place, problem);
                (Type::Error, Type::Error)
            }
        };

        let size = range.ty.size_max();
        let variables = [(first, PathStep::Key), (second, PathStep::Item)]
            .map(|(ty, step)| (ty, self.below(each.range, step)));
        let skips_index = each.names.len() == 1 && matches!(range.ty, Type::List(_));
        for (name, (ty, origin)) in
            each.names.iter().zip(variables.into_iter().skip(skips_index.into()))
        {
            self.bind(name, ty, origin);
        }
        (range, size)
    }

    fn quantify(
        &mut self,
        id: u64,
        each: &LoopHeader<'_>,
        quantifier: Quantifier,
        body: &IdedExpr,
    ) -> Option<Checked> {
        let depth = self.scope.len();
        let (range, size) = self.range(each);
        let checked = match quantifier {
            Quantifier::All | Quantifier::Exists => self.check_bool_operand(body),
            Quantifier::One => self.condition(id, body, &Type::Int),
        };
        self.scope.truncate(depth);
        let (around, result) = quantifier.costs();
        let cost = fold_cost(range.cost, size, checked.cost.saturating_add(around), result);
        let two = each.names.len() == 2;
        let fold = Fold { range: range.expr, two, body: checked.expr };
        Some(Checked { expr: Expr::Quantify(quantifier, Box::new(fold)), ty: Type::Bool, cost })
    }

    fn gather(
        &mut self,
        id: u64,
        each: &LoopHeader<'_>,
        filter: Option<&IdedExpr>,
        item: &IdedExpr,
    ) -> Option<Checked> {
        let made = |_: &Type, item: &Type| Type::list(item.clone(), UNKNOWN);
        let CheckedLoop { range, size, filter, body: item, step, .. } =
            self.check_loop(id, each, filter, item, made);
        let step = step.saturating_add(cost::APPENDING);
        let cost = fold_cost(range.cost, size, step, 1).saturating_add(cost::LIST);
        let ty = Type::list(item.ty, size);
        let fold = Fold { range: range.expr, two: each.names.len() == 2, body: item.expr };
        Some(Checked { expr: Expr::Gather(Box::new(fold), filter), ty, cost })
    }

    /// Checks the range, the filter and the body. `made` derives the accumulator's type, for error
    /// messages, from the types of the first loop variable and of the body.
    fn check_loop(
        &mut self,
        id: u64,
        each: &LoopHeader<'_>,
        filter: Option<&IdedExpr>,
        body: &IdedExpr,
        made: impl Fn(&Type, &Type) -> Type,
    ) -> CheckedLoop {
        let depth = self.scope.len();
        let (range, size) = self.range(each);
        let first = self.scope.get(depth).map_or_else(Type::anything, |(_, ty)| ty.clone());
        let body = self.check_or_error(body);
        let made = made(&first, &body.ty);
        let filter = filter.map(|filter| self.condition(id, filter, &made));
        self.scope.truncate(depth);
        let filter_cost = filter.as_ref().map_or(0, |filter| filter.cost);
        let step = body.cost.saturating_add(filter_cost);
        let filter = filter.map(|filter| Box::new(filter.expr));
        CheckedLoop { range, size, first, filter, body, step }
    }

    /// Checks a map comprehension, whose body yields either values or maps to merge.
    fn gather_map(
        &mut self,
        id: u64,
        each: &LoopHeader<'_>,
        filter: Option<&IdedExpr>,
        body: &IdedExpr,
        whole: bool,
    ) -> Option<Checked> {
        let made = |key: &Type, item: &Type| match whole {
            true => item.clone(),
            false => Type::map(key.clone(), item.clone(), UNKNOWN),
        };
        let CheckedLoop { range, size, first, filter, body: item, step } =
            self.check_loop(id, each, filter, body, made);

        let ty = match (whole, &item.ty) {
            (false, _) => Type::map(first, item.ty, size),
            (true, Type::Map(_) | Type::Dyn(..)) => sizes::with_size(item.ty, size),
            (true, Type::Error) => Type::anything(),
            (true, other) => {
                let problem = format!(
                    "found no matching overload for 'cel.@mapInsert' applied to '(map(dyn, dyn), \
                     {other})'"
                );
                self.fail::<()>(id, problem);
                Type::map(Type::anything(), Type::anything(), size)
            }
        };

        let step = step.saturating_add(cost::inserting(whole));
        let cost = fold_cost(range.cost, size, step, 1).saturating_add(cost::MAP);
        let fold = Fold { range: range.expr, two: true, body: item.expr };
        Some(Checked { expr: Expr::GatherMap(Box::new(fold), filter, whole), ty, cost })
    }

    /// Checks a filter, or the predicate of `exists_one`. `so_far` is the type of the accumulator,
    /// for the error message.
    fn condition(&mut self, id: u64, parsed: &IdedExpr, so_far: &Type) -> Checked {
        let checked = self.check_or_error(parsed);
        if !matches!(checked.ty, Type::Bool) && !checked.ty.is_open() {
            let problem = format!(
                "found no matching overload for '_?_:_' applied to '({}, {so_far}, {so_far})'",
                checked.ty
            );
            self.fail::<()>(id, problem);
        }
        checked
    }

    fn sort(
        &mut self,
        id: u64,
        target: &IdedExpr,
        name: &IdedExpr,
        key: &IdedExpr,
    ) -> Option<Checked> {
        if matches!(target.expr, Parsed::Literal(_) | Parsed::Map(_) | Parsed::Struct(_)) {
            let problem = "sortBy can only be applied to a list, identifier, comprehension, call \
                           or select expression";
            return self.note(CompileStage::Macros, target.id, problem);
        }

        let names = vec![self.bound(name, "argument is not an identifier")?];
        let each = LoopHeader { range: target, names, place: id };
        let depth = self.scope.len();
        let (range, size) = self.range(&each);
        let key = self.check_or_error(key);
        self.scope.truncate(depth);

        let (
            Type::List(_) | Type::Dyn(..) | Type::Error,
            Type::Dyn(..)
            | Type::Opaque(super::types::ANY)
            | Type::Bool
            | Type::Int
            | Type::Uint
            | Type::Double
            | Type::Text(_)
            | Type::Bytes(_)
            | Type::Duration
            | Type::Timestamp
            | Type::Error,
        ) = (&range.ty, &key.ty)
        else {
            let problem = format!(
                "found no matching overload for '@sortByAssociatedKeys' applied to '{}.(list({}))'",
                range.ty, key.ty
            );
            return self.fail(id, problem);
        };

        // The estimate follows cel-go, which binds the list to a name, collects the keys and
        // charges for comparing them pairwise.
        let are_texts = matches!(key.ty, Type::Text(_) | Type::Bytes(_) | Type::Dyn(..));
        let step = key.cost.saturating_add(cost::APPENDING);
        let cost = fold_cost(range.cost, size, step, 2 * cost::LIST + 3)
            .saturating_add(cost::of_call(CostModel::squared(are_texts), &[size]));
        let fold = Fold { range: range.expr, two: false, body: key.expr };
        let ty = match range.ty {
            Type::List(list) => sizes::of_sorted(&list.item, size),
            other => other,
        };
        Some(Checked { expr: Expr::Sort(Box::new(fold)), ty, cost })
    }

    fn if_present(
        &mut self,
        id: u64,
        target: &IdedExpr,
        name: &str,
        body: &IdedExpr,
        flat: bool,
    ) -> Option<Checked> {
        let target = self.check_duplicated(target);
        let inner = match &target.ty {
            Type::Optional(inner) => (**inner).clone(),
            open if open.is_open() => Type::anything(),
            Type::Null => Type::anything(),
            other => {
                for asked in ["hasValue", "value"] {
                    let problem =
                        format!("found no matching overload for '{asked}' applied to '{other}.()'");
                    self.fail::<()>(id, problem);
                }
                Type::Error
            }
        };

        let is_known = !matches!(inner, Type::Error);
        self.bind(name, super::estimate::unwrapped(inner), Origin::Computed);
        let checked = self.check_or_error(body);
        self.scope.pop();

        let ty = match (&checked.ty, flat) {
            (Type::Optional(_), true) => checked.ty,
            (open, true) if open.is_open() => Type::anything(),
            (_, false) => Type::Optional(checked.ty.into()),
            (other, true) => {
                let condition = if is_known { Type::Bool } else { Type::Error };
                let problem = format!(
                    "found no matching overload for '_?_:_' applied to '({condition}, {other}, \
                     optional_type(dyn))'"
                );
                return self.fail(id, problem);
            }
        };

        let cost = target
            .cost
            .saturating_mul(2)
            .saturating_add(checked.cost)
            .saturating_add(cost::LIST + 2 + u64::from(!flat));
        let expr = Expr::IfPresent(Box::new((target.expr, checked.expr)), flat);
        Some(Checked { expr, ty, cost })
    }
}

/// The item in `list + [item]`.
fn appended(step: &IdedExpr) -> Option<&IdedExpr> {
    let Parsed::Call(add) = &step.expr else { return None };
    let Parsed::List(list) = &add.args.get(1)?.expr else { return None };
    list.elements.first()
}

/// The cost of a fold: the range, a step for each item, and the result.
fn fold_cost(range: u64, size: u64, step: u64, result: u64) -> u64 {
    let steps = if size == UNKNOWN { UNKNOWN } else { size.saturating_mul(step) };
    range.saturating_add(steps).saturating_add(result)
}
