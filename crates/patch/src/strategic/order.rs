//! Orders merged lists: patched items follow the patch, and others keep their relative position.
//!
//! Upstream: `normalizeElementOrder`.

use serde_json::Value;

use super::directive::{PATCH, SET_ELEMENT_ORDER};
use super::list::key_value;
use super::lookup::ListLookup;
use super::places::{ItemIndex, identity};
use crate::{PatchError, go_text};

/// Sorts `merged`. Items that are in `patch_order` follow that order, and the other items follow
/// their order in `before`. The two groups are interleaved by their positions in `before`.
pub(super) fn enforce(
    merged: Vec<Value>,
    patch_order: &[Value],
    before: &[Value],
    lookup: ListLookup<'_>,
) -> Result<Vec<Value>, PatchError> {
    let key = lookup.merge_key();
    for item in merged.iter().chain(patch_order) {
        require_key(item, key)?;
    }

    let in_patch = ItemIndex::of(patch_order, key);
    let in_before = ItemIndex::of(before, key);
    let placed = |item: Value| IndexedItem {
        in_patch: in_patch.find(&item),
        in_before: in_before.find(&item),
        item,
    };
    let (mut patched, mut others): (Vec<IndexedItem>, Vec<IndexedItem>) =
        merged.into_iter().map(placed).partition(|placed| placed.in_patch.is_some());
    patched.sort_by_key(|placed| placed.in_patch);
    others.sort_by_key(|placed| placed.in_before);

    let mut ordered = Vec::with_capacity(patched.len() + others.len());
    let mut patched = patched.into_iter().peekable();
    for other in others {
        while let Some(placed) = patched.next_if(|placed| !other.was_before(placed)) {
            ordered.push(placed.item);
        }
        ordered.push(other.item);
    }
    ordered.extend(patched.map(|placed| placed.item));
    Ok(ordered)
}

/// An item with its indices in the patch and in the original list.
struct IndexedItem {
    in_patch: Option<usize>,
    in_before: Option<usize>,
    item: Value,
}

impl IndexedItem {
    /// Whether the original list had both items, this one first.
    fn was_before(&self, other: &Self) -> bool {
        self.in_before.zip(other.in_before).is_some_and(|(own, other)| own < other)
    }
}

/// Checks that a patch list follows its `$setElementOrder`. An empty order allows any.
pub(super) fn check(
    patch: &[Value],
    element_order: &[Value],
    lookup: ListLookup<'_>,
) -> Result<(), PatchError> {
    if element_order.is_empty() {
        return Ok(());
    }

    let key = lookup.merge_key();
    let mut expected = element_order.iter().peekable();
    let kept =
        patch.iter().filter(|item| item.get(PATCH).and_then(Value::as_str) != Some("delete"));
    for item in kept {
        // kube-apiserver skips items with any other `$patch` directive, but only while the
        // `$setElementOrder` list has items left.
        if item.get(PATCH).is_some() && expected.peek().is_some() {
            continue;
        }

        let wanted = identity(item, key);
        loop {
            let Some(listed) = expected.next() else {
                return Err(PatchError::Internal(format!(
                    "The order in patch list:\n{}\n doesn't match {SET_ELEMENT_ORDER} list:\n{}\n",
                    go_text::plain(&Value::Array(patch.to_vec())),
                    go_text::plain(&Value::Array(element_order.to_vec())),
                )));
            };
            require_key(item, key)?;
            require_key(listed, key)?;
            if identity(listed, key) == wanted {
                break;
            }
        }
    }
    Ok(())
}

fn require_key(item: &Value, key: Option<&str>) -> Result<(), PatchError> {
    match (key, item) {
        (None, _) => Ok(()),
        (Some(key), Value::Object(members)) => key_value(members, key).map(drop),
        (Some(_), other) => Err(PatchError::Internal(format!(
            "expected a map[string]interface {{}}, but received a {}",
            go_text::type_name(other)
        ))),
    }
}
