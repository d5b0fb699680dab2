//! The variables `claims` and `user` of JWT authenticators, whose members are found by escaped names:
//! `claims.is__dash__admin` is the claim `is-admin`.
//!
//! kube-apiserver unescapes a name in `a.b` and `a['b']`, but not in `'b' in a`, and not below the
//! variable of most loops. Rules let tokens in by these details, so they are the same here.

use std::borrow::Cow;

use serde_json::Value as Json;

use super::effort;
use super::eval::EvalError;
use super::types::unescaped;
use super::value::Value;

/// Where a map is in a token.
#[derive(Debug, Clone, Copy)]
pub enum Level {
    /// It is `claims` or `user` itself.
    Variable,
    /// It is below that variable.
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

    /// A value inside such a variable.
    pub(super) fn in_token(json: &'v Json) -> Result<Self, EvalError> {
        match json {
            Json::Object(members) => Ok(Self::TokenMap(members, Level::Inside)),
            Json::Array(items) => Ok(Self::TokenList(items)),
            scalar => Self::untyped(scalar),
        }
    }

    /// Whether this is the variable itself, which supports neither `in` nor `size`.
    pub(super) fn is_token(&self) -> bool {
        matches!(self, Self::TokenMap(_, Level::Variable))
    }

    /// What `a.b` and `a['b']` find.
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

    /// What a loop runs over. `with_index` says that it has two variables.
    pub(super) fn iterated(&self, with_index: bool) -> Result<Vec<Self>, EvalError> {
        match self {
            // Unlike a map, the variable yields its values.
            Self::TokenMap(members, Level::Variable) => {
                effort::copy_shallow(self)?;
                members.values().map(Self::in_token).collect()
            }
            Self::TokenList(items) if with_index => {
                effort::copy_shallow(self)?;
                items.iter().map(Self::in_token).collect()
            }
            // kube-apiserver yields the values in the order of their declaration, which is not kept.
            Self::Computed(_) => Err(EvalError::TooCostly),
            _ => self.elements(),
        }
    }
}
