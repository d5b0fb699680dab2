//! The cost estimate of a call, with the cases in which kube-apiserver's estimate differs from the
//! formulas for the runtime cost.

use ::cel::IdedExpr;
use ::cel::common::ast::{CallExpr, operators};
use features::Change;

use super::check::Checker;
use super::cost::{self, CostModel, UNKNOWN};
use super::expr::Checked;
use super::sizes::{sizes_of, with_size};
use super::types::{self, DynValues, Type};

/// The cost of comparing two IPv6 addresses.
const ADDRESSES: u64 = 4;
/// The cost of masking an IPv6 address before a comparison.
const MASKING: u64 = 3;
/// The size of a named format in a comparison.
const FORMAT_BYTES: u64 = 64;

impl Checker<'_> {
    /// The estimated cost of a call, excluding the cost of evaluating its arguments.
    pub(super) fn estimate(
        &self,
        name: &str,
        call: &CallExpr,
        model: CostModel,
        args: &[Checked],
    ) -> u64 {
        let parsing = || match args {
            [_, Checked { ty: Type::Text(size) | Type::Dyn(size, _), .. }] => {
                cost::of_call(CostModel::Read, &[*size])
            }
            _ => 0,
        };

        match (name, args.first().map(|first| &first.ty)) {
            ("matches", _)
                if call.target.is_none() && !self.release.has(Change::CelMatchesCost) =>
            {
                1
            }
            ("charAt" | "optional.unwrap" | "unwrapOpt", _)
            | ("string", Some(Type::Text(_)))
            | ("bytes", Some(Type::Bytes(_))) => 1,
            ("containsIP", _) => parsing().saturating_add(ADDRESSES),
            ("containsCIDR", _) => parsing().saturating_add(ADDRESSES + MASKING),
            ("includes", Some(Type::Map(map))) => {
                cost::of_call(model, &[map.max, map.value.size_max()])
            }
            ("includes", Some(Type::Bool | Type::Int | Type::Double | Type::Object(_))) => {
                call.target.as_deref().and_then(|target| self.declared_size(target)).unwrap_or(1)
            }
            // Kubernetes' CEL libraries have an estimate for `==` on their types, but not for `!=`.
            (operators::EQUALS, Some(Type::Opaque(name))) => {
                let size = match *name {
                    types::FORMAT => Some(FORMAT_BYTES),
                    _ => call.args.last().and_then(|right| self.url_length(right)),
                };
                cost::of_call(CostModel::Read, &[size.unwrap_or(1)])
            }
            (operators::EQUALS | operators::NOT_EQUALS, _) => {
                let sizes =
                    call.args.iter().zip(args).map(|(parsed, arg)| self.compared(parsed, &arg.ty));
                cost::of_call(model, &Vec::from_iter(sizes))
            }
            _ => cost::of_call(model, &sizes_of(model, args)),
        }
    }

    fn compared(&self, parsed: &IdedExpr, ty: &Type) -> u64 {
        let is_rule = self.schema_root().is_some();
        self.declared_size(parsed).or_else(|| self.url_length(parsed)).unwrap_or_else(|| match ty {
            Type::Optional(inner) if is_scalar(inner) => 1,
            Type::Type(_) if is_rule && !self.release.has(Change::CelRevisedEstimates) => UNKNOWN,
            Type::Opaque(_) if is_rule => UNKNOWN,
            Type::Object(_) if is_rule => 0,
            ty => ty.size_max(),
        })
    }

    fn url_length(&self, parsed: &IdedExpr) -> Option<u64> {
        self.url_lengths.get(&parsed.id).copied()
    }

    /// Records the maximum length of a call's result if it is a URL, because the URL type carries
    /// no size.
    pub(super) fn note_url_length(&mut self, id: u64, call: &CallExpr, args: &[Checked]) {
        let length = match (call.func_name.as_str(), call.args.as_slice()) {
            ("url", _) => args.first().map(|text| text.ty.size_max()),
            (operators::CONDITIONAL, [_, then, otherwise]) => {
                self.url_length(then).zip(self.url_length(otherwise)).map(|(a, b)| a.max(b))
            }
            _ => None,
        };
        self.url_lengths.extend(length.map(|length| (id, length)));
    }

    /// The result type of a call, with the maximum size that kube-apiserver assumes for it.
    pub(super) fn resized(&self, name: &str, call: &CallExpr, ty: Type, args: &[Checked]) -> Type {
        let Some(first) = args.first() else { return ty };
        match (name, &first.ty) {
            ("value" | "orValue" | "charAt", _) | ("string", Type::Text(_)) => unwrapped(ty),
            ("string", Type::Dyn(size, _)) => Type::Text(*size),
            ("bytes", Type::Text(size)) => Type::Bytes(size.saturating_mul(4)),
            ("dyn", given) => Type::Dyn(given.size_max(), DynValues::Any),
            (_, Type::Opaque(types::URL)) if self.release.has(Change::CelRevisedEstimates) => {
                let url = call.target.as_deref();
                let length =
                    url.and_then(|url| self.url_length(url).or_else(|| self.declared_size(url)));
                let growth = if name == "getEscapedPath" { 3 } else { 1 };
                with_size(ty, length.unwrap_or(UNKNOWN).saturating_mul(growth))
            }
            _ => ty,
        }
    }
}

fn is_scalar(ty: &Type) -> bool {
    matches!(
        ty,
        Type::Bool | Type::Int | Type::Uint | Type::Double | Type::Duration | Type::Timestamp
    )
}

/// The type of a value that is taken out of an optional. Its size becomes unknown.
pub(super) fn unwrapped(ty: Type) -> Type {
    match ty {
        Type::List(list) => Type::list(list.item.clone(), UNKNOWN),
        other => with_size(other, UNKNOWN),
    }
}
