//! What admission reports for metrics.

use std::collections::BTreeSet;
use std::time::Duration;

use kinds::admission::pod_security::Standard;
use registry::admission::{AdmissionTimer, Operation};

/// Receives the measurements of admission.
pub trait Observer: std::fmt::Debug + Send + Sync {
    /// Returns the timer for one plugin, or with `None` the timer for whole admission steps.
    fn timer(&self, plugin: Option<&'static str>) -> Box<dyn AdmissionTimer>;
    /// Records a call to a webhook.
    fn webhook_called(&self, call: &WebhookCall<'_>);
    /// Records a validation that did not pass, or a mutation.
    fn policy_checked(&self, check: &PolicyCheck<'_>);
    /// Called after a webhook configuration, policy or binding was changed or deleted, with the
    /// names of all webhooks, policies and bindings that remain. The metric series of any other
    /// name can be dropped.
    fn configured(&self, names: &BTreeSet<&str>);
    /// The counter of PodSecurity. Only an enabled plugin asks for it.
    fn pod_security(&self) -> Box<dyn PodSecurityCounter>;
}

/// Counts what PodSecurity does.
pub trait PodSecurityCounter: Send + Sync {
    /// Records one event. A request can cause several.
    fn count(&self, event: PodSecurityEvent, request: PodSecurityRequest<'_>);
}

/// What PodSecurity did with a pod or a pod template.
#[derive(Debug, Clone, Copy)]
pub enum PodSecurityEvent {
    /// A Pod Security Standard was evaluated. In the modes `audit` and `warn`, only violations are
    /// reported.
    Evaluated {
        /// `enforce`, `audit` or `warn`.
        mode: &'static str,
        /// The standard of that mode.
        standard: Standard,
        /// Whether the pod meets it.
        is_allowed: bool,
    },
    /// The user, namespace or RuntimeClass is exempt.
    Exempt,
    /// The namespace is missing, or has invalid labels.
    Failed {
        /// Whether nothing could be evaluated.
        is_fatal: bool,
    },
}

/// A request that PodSecurity has seen.
#[derive(Debug, Clone, Copy)]
pub struct PodSecurityRequest<'a> {
    /// Whether it is a create, not an update.
    pub is_create: bool,
    /// Whether it is for a pod, not for an object with a pod template.
    pub is_pod: bool,
    /// Empty for the main resource.
    pub subresource: &'a str,
}

/// A call to a webhook that has ended.
#[derive(Debug, Clone, Copy)]
pub struct WebhookCall<'a> {
    /// The webhook's name.
    pub name: &'a str,
    /// Whether it is a mutating webhook.
    pub is_mutating: bool,
    /// Whether its `failurePolicy` is `Fail`.
    pub fails_closed: bool,
    /// The operation of the request.
    pub operation: Operation,
    /// How the call ended.
    pub ending: CallEnding,
    /// The duration of the call.
    pub took: Duration,
}

/// How a call to a webhook ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallEnding {
    /// The webhook allowed the request.
    Allowed,
    /// The webhook rejected the request with this HTTP status code.
    Denied(u16),
    /// The call failed with this code, so `failurePolicy` decides. Also reported, with 503, if the
    /// API request times out during the call.
    Failed(u16),
    /// The client disconnected before the call ended.
    Cancelled,
    /// The server rejected the request, as when the patch does not apply.
    Internal,
}

/// The result of one expression of a policy.
#[derive(Debug, Clone, Copy)]
pub struct PolicyCheck<'a> {
    /// The policy's name.
    pub policy: &'a str,
    /// The binding's name.
    pub binding: &'a str,
    /// `allow`, `audit`, `deny` or `warn`; `None` for a mutation.
    pub action: Option<&'static str>,
    /// Why the expression did not pass.
    pub error: Option<&'a str>,
    /// The duration of the evaluation.
    pub took: Duration,
}
