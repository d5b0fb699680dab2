//! Merging lists.
//!
//! Upstream: `mergeSlice`.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::directive::{PATCH, unknown_directive};
use super::lookup::{ListLookup, SchemaLookup};
use super::places::{ItemIdentity, ItemIndex, identity};
use super::{map, order};
use crate::{PatchError, go_text};

/// Merges or replaces a list, according to its patch strategy.
pub(super) fn merge(
    target: Vec<Value>,
    patch: Vec<Value>,
    lookup: ListLookup<'_>,
) -> Result<Vec<Value>, PatchError> {
    if lookup.merge.is_none() {
        return Ok(patch);
    }
    if target.is_empty() && patch.is_empty() {
        return Ok(target);
    }

    if !are_maps(&[&target, &patch])? {
        let merged = merge_scalars(&target, &patch);
        return order::enforce(merged, &patch, &target, lookup);
    }

    let key = lookup.merge_key().ok_or_else(|| no_merge_key_declared(lookup.item))?;
    let (target, patch) = apply_item_directives(target, patch, key)?;
    let merged = merge_maps(target.clone(), &patch, key, lookup.item)?;
    order::enforce(merged, &patch, &target, lookup)
}

/// The list that `$setElementOrder` treats as the stored order. kube-apiserver merges the patch in
/// place before it reads that order, so new items fill the slots that deleted items leave at the
/// end of the slice. These new items then count as stored.
pub(super) fn stored_order(
    target: Vec<Value>,
    patch: &[Value],
    lookup: ListLookup<'_>,
) -> Result<Vec<Value>, PatchError> {
    let deletes = patch.iter().any(|item| item[PATCH] == "delete");
    let Some(key) = lookup.merge_key().filter(|_| deletes) else { return Ok(target) };

    let length = target.len();
    let (mut order, patch) = apply_item_directives(target, patch.to_vec(), key)?;
    let mut places = ItemIndex::of(&order, Some(key));
    for item in patch {
        if order.len() < length && places.find(&item).is_none() {
            places.add(&item, order.len());
            order.push(item);
        }
    }
    Ok(order)
}

/// `$deleteFromPrimitiveList`: the list without the given scalars.
pub(super) fn delete(
    target: Vec<Value>,
    deleted: Vec<Value>,
    lookup: ListLookup<'_>,
) -> Result<Vec<Value>, PatchError> {
    if target.is_empty() && deleted.is_empty() {
        return Ok(target);
    }
    if are_maps(&[&target, &deleted])? {
        let by_key = lookup.merge_key().ok_or_else(|| no_merge_key_declared(lookup.item))?;
        let (target, deleted) = apply_item_directives(target, deleted, by_key)?;
        return merge_maps(target, &deleted, by_key, lookup.item);
    }
    let deleted: BTreeSet<ItemIdentity> = deleted.iter().map(|item| identity(item, None)).collect();
    Ok(target.into_iter().filter(|item| !deleted.contains(&identity(item, None))).collect())
}

fn no_merge_key_declared(item: SchemaLookup<'_>) -> PatchError {
    PatchError::Internal(format!("cannot merge lists without merge key for {}", item.kind()))
}

/// Whether the items of the lists are maps. Fails unless all items have the same type.
pub(super) fn are_maps(lists: &[&[Value]]) -> Result<bool, PatchError> {
    let mut items = lists.iter().flat_map(|list| list.iter());
    let Some(first) = items.next() else {
        return Err(PatchError::Internal("no elements in any of the given slices".to_owned()));
    };

    if first.is_array() {
        return Err(PatchError::Unprocessable("lists of lists are not supported".to_owned()));
    }

    let first_type = go_text::type_name(first);
    if first.is_null() || items.any(|item| go_text::type_name(item) != first_type) {
        let shown: Vec<String> =
            lists.iter().map(|list| go_text::plain(&Value::Array(list.to_vec()))).collect();
        return Err(PatchError::Internal(format!(
            "list element types are not identical: [{}]",
            shown.join(" ")
        )));
    }
    Ok(first.is_object())
}

fn merge_scalars(target: &[Value], patch: &[Value]) -> Vec<Value> {
    let mut seen = BTreeSet::new();
    let is_new = |item: &&Value| seen.insert(identity(item, None));
    target.iter().chain(patch).filter(is_new).cloned().collect()
}

/// Applies the `$patch` directives of list items. Returns the remaining target items, and the patch
/// items that are still to be merged.
fn apply_item_directives(
    mut target: Vec<Value>,
    patch: Vec<Value>,
    key: &str,
) -> Result<(Vec<Value>, Vec<Value>), PatchError> {
    let mut plain = Vec::with_capacity(patch.len());
    let mut deleted = BTreeSet::new();
    let mut replace = false;

    for item in patch {
        let Value::Object(members) = item else {
            plain.push(item);
            continue;
        };
        let Some(directive) = members.get(PATCH) else {
            plain.push(Value::Object(members));
            continue;
        };
        match directive.as_str() {
            Some("delete") => {
                key_value(&members, key)?;
                deleted.insert(identity(&Value::Object(members), Some(key)));
            }
            Some("replace") => replace = true,
            Some("merge") => {
                return Err(PatchError::Internal(
                    "merging lists cannot yet be specified in the patch".to_owned(),
                ));
            }
            _ => return Err(unknown_directive(members)),
        }
    }

    if !deleted.is_empty() {
        target.retain(|item| !deleted.contains(&identity(item, Some(key))));
    }
    Ok(if replace { (plain, Vec::new()) } else { (target, plain) })
}

fn merge_maps(
    mut target: Vec<Value>,
    patch: &[Value],
    key: &str,
    item: SchemaLookup<'_>,
) -> Result<Vec<Value>, PatchError> {
    let mut places = ItemIndex::of(&target, Some(key));
    for patched in patch {
        let Value::Object(members) = patched else { continue };
        key_value(members, key)?;
        match places.find(patched).and_then(|place| target.get_mut(place)) {
            Some(Value::Object(before)) => {
                *before = map::merge(std::mem::take(before), members.clone(), item)?;
            }
            _ => {
                places.add(patched, target.len());
                target.push(patched.clone());
            }
        }
    }
    Ok(target)
}

/// The value of an item's merge key.
pub(super) fn key_value<'v>(
    members: &'v Map<String, Value>,
    key: &str,
) -> Result<&'v Value, PatchError> {
    members.get(key).ok_or_else(|| {
        let map = go_text::plain(&Value::Object(members.clone()));
        PatchError::Internal(format!("map: {map} does not contain declared merge key: {key}"))
    })
}
