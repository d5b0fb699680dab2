//! Size estimates for arguments and results.

use std::sync::Arc;

use ::cel::common::ast::operators;

use super::cost::{self, CostModel, UNKNOWN};
use super::expr::{Checked, Expr};
use super::types::{NOTHING, Type};
use super::value::Value;

/// The argument sizes that the cost model uses.
pub(super) fn sizes_of(model: CostModel, args: &[Checked]) -> Vec<u64> {
    let size = |index: usize| args.get(index).map_or(0, |arg| arg.ty.size_max());
    let item = args.first().map_or(0, |arg| arg.ty.item_size_max());
    match model {
        CostModel::Items => vec![size(0), item],
        CostModel::Join => vec![size(0), size(1), item],
        _ if model.counts_numbers() => args.iter().map(count_max).collect(),
        _ => args.iter().map(|arg| arg.ty.size_max()).collect(),
    }
}

/// The maximum size of an argument; for an integer, its maximum value.
fn count_max(arg: &Checked) -> u64 {
    match (&arg.expr, &arg.ty) {
        (Expr::Constant(Value::Int(count)), _) => u64::try_from(*count).unwrap_or(0),
        (_, Type::Int) => UNKNOWN,
        (_, other) => other.size_max(),
    }
}

/// Adds a size estimate to the result type of a call.
pub(super) fn sized(ty: Type, model: CostModel, name: &str, args: &[Checked]) -> Type {
    let sizes = sizes_of(model, args);
    let size = |index: usize| sizes.get(index).copied().unwrap_or(UNKNOWN);
    let sum = size(0).saturating_add(size(1));

    match (ty, model) {
        (Type::Text(_), _) if name == "replace" => Type::Text(replaced(args)),
        (Type::Text(_), _) if name == "strings.quote" => {
            Type::Text(size(0).saturating_mul(2).saturating_add(2))
        }
        (Type::List(_), _) if name == "split" && args.len() == 3 => {
            let count = args.last().map(count_max).filter(|count| !matches!(*count, 0 | UNKNOWN));
            Type::list(Type::Text(size(0)), count.unwrap_or(size(0)))
        }
        (Type::Text(_), CostModel::Concat) => Type::Text(sum),
        (Type::Bytes(_), CostModel::Concat) => Type::Bytes(sum),
        (Type::Text(_), CostModel::Read | CostModel::Regex) if name != "format" => {
            Type::Text(size(0))
        }
        (Type::List(list), CostModel::ReadTwice | CostModel::Regex) => {
            Type::list(Type::Text(size(0)), size(0).min(list.max))
        }
        (Type::Text(_), CostModel::Join) => Type::Text(cost::joined(&sizes)),
        (Type::List(list), CostModel::Items | CostModel::Make | CostModel::Flatten) => {
            Type::list(list.item.clone(), size(0))
        }
        (Type::List(list), CostModel::Squared | CostModel::SquaredTexts) => {
            of_sorted(&list.item, size(0))
        }
        (Type::List(list), CostModel::Slice) => Type::list(list.item.clone(), cost::sliced(&sizes)),
        (Type::List(list), CostModel::One) if name == operators::ADD => {
            Type::list(list.item.clone(), sum)
        }
        (Type::Optional(_), _) if name == "optional.none" => Type::Optional(Arc::clone(&NOTHING)),
        (ty, _) => ty,
    }
}

/// The same type with another size, if it has one.
pub(super) fn with_size(ty: Type, size: u64) -> Type {
    match ty {
        _ if ty.size_max() == size => ty,
        Type::Dyn(_, values) => Type::Dyn(size, values),
        Type::Text(_) => Type::Text(size),
        Type::Bytes(_) => Type::Bytes(size),
        Type::List(list) => Type::list(list.item.clone(), size),
        Type::Map(map) => Type::map(map.key.clone(), map.value.clone(), size),
        other => other,
    }
}

/// The type of a sorted list. kube-apiserver estimates its length as the number of comparisons.
pub(super) fn of_sorted(item: &Type, size: u64) -> Type {
    Type::list(item.clone(), size.saturating_mul(size))
}

/// The maximum length of the result of `replace`.
fn replaced(args: &[Checked]) -> u64 {
    let [text, old, new, ..] = args else { return UNKNOWN };
    let text = text.ty.size_max();
    let new = new.ty.size_max();
    let old_min = if let Expr::Constant(old) = &old.expr { old.size() } else { 0 };
    match old_min {
        // The empty string matches before each character, and at the end.
        0 => text.saturating_add(1).saturating_mul(new).saturating_add(text),
        old if new <= old => text,
        old => text.div_ceil(old).saturating_mul(new),
    }
}
