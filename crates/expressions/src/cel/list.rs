//! List operations that respect `x-kubernetes-list-type`.

use super::effort;
use super::eval::{EvalError, bounded};
use super::types::ListType;
use super::value::Value;

/// Concatenates two lists. If the left one is a set or a map list, an item on the right replaces an
/// item that is equal or has the same keys.
pub(super) fn concatenated<'v>(
    left: &Value<'v>,
    right: &Value<'v>,
) -> Result<Value<'v>, EvalError> {
    let mut items = left.elements()?;
    let others = right.elements()?;
    bounded(items.len().saturating_add(others.len()))?;
    let keys = match left {
        Value::JsonList(_, ListType { keys, .. }) => keys.as_deref(),
        _ => None,
    };
    for other in others {
        effort::take(1)?;
        match keys.and_then(|keys| items.iter().position(|item| same_item(keys, item, &other))) {
            Some(at) => items[at] = other,
            None => items.push(other),
        }
    }
    Ok(Value::list(items))
}

fn same_item(keys: &[String], left: &Value<'_>, right: &Value<'_>) -> bool {
    if keys.is_empty() {
        return left.equals(right);
    }
    keys.iter().all(|key| {
        let name = Value::text(&super::escaped(key).unwrap_or_default());
        match (left.entry(&name), right.entry(&name)) {
            (Ok(Some(left)), Ok(Some(right))) => left.equals(&right),
            (Ok(None), Ok(None)) => true,
            _ => false,
        }
    })
}

/// The item at an index; `None` if there is none.
pub(super) fn item<'v>(list: &Value<'v>, index: i64) -> Result<Option<Value<'v>>, EvalError> {
    let Ok(index) = usize::try_from(index) else { return Ok(None) };
    match list {
        Value::List(items) => Ok(items.get(index).cloned()),
        Value::TokenList(items) => items.get(index).map(Value::in_token).transpose(),
        Value::JsonList(items, list) => {
            items.get(index).map(|item| Value::of_json(item, &list.item)).transpose()
        }
        _ => Err(EvalError::NoSuchOverload),
    }
}
