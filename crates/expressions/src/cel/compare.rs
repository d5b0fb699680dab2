//! Equality and ordering of values.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use api::json::{equal, min_size};
use serde_json::{Map, Value as Json};

use super::effort;
use super::types::ObjectType;
use super::value::Value;

impl Value<'_> {
    /// CEL equality. Numbers compare by value across types; set and map lists ignore order.
    pub(super) fn equals(&self, other: &Value<'_>) -> bool {
        if effort::copy(self.size().min(other.size()) as usize).is_err() {
            // The step limit is exceeded, so the result is discarded. `true` ends every search.
            return true;
        }

        match (self, other) {
            // `Computed` is the `variables` object, of which an evaluation has only one.
            (Value::Null, Value::Null) | (Value::Computed(_), Value::Computed(_)) => true,
            (Value::Bool(left), Value::Bool(right)) => left == right,
            (Value::Text(left), Value::Text(right)) => left == right,
            (Value::Bytes(left), Value::Bytes(right)) => left == right,
            (Value::Duration(left), Value::Duration(right)) => left == right,
            (Value::Timestamp(left), Value::Timestamp(right)) => left.utc == right.utc,
            (Value::Type(left), Value::Type(right)) => left == right,
            (Value::Optional(left), Value::Optional(right)) => match (left, right) {
                (None, None) => true,
                (Some(left), Some(right)) => left.equals(right),
                _ => false,
            },
            (Value::Quantity(left), Value::Quantity(right)) => left.value.equals(right.value),
            (Value::Url(left), Value::Url(right)) => left == right,
            (Value::Semver(left), Value::Semver(right)) => left == right,
            (Value::Ip(left), Value::Ip(right)) => left == right,
            (Value::Cidr(left, bits), Value::Cidr(right, other)) => left == right && bits == other,
            (Value::Format(left), Value::Format(right)) => left == right,
            (Value::ObjectLiteral(left), Value::ObjectLiteral(right)) => left.equals(right),
            (
                Value::Int(_) | Value::Uint(_) | Value::Double(_),
                Value::Int(_) | Value::Uint(_) | Value::Double(_),
            ) => self.order(other) == Some(Ordering::Equal),
            (
                Value::List(_) | Value::JsonList(..) | Value::TokenList(_),
                Value::List(_) | Value::JsonList(..) | Value::TokenList(_),
            ) => self.equals_list(other),
            (Value::Object(left, object), Value::Object(right, _)) => {
                // A field that is null cannot be selected, but differs from an absent one.
                left.len() == right.len()
                    && self.equals_map(other)
                    && hidden_fields_equal(left, right, object)
            }
            (
                Value::Map(_) | Value::JsonMap(..) | Value::TokenMap(..) | Value::Object(..),
                Value::Map(_) | Value::JsonMap(..) | Value::TokenMap(..) | Value::Object(..),
            ) => self.equals_map(other),
            _ => false,
        }
    }

    fn equals_list(&self, other: &Value<'_>) -> bool {
        let (Ok(left), Ok(right)) = (self.elements(), other.iterated(true)) else { return false };
        if left.len() != right.len() {
            return false;
        }

        // Order is ignored only if the left operand is a set or a map list.
        match self {
            Value::JsonList(_, list) if list.keys.is_some() => {
                equal_in_any_order(&left, &right, list.equals_subsets)
            }
            _ => left.iter().zip(&right).all(|(item, opposite)| item.equals(opposite)),
        }
    }

    fn equals_map(&self, other: &Value<'_>) -> bool {
        if self.is_token() {
            return other.is_token();
        }
        let Some(keys) = self.keys() else { return false };
        if other.keys().is_none_or(|others| others.len() != keys.len()) {
            return false;
        }
        // If `other` is a map from a token's claims, the lookup unescapes the key. Such a map with
        // a key like `a__dash__b` is therefore not equal to itself.
        keys.iter().all(|key| match (self.entry(key), other.selected(key)) {
            (Ok(Some(left)), Ok(Some(right))) => left.equals(&right),
            _ => false,
        })
    }

    /// The keys of a map, or the names of the fields that an object has.
    fn keys(&self) -> Option<Vec<Self>> {
        match self {
            Self::Object(members, object) => {
                let present = object.fields.iter();
                let has = |name: &str| members.get(name).is_some_and(|member| !member.is_null());
                let present = present.filter(|(_, field)| has(&field.json_name));
                Some(present.map(|(name, _)| Self::text(name)).collect())
            }
            Self::Map(_) | Self::JsonMap(..) | Self::TokenMap(..) => self.elements().ok(),
            _ => None,
        }
    }

    pub(super) fn is_nan(&self) -> bool {
        matches!(self, Self::Double(number) if number.is_nan())
    }

    /// Orders two values; `None` if they are not comparable.
    pub(super) fn order(&self, other: &Value<'_>) -> Option<Ordering> {
        match (self, other) {
            (Value::Int(left), Value::Int(right)) => Some(left.cmp(right)),
            (Value::Uint(left), Value::Uint(right)) => Some(left.cmp(right)),
            (Value::Int(left), Value::Uint(right)) => {
                Some(u64::try_from(*left).map_or(Ordering::Less, |left| left.cmp(right)))
            }
            (Value::Uint(_), Value::Int(_)) => other.order(self).map(Ordering::reverse),
            (Value::Double(left), Value::Double(right)) => left.partial_cmp(right),
            (Value::Double(left), Value::Int(right)) => left.partial_cmp(&(*right as f64)),
            (Value::Double(left), Value::Uint(right)) => left.partial_cmp(&(*right as f64)),
            (Value::Int(_) | Value::Uint(_), Value::Double(_)) => {
                other.order(self).map(Ordering::reverse)
            }
            (Value::Bool(left), Value::Bool(right)) => Some(left.cmp(right)),
            (Value::Text(left), Value::Text(right)) => Some(left.cmp(right)),
            (Value::Bytes(left), Value::Bytes(right)) => Some(left.cmp(right)),
            (Value::Duration(left), Value::Duration(right)) => Some(left.cmp(right)),
            (Value::Timestamp(left), Value::Timestamp(right)) => Some(left.utc.cmp(&right.utc)),
            (Value::Quantity(left), Value::Quantity(right)) => left.value.partial_cmp(&right.value),
            _ => None,
        }
    }
}

/// Whether two lists of the same length have the same items. With `accepts_subset`, `right` need
/// not have all items of `left`.
fn equal_in_any_order(left: &[Value<'_>], right: &[Value<'_>], accepts_subset: bool) -> bool {
    let mut is_matched = vec![false; left.len()];
    for (index, item) in right.iter().enumerate() {
        // Most equal lists have the same order, so the same index is tried first.
        let mut candidates = std::iter::once(index).chain(0..left.len());
        let Some(found) = candidates.find(|at| left[*at].equals(item)) else { return false };
        is_matched[found] = true;
    }

    // An unmatched item may be a duplicate in an invalid set.
    let mut unmatched = left.iter().zip(is_matched).filter(|(_, is_matched)| !is_matched);
    accepts_subset || unmatched.all(|(item, _)| right.iter().any(|other| item.equals(other)))
}

/// Whether two objects are equal in the fields that CEL cannot access, such as preserved unknown
/// fields.
fn hidden_fields_equal(
    left: &Map<String, Json>,
    right: &Map<String, Json>,
    object: &ObjectType,
) -> bool {
    let seen: BTreeSet<_> = object.fields.values().map(|field| &field.json_name).collect();
    let is_same = |name| match (left.get(name), right.get(name)) {
        (Some(left), Some(right)) => effort::copy(min_size(left)).is_err() || equal(left, right),
        _ => false,
    };
    let names = left.keys().chain(right.keys().filter(|name| !left.contains_key(*name)));
    names.filter(|name| !seen.contains(name)).all(is_same)
}
