//! Times admission plugins and steps.

use std::time::Duration;

use api::status::Status;
use tokio::time::Instant;

use super::{Attributes, Operation};

/// The two steps of admission in kube-apiserver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdmissionStep {
    /// Covers the mutating plugins, and the plugins that check a request before validation.
    Admit,
    /// Covers the validating plugins and the quota check.
    Validate,
}

/// Records the runs of one plugin, or of all plugins together.
pub trait AdmissionTimer: Send + Sync {
    /// Records the duration and outcome of one call of a plugin, or of a whole admission step.
    fn observe(&self, step: AdmissionStep, operation: Operation, is_rejected: bool, took: Duration);
}

/// Times one plugin call or admission step, and records it when dropped. If the request is
/// cancelled before `end` is called, the run counts as a rejection.
pub(super) struct TimedRun<'a> {
    timer: Option<&'a dyn AdmissionTimer>,
    step: AdmissionStep,
    operation: Operation,
    since: Instant,
    is_rejected: bool,
}

impl<'a> TimedRun<'a> {
    pub(super) fn start(
        timer: Option<&'a dyn AdmissionTimer>,
        step: AdmissionStep,
        request: &Attributes<'_>,
    ) -> Self {
        // A write on behalf of a request that has already passed admission is not timed again.
        let timer = if request.is_admitted { None } else { timer };
        Self { timer, step, operation: request.operation, since: Instant::now(), is_rejected: true }
    }

    pub(super) fn end<T>(mut self, result: Result<T, Status>) -> Result<T, Status> {
        self.is_rejected = result.is_err();
        result
    }

    /// Like [`Self::end`], but records the run only if it is a rejection. This is for an additional
    /// check in a step whose success is recorded elsewhere.
    pub(super) fn record_only_if_rejected<T>(
        mut self,
        result: Result<T, Status>,
    ) -> Result<T, Status> {
        if result.is_ok() {
            self.timer = None;
        }
        result
    }
}

impl Drop for TimedRun<'_> {
    fn drop(&mut self) {
        if let Some(timer) = self.timer {
            timer.observe(self.step, self.operation, self.is_rejected, self.since.elapsed());
        }
    }
}
