//! Where kube-apiserver's estimate of a call departs from the formulas of the actual cost.
//!
//! For CRD rules it looks sizes up in the schema by the path of an expression. That gives numbers,
//! booleans and objects the size 0, and the items of a computed list the size of `self`.

use ::cel::common::ast::operators;

use super::check::Checker;
use super::cost::{self, Model};
use super::expr::{Access, Checked, Expr};
use super::sizes::sizes_of;
use super::types::Type;
use super::value::Value;

/// The first variable of a CRD rule, and of no other expression.
const SCHEMA_ROOT: &str = "self";
/// The longest timestamp or duration in JSON.
const TIME_BYTES_MAX: u64 = 32;
/// The cost of comparing two IPv6 addresses, and of masking one first.
const ADDRESSES: u64 = 4;
const MASKING: u64 = 3;

impl Checker<'_> {
    /// The estimated cost of a call without that of its arguments.
    pub(super) fn estimate(
        &self,
        name: &str,
        is_member: bool,
        model: Model,
        args: &[Checked],
    ) -> u64 {
        let parsing = || match args {
            [_, Checked { ty: Type::Text(size) | Type::Dyn(size), .. }] => {
                cost::of_call(Model::Read, &[*size])
            }
            _ => 0,
        };
        match name {
            "matches" if !is_member => 1,
            "charAt" => 1,
            "containsIP" => parsing().saturating_add(ADDRESSES),
            "containsCIDR" => parsing().saturating_add(ADDRESSES + MASKING),
            operators::EQUALS | operators::NOT_EQUALS => {
                cost::of_call(model, &Vec::from_iter(args.iter().map(|arg| self.compared(arg))))
            }
            _ => cost::of_call(model, &sizes_of(model, args)),
        }
    }

    fn compared(&self, arg: &Checked) -> u64 {
        match &arg.ty {
            ty if self.is_in_schema(&arg.expr) => declared_size(ty),
            Type::Optional(inner) if is_scalar(inner) => 1,
            // The name of a type is looked up like a variable.
            _ if matches!(arg.expr, Expr::Constant(Value::Type(_))) => {
                self.schema_root().map_or(1, declared_size).min(1)
            }
            ty => ty.size_max(),
        }
    }

    fn schema_root(&self) -> Option<&Type> {
        self.scope.first().filter(|(name, _)| name == SCHEMA_ROOT).map(|(_, ty)| ty)
    }

    /// Whether the expression has a path in the schema of a CRD.
    fn is_in_schema(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Variable(index) => self.schema_root().is_some() && !self.computed.contains(index),
            Expr::Field(operand, _, Access::Get) => self.is_in_schema(operand),
            _ => false,
        }
    }

    /// The result type of a call, with the size that kube-apiserver takes it to have.
    pub(super) fn resized(&self, name: &str, ty: Type, args: &[Checked]) -> Type {
        let Some(first) = args.first() else { return ty };
        match (name, &first.ty) {
            ("value" | "orValue", _) | ("string", Type::Text(_)) => unwrapped(ty),
            ("string", Type::Dyn(size)) => Type::Text(*size),
            (operators::INDEX, Type::List(list)) if !list.declared => self.of_computed_item(ty),
            _ => ty,
        }
    }

    fn of_computed_item(&self, ty: Type) -> Type {
        match (ty, self.schema_root()) {
            (Type::Text(size), Some(root)) => Type::Text(declared_size(root).min(size)),
            (ty, _) => ty,
        }
    }

    /// Declares a loop variable over a range.
    pub(super) fn bind_item(&mut self, name: &str, ty: Type, range: &Expr) {
        let is_declared = self.is_in_schema(range);
        let ty = if is_declared { ty } else { self.of_computed_item(ty) };
        self.bind(name, ty, is_declared);
    }

    /// Declares a variable of a macro.
    pub(super) fn bind(&mut self, name: &str, ty: Type, is_in_schema: bool) {
        let index = self.scope.len();
        if is_in_schema {
            self.computed.remove(&index);
        } else {
            self.computed.insert(index);
        }
        self.scope.push((name.to_owned(), ty));
    }
}

fn is_scalar(ty: &Type) -> bool {
    matches!(
        ty,
        Type::Bool | Type::Int | Type::Uint | Type::Double | Type::Duration | Type::Timestamp
    )
}

fn declared_size(ty: &Type) -> u64 {
    match ty {
        Type::Duration | Type::Timestamp => TIME_BYTES_MAX,
        Type::Bool | Type::Int | Type::Double | Type::Object(_) => 0,
        Type::Optional(inner) => declared_size(inner),
        other => other.size_max(),
    }
}

/// The type of what is taken out of an optional: the length of a string or list is lost.
pub(super) fn unwrapped(ty: Type) -> Type {
    match ty {
        Type::Text(_) => Type::Text(cost::UNKNOWN),
        Type::List(list) => Type::list(list.item.clone(), cost::UNKNOWN),
        other => other,
    }
}
