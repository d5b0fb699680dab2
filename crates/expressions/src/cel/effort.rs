//! A limit on the real work of an evaluation, in addition to its CEL cost.
//!
//! Costs match kube-apiserver's so that the same rules are rejected, but they miss work: the cost
//! of comparing two lists depends only on their lengths, whatever they contain. So code that walks
//! or copies values counts steps of about eight bytes each, and too many steps abort the
//! evaluation. The counter is thread-local because values and functions have no access to the
//! evaluator.

use std::cell::Cell;

use super::eval::EvalError;
use super::value::Value;

/// The steps allowed for each unit of cost; ordinary rules take one or two.
const STEPS_PER_COST: u64 = 32;
const STEP_BYTES: usize = 8;

thread_local! {
    static STEPS_LEFT: Cell<u64> = const { Cell::new(u64::MAX) };
}

/// Limits the steps of this thread until it is dropped.
pub(super) struct StepAllowance {
    steps: u64,
    before: u64,
}

impl StepAllowance {
    pub(super) fn of_cost(cost_max: u64) -> Self {
        let steps = cost_max.saturating_add(1).saturating_mul(STEPS_PER_COST);
        Self { steps, before: STEPS_LEFT.replace(steps) }
    }

    /// The steps taken so far, converted to units of CEL cost.
    pub(super) fn used(&self) -> u64 {
        (self.steps - STEPS_LEFT.get()) / STEPS_PER_COST
    }
}

impl Drop for StepAllowance {
    fn drop(&mut self) {
        STEPS_LEFT.set(self.before);
    }
}

/// Counts steps. After one failure, every call fails until the evaluation ends.
pub(super) fn take(steps: usize) -> Result<(), EvalError> {
    let left = STEPS_LEFT.get().saturating_sub(steps as u64);
    STEPS_LEFT.set(left);
    if left == 0 { Err(EvalError::TooCostly) } else { Ok(()) }
}

/// Counts the steps for copying `bytes` bytes.
pub(super) fn copy(bytes: usize) -> Result<(), EvalError> {
    take(1 + bytes / STEP_BYTES)
}

/// Counts a shallow copy of a value.
pub(super) fn copy_shallow(value: &Value<'_>) -> Result<(), EvalError> {
    let each =
        if matches!(value, Value::Text(_) | Value::Bytes(_)) { 1 } else { size_of_val(value) };
    copy(each.saturating_mul(value.size() as usize))
}

/// Counts a deep copy of a computed value, as if nothing in it were shared.
pub(super) fn copy_deep(value: &Value<'_>) -> Result<(), EvalError> {
    copy_shallow(value)?;
    match value {
        Value::List(items) => items.iter().try_for_each(copy_deep),
        Value::Map(entries) => {
            entries.iter().flat_map(|(key, value)| [key, value]).try_for_each(copy_deep)
        }
        Value::ObjectLiteral(literal) => literal.fields.values().try_for_each(copy_deep),
        Value::Optional(Some(inner)) => copy_deep(inner),
        _ => Ok(()),
    }
}
