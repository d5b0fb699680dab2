//! The variables `claims` and `user` of JWT authenticators, whose fields are selected by escaped
//! names: `claims.is__dash__admin` is the claim `is-admin`.
//!
//! kube-apiserver unescapes `b` in `a.b` and `a['b']`, but not in `'b' in a`. In most
//! comprehensions it does not unescape the fields of a loop variable either. These details decide
//! which tokens a rule accepts, so they are reproduced here.

use std::borrow::Cow;

use serde_json::Value as Json;

use super::effort;
use super::eval::EvalError;
use super::types::unescaped;
use super::value::Value;

/// Where a map is in a token.
#[derive(Debug, Clone, Copy)]
pub enum Level {
    /// The map is `claims` or `user` itself.
    Variable,
    /// The map is nested inside `claims` or `user`.
    Inside,
}

impl<'v> Value<'v> {
    /// The value of `claims` or `user`.
    pub(crate) fn of_token(json: &'v Json) -> Result<Self, EvalError> {
        match json {
            Json::Object(members) => Ok(Self::TokenMap(members, Level::Variable)),
            other => Self::untyped(other),
        }
    }

    /// A value nested inside `claims` or `user`.
    pub(super) fn in_token(json: &'v Json) -> Result<Self, EvalError> {
        match json {
            Json::Object(members) => Ok(Self::TokenMap(members, Level::Inside)),
            Json::Array(items) => Ok(Self::TokenList(items)),
            scalar => Self::untyped(scalar),
        }
    }

    /// Whether this is `claims` or `user` itself, which supports neither `in` nor `size`.
    pub(super) fn is_token(&self) -> bool {
        matches!(self, Self::TokenMap(_, Level::Variable))
    }

    /// The result of `a.b` or `a['b']`. Inside `claims` and `user`, the name is unescaped first.
    pub(super) fn selected(&self, key: &Value<'_>) -> Result<Option<Self>, EvalError> {
        let (Self::TokenMap(members, level), Value::Text(name)) = (self, key) else {
            return self.entry(key);
        };
        let name = match level {
            Level::Variable => unescaped(name),
            Level::Inside => Some(unescaped(name).unwrap_or(Cow::Borrowed(&**name))),
        };
        name.and_then(|name| members.get(&*name)).map(Self::in_token).transpose()
    }

    /// The values that a comprehension iterates over. `with_index` is set if it has two variables.
    pub(super) fn iterated(&self, with_index: bool) -> Result<Vec<Self>, EvalError> {
        match self {
            // Unlike a map, `claims` or `user` yields its values instead of its keys.
            Self::TokenMap(members, Level::Variable) => {
                effort::copy_shallow(self)?;
                members.values().map(Self::in_token).collect()
            }
            Self::TokenList(items) if with_index => {
                effort::copy_shallow(self)?;
                items.iter().map(Self::in_token).collect()
            }
            // kube-apiserver iterates over a policy's `variables` in declaration order. That order
            // is not kept here, so fail as if a limit were hit.
            Self::Computed(_) => Err(EvalError::TooCostly),
            _ => self.elements(),
        }
    }
}
