//! The variables `claims` and `user` of JWT authenticators, whose members are found by escaped names:
//! `claims.is__dash__admin` is the claim `is-admin`.
//!
//! kube-apiserver unescapes a name in `a.b` and `a['b']`, but not in `'b' in a`, and not below the
//! variable of most loops. Rules let tokens in by these details, so they are the same here.

use std::borrow::Cow;

use serde_json::Value as Json;

use super::cost::UNKNOWN;
use super::effort;
use super::eval::EvalError;
use super::types::{ListType, MapType, Type, unescaped};
use super::value::Value;

// A value is recognized by the address of its type, because `Value` can gain no variant.
static ROOT: MapType = untyped_map();
static INNER_MAP: MapType = untyped_map();
static INNER_LIST: ListType =
    ListType { item: Type::Dyn(UNKNOWN), max: UNKNOWN, keys: None, declared: false };

const fn untyped_map() -> MapType {
    MapType { key: Type::Text(UNKNOWN), value: Type::Dyn(UNKNOWN), max: UNKNOWN }
}

impl<'v> Value<'v> {
    /// The value of `claims` or `user`.
    pub(crate) fn of_token(json: &'v Json) -> Result<Self, EvalError> {
        match json {
            Json::Object(members) => Ok(Self::JsonMap(members, &ROOT)),
            other => Self::untyped(other),
        }
    }

    /// A value inside such a variable.
    pub(super) fn in_token(json: &'v Json) -> Result<Self, EvalError> {
        match json {
            Json::Object(members) => Ok(Self::JsonMap(members, &INNER_MAP)),
            Json::Array(items) => Ok(Self::JsonList(items, &INNER_LIST)),
            scalar => Self::untyped(scalar),
        }
    }

    /// Whether this is the variable itself, which supports neither `in` nor `size`.
    pub(super) fn is_token(&self) -> bool {
        matches!(self, Self::JsonMap(_, map) if std::ptr::eq(*map, &raw const ROOT))
    }

    pub(super) fn is_token_list(&self) -> bool {
        matches!(self, Self::JsonList(_, list) if std::ptr::eq(*list, &raw const INNER_LIST))
    }

    /// Whether this is a list or map inside such a variable.
    pub(super) fn is_token_collection(&self) -> bool {
        self.is_token_list()
            || matches!(self, Self::JsonMap(_, map) if std::ptr::eq(*map, &raw const INNER_MAP))
    }

    /// What `a.b` and `a['b']` find.
    pub(super) fn selected(&self, key: &Value<'_>) -> Result<Option<Self>, EvalError> {
        let (Self::JsonMap(members, map), Value::Text(name)) = (self, key) else {
            return self.entry(key);
        };
        let name = if self.is_token() {
            unescaped(name)
        } else if std::ptr::eq(*map, &raw const INNER_MAP) {
            Some(unescaped(name).unwrap_or(Cow::Borrowed(&**name)))
        } else {
            return self.entry(key);
        };
        name.and_then(|name| members.get(&*name)).map(Self::in_token).transpose()
    }

    /// What a loop runs over. `with_index` says that it has two variables.
    pub(super) fn iterated(&self, with_index: bool) -> Result<Vec<Self>, EvalError> {
        match self {
            // Unlike a map, the variable yields its values.
            Self::JsonMap(members, _) if self.is_token() => {
                effort::copy_shallow(self)?;
                members.values().map(Self::in_token).collect()
            }
            Self::JsonList(items, _) if with_index && self.is_token_list() => {
                effort::copy_shallow(self)?;
                items.iter().map(Self::in_token).collect()
            }
            _ => self.elements(),
        }
    }
}
