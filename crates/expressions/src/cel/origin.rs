//! Finds the place in a CRD's schema from which kube-apiserver takes the size of an expression.
//!
//! kube-apiserver builds a path from an expression's field selections and indexes, and assumes that
//! the first step of the path is `self`, whatever it really is. So an item of a computed list gets
//! the size of `self`, and a field of that item gets the size of the same field of `self`.

use ::cel::IdedExpr;
use ::cel::common::ast::{Expr as Parsed, operators};
use features::Change;

use super::check::Checker;
use super::cost::UNKNOWN;
use super::sizes::with_size;
use super::types::Type;

/// The name of the first variable of a CRD rule. No other kind of expression declares it first.
const SCHEMA_ROOT: &str = "self";
/// The maximum size that kube-apiserver assumes for a timestamp or a duration in JSON.
const TIME_BYTES_MAX: u64 = 32;

#[derive(Clone)]
pub(super) enum Origin {
    /// The expression has no path.
    Computed,
    /// The expression's path leads to a schema of this type.
    Schema(Type),
    /// The expression's path does not exist in the schema.
    Outside,
}

#[derive(Clone, Copy)]
pub(super) enum PathStep<'s> {
    Field(&'s str),
    /// An item of a list, or a value of a map.
    Item,
    /// An index of a list, or a key of a map.
    Key,
}

impl Origin {
    pub(super) fn size(&self) -> Option<u64> {
        match self {
            Self::Computed | Self::Outside => None,
            Self::Schema(Type::Duration | Type::Timestamp) => Some(TIME_BYTES_MAX),
            Self::Schema(Type::Bool | Type::Int | Type::Double | Type::Object(_)) => Some(0),
            Self::Schema(other) => Some(other.size_max()),
        }
    }
}

impl Checker<'_> {
    pub(super) fn schema_root(&self) -> Option<&Type> {
        self.scope.first().filter(|(name, _)| name == SCHEMA_ROOT).map(|(_, ty)| ty)
    }

    fn root(&self) -> Origin {
        self.schema_root().cloned().map_or(Origin::Outside, Origin::Schema)
    }

    pub(super) fn origin(&self, parsed: &IdedExpr) -> Origin {
        match &parsed.expr {
            Parsed::Ident(name) => {
                let index = self.scope.iter().rposition(|(known, _)| known == name);
                let bound = index.and_then(|index| self.origins.get(&index));
                // Every name that no macro binds, even that of a type, is looked up as `self`.
                bound.cloned().unwrap_or_else(|| self.root())
            }
            _ => last_step(parsed).map_or(Origin::Computed, |(of, step)| self.below(of, step)),
        }
    }

    pub(super) fn below(&self, parent: &IdedExpr, step: PathStep<'_>) -> Origin {
        let found = match (self.origin(parent), step) {
            (Origin::Computed, PathStep::Field(_))
                if self.release.has(Change::CelRevisedEstimates) =>
            {
                return Origin::Computed;
            }
            (Origin::Computed, _) => return self.root(),
            (Origin::Schema(Type::Object(object)), PathStep::Field(name)) => {
                object.fields.get(name).map(|field| field.value_type.clone())
            }
            (Origin::Schema(Type::List(list)), PathStep::Item) => Some(list.item.clone()),
            (Origin::Schema(Type::Map(map)), PathStep::Item) => Some(map.value.clone()),
            (Origin::Schema(Type::Map(map)), PathStep::Key) => Some(map.key.clone()),
            _ => None,
        };
        found.map_or(Origin::Outside, Origin::Schema)
    }

    /// The size that the schema gives an expression. `None` if the expression has no path in the
    /// schema, or is an item whose own expression gives its size (see `has_item_expressions`).
    pub(super) fn declared_size(&self, parsed: &IdedExpr) -> Option<u64> {
        self.origin(parsed).size().filter(|_| !is_item_with_own_expression(parsed))
    }

    /// The type of an expression, with the size that the schema has at the expression's path.
    pub(super) fn with_schema_size(&self, parsed: &IdedExpr, ty: Type) -> Type {
        let has_path = matches!(parsed.expr, Parsed::Ident(_)) || last_step(parsed).is_some();
        if self.schema_root().is_none() || !has_path || is_item_with_own_expression(parsed) {
            return ty;
        }
        with_size(ty, self.origin(parsed).size().unwrap_or(UNKNOWN))
    }

    /// Declares a variable of a macro.
    pub(super) fn bind(&mut self, name: &str, ty: Type, origin: Origin) {
        self.origins.insert(self.scope.len(), origin);
        self.scope.push((name.to_owned(), ty));
    }
}

fn last_step(parsed: &IdedExpr) -> Option<(&IdedExpr, PathStep<'_>)> {
    match &parsed.expr {
        Parsed::Select(select) if !select.test => {
            Some((&select.operand, PathStep::Field(&select.field)))
        }
        Parsed::Call(call) if call.func_name == operators::INDEX => {
            Some((call.args.first()?, PathStep::Item))
        }
        _ => None,
    }
}

fn is_item_with_own_expression(parsed: &IdedExpr) -> bool {
    matches!(last_step(parsed), Some((list, PathStep::Item)) if has_item_expressions(list))
}

/// Whether a list or map is built from expressions for its items, as a literal or a list
/// comprehension is. The size of an item then comes from its expression, not from the schema.
fn has_item_expressions(parsed: &IdedExpr) -> bool {
    match &parsed.expr {
        Parsed::List(_) | Parsed::Map(_) | Parsed::Comprehension(_) => true,
        Parsed::Call(call) => match (call.func_name.as_str(), call.args.as_slice()) {
            (operators::ADD, parts) | (operators::CONDITIONAL, [_, parts @ ..]) => {
                parts.iter().all(has_item_expressions)
            }
            (name, _) => name == "transformList",
        },
        _ => false,
    }
}
