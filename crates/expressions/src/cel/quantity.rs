//! A quantity, together with the internal representation that it would have in kube-apiserver.
//!
//! That representation is a 64-bit integer with a power of ten, or else a big decimal. A big
//! decimal is never `isInteger()`, whatever its value, so rules can see the difference.

use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use api::quantity::{Quantity, quantity_as_integer, quantity_digits};

use super::eval::EvalError;

/// A quantity. All uses of a variable share one instance, because a comparison can change its
/// representation.
#[derive(Debug)]
pub struct HeldQuantity {
    pub(super) value: Quantity,
    has_become_big: AtomicBool,
}

impl HeldQuantity {
    pub(super) fn new(value: Quantity) -> Arc<Self> {
        Arc::new(Self { value, has_become_big: false.into() })
    }

    /// The integer and its power of ten; `None` for a big decimal.
    fn digits(&self) -> Option<(i64, i32)> {
        if self.has_become_big.load(Relaxed) { None } else { quantity_digits(self.value) }
    }

    pub(super) fn as_integer(&self) -> Option<i64> {
        self.digits().and(quantity_as_integer(self.value))
    }

    /// As in kube-apiserver, `self` becomes a big decimal if `other` is one. `other` never changes.
    pub(super) fn compare(&self, other: &Self) -> Ordering {
        self.has_become_big.fetch_or(other.digits().is_none(), Relaxed);
        self.value.partial_cmp(&other.value).unwrap_or(Ordering::Equal)
    }

    /// The sum or difference. It is a big decimal if an operand is one, or if an operand overflows
    /// 64 bits when both are scaled to the same power of ten.
    pub(super) fn combine(
        &self,
        other: &Self,
        operation: fn(Quantity, Quantity) -> Quantity,
    ) -> Result<Arc<Self>, EvalError> {
        let value = operation(self.value, other.value);
        let addend = operation(Quantity::ZERO, other.value);
        // kube-apiserver never rounds a sum, so fail if this one was rounded. That shows when
        // subtracting one operand from the sum does not give the other.
        if !(value.minus(addend).equals(self.value) && value.minus(self.value).equals(addend)) {
            return Err(EvalError::TooCostly);
        }

        let fit = match (self.digits(), other.digits()) {
            (None, _) | (_, None) => false,
            (Some((0, _)), _) | (_, Some((0, _))) => true,
            (Some((left, left_power)), Some((right, right_power))) => {
                let coarser = if left_power > right_power { left } else { right };
                let factor = 10_i64.checked_pow(left_power.abs_diff(right_power));
                factor.and_then(|factor| coarser.checked_mul(factor)).is_some()
            }
        };
        Ok(Arc::new(Self { value, has_become_big: (!fit).into() }))
    }
}
