//! List functions.

use std::cmp::Ordering;

use super::{Evaluated, mismatch, operators};
use crate::cel::eval::{EvalError, bounded, sorted};
use crate::cel::value::Value;

fn items<'v>(args: &[Value<'v>]) -> Result<Vec<Value<'v>>, EvalError> {
    match args.first() {
        Some(list @ (Value::List(_) | Value::JsonList(..) | Value::TokenList(_))) => {
            list.elements()
        }
        _ => Err(EvalError::NoSuchOverload),
    }
}

/// The items of a list, for a function whose overload depends on the type of the first item. Fails
/// if that item is null.
fn typed_items<'v>(args: &[Value<'v>], call: &'static str) -> Result<Vec<Value<'v>>, EvalError> {
    let items = items(args)?;
    match items.first() {
        Some(Value::Null) => Err(EvalError::NotApplicable(call)),
        _ => Ok(items),
    }
}

/// Orders two items for `isSorted`, `min` and `max`. These ignore a comparison that fails, as with
/// NaN, unless an item's type has no order at all.
fn order_or_equal(left: &Value<'_>, right: &Value<'_>) -> Result<Ordering, EvalError> {
    let has_order = |item: &Value<'_>| item.is_nan() || item.order(item).is_some();
    match left.order(right) {
        Some(order) => Ok(order),
        None if has_order(left) && has_order(right) => Ok(Ordering::Equal),
        None => Err(EvalError::NoSuchOverload),
    }
}

pub(super) fn is_sorted<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    for pair in typed_items(args, "isSorted(list)")?.windows(2) {
        if order_or_equal(&pair[0], &pair[1])?.is_gt() {
            return Ok(Value::Bool(false));
        }
    }
    Ok(Value::Bool(true))
}

pub(super) fn sum<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let items = typed_items(args, "sum(list)")?;
    let Some((first, rest)) = items.split_first() else { return Ok(Value::Int(0)) };
    rest.iter().try_fold(first.clone(), |sum, item| operators::add(&[sum, item.clone()]))
}

fn extreme<'v>(items: &[Value<'v>], name: &str, wanted: Ordering) -> Evaluated<'v> {
    let Some((first, rest)) = items.split_first() else {
        return Err(EvalError::message(format!("{name} called on empty list")));
    };
    let mut found = first;
    for item in rest {
        if order_or_equal(item, found)? == wanted {
            found = item;
        }
    }
    Ok(found.clone())
}

pub(super) fn min<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    extreme(&typed_items(args, "min(list)")?, "min", Ordering::Less)
}

pub(super) fn max<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    extreme(&typed_items(args, "max(list)")?, "max", Ordering::Greater)
}

fn position(found: Option<usize>) -> Value<'static> {
    Value::Int(found.map_or(-1, |found| i64::try_from(found).unwrap_or(i64::MAX)))
}

pub(super) fn index_of<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [_, item] = args else { return mismatch() };
    if matches!(args, [Value::Text(_), _]) {
        return super::strings::index_of(args);
    }
    Ok(position(items(args)?.iter().position(|each| each.equals(item))))
}

pub(super) fn last_index_of<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [_, item] = args else { return mismatch() };
    if matches!(args, [Value::Text(_), _]) {
        return super::strings::last_index_of(args);
    }
    Ok(position(items(args)?.iter().rposition(|each| each.equals(item))))
}

fn both<'v>(args: &[Value<'v>]) -> Result<[Vec<Value<'v>>; 2], EvalError> {
    Ok([items(args)?, items(args.get(1..).unwrap_or_default())?])
}

fn has(list: &[Value<'_>], item: &Value<'_>) -> bool {
    list.iter().any(|each| each.equals(item))
}

/// `includes`: whether a list contains the item, or whether a value that is not a list equals it.
pub(super) fn includes<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::List(_) | Value::JsonList(..) | Value::TokenList(_), item] => {
            Ok(Value::Bool(has(&items(args)?, item)))
        }
        [value, item] => Ok(Value::Bool(value.equals(item))),
        _ => mismatch(),
    }
}

pub(super) fn contains<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [list, part] = both(args)?;
    Ok(Value::Bool(part.iter().all(|item| has(&list, item))))
}

pub(super) fn equivalent<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [left, right] = both(args)?;
    let same =
        left.iter().all(|item| has(&right, item)) && right.iter().all(|item| has(&left, item));
    Ok(Value::Bool(same))
}

pub(super) fn intersects<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [left, right] = both(args)?;
    Ok(Value::Bool(left.iter().any(|item| has(&right, item))))
}

pub(super) fn first<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    end(args, |_| 0)
}

pub(super) fn last<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    end(args, |size| size - 1)
}

/// The item at `index(size)` of a list, as an optional.
fn end<'v>(args: &[Value<'v>], index: fn(i64) -> i64) -> Evaluated<'v> {
    let [list] = args else { return mismatch() };
    let item = crate::cel::list::item(list, index(i64::try_from(list.size()).unwrap_or(0)))?;
    Ok(item.map_or_else(Value::none, Value::some))
}

pub(super) fn reverse<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let mut items = items(args)?;
    items.reverse();
    Ok(Value::list(items))
}

pub(super) fn slice<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [_, Value::Int(from), Value::Int(to)] = args else { return mismatch() };
    let items = items(args)?;
    let refuse =
        |why: String| Err(EvalError::message(format!("cannot slice({from}, {to}), {why}")));
    if *from < 0 || *to < 0 {
        return refuse("negative indexes not supported".to_owned());
    }
    if from > to {
        return refuse("start index must be less than or equal to end index".to_owned());
    }
    let range = usize::try_from(*from).ok().zip(usize::try_from(*to).ok());
    match range.and_then(|(from, to)| items.get(from..to)) {
        Some(part) => Ok(Value::list(part.to_vec())),
        None => refuse("list is length ".to_owned() + &items.len().to_string()),
    }
}

pub(super) fn flatten<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let depth = match args {
        [_] => 1,
        [_, Value::Int(depth)] if *depth < 0 => {
            return Err(EvalError::message("level must be non-negative"));
        }
        [_, Value::Int(depth)] => *depth,
        _ => return mismatch(),
    };

    let mut flat = Vec::new();
    let mut open = vec![(items(args)?.into_iter(), depth)];
    while let Some((rest, depth)) = open.last_mut() {
        let depth = *depth;
        match rest.next() {
            Some(list @ (Value::List(_) | Value::JsonList(..) | Value::TokenList(_)))
                if depth > 0 =>
            {
                open.push((list.elements()?.into_iter(), depth - 1));
            }
            Some(other) => {
                bounded(flat.len() + 1)?;
                flat.push(other);
            }
            None => {
                open.pop();
            }
        }
    }
    Ok(Value::list(flat))
}

pub(super) fn distinct<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let mut distinct: Vec<Value<'v>> = Vec::new();
    for item in items(args)? {
        if !has(&distinct, &item) {
            distinct.push(item);
        }
    }
    Ok(Value::list(distinct))
}

pub(super) fn sort<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let keyed = items(args)?.into_iter().map(|item| (item.clone(), item)).collect();
    sorted(keyed).map(Value::list)
}

/// `lists.range`. The cost is charged before the call, by the item count.
pub(super) fn range<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Int(count)] = args else { return mismatch() };
    bounded(usize::try_from(*count).unwrap_or(0))?;
    Ok(Value::list((0..*count).map(Value::Int).collect()))
}

/// Like [`range`], but a negative count is an error.
pub(in crate::cel) fn strict_range<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Int(count)] if *count < 0 => {
            Err(EvalError::message(format!("lists.range: size must be non-negative, got {count}")))
        }
        _ => range(args),
    }
}
