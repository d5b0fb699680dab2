//! A hook that lets the server time the compilation and evaluation of CEL rules. This crate has no
//! clock of its own.

use std::any::Any;
use std::sync::OnceLock;

/// Work on the CEL rules of a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuleWork {
    /// Compiling the rules of one schema node.
    Compilation,
    /// Running all rules on one object.
    Evaluation,
}

/// Starts a timer when work begins. The returned guard is dropped when the work ends.
type StartTimer = fn(RuleWork) -> Box<dyn Any>;

static START_TIMER: OnceLock<StartTimer> = OnceLock::new();

/// Sets the function that starts timers, for the whole process. Only the first call has an effect.
pub fn time_rules_with(start: StartTimer) {
    START_TIMER.get_or_init(|| start);
}

pub(super) fn start(work: RuleWork) -> Option<Box<dyn Any>> {
    START_TIMER.get().map(|start| start(work))
}
