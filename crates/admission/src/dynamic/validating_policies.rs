//! ValidatingAdmissionPolicies and their bindings.

mod audit;

use api::status::{Cause, Reason, Status};
use expressions::admission::{Decision, Outcome, Policy, Subject};
use serde_json::Value;

use self::audit::{Failure, Notes};
use super::bound::{self, Binding, Bound, Params};
use super::request::{Objects, Request};
use super::seen::Seen;
use registry::blocking;

/// All policies that are bound, in the order of their names.
#[derive(Debug, Default)]
pub(crate) struct Policies(Vec<Bound<Policy>>);

impl Policies {
    pub(super) fn compile(policies: &[Value], bindings: &[Value]) -> Self {
        Self(bound::compile(policies, bindings, Policy::compile))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A refusal and whose it is.
struct Denial<'p> {
    policy: &'p str,
    binding: Option<&'p str>,
    message: String,
    /// Empty if it is for the server to choose.
    reason: String,
}

/// What policies said so far of a request.
#[derive(Default)]
struct Verdict<'p> {
    /// The first refusal.
    denial: Option<Denial<'p>>,
    failures: Vec<Failure>,
}

/// Asks all policies whether a request may be done.
///
/// # Errors
///
/// The first denial, by the order of policies and bindings.
pub(crate) async fn check_policies(
    policies: &Policies,
    request: &Request<'_>,
    objects: Objects<'_>,
) -> Result<(), Status> {
    if request.is_exempt() {
        return Ok(());
    }
    let mut verdict = Verdict::default();
    for bound in &policies.0 {
        bound.check(request, objects, &mut verdict).await?;
    }
    audit::note_failures(request, &verdict.failures);
    match &verdict.denial {
        Some(denial) => Err(denied(denial, request, objects)),
        None => Ok(()),
    }
}

impl Bound<Policy> {
    async fn check<'p>(
        &'p self,
        request: &Request<'_>,
        objects: Objects<'_>,
        verdict: &mut Verdict<'p>,
    ) -> Result<(), Status> {
        let Some((resource, bindings)) = self.find(request, objects)? else { return Ok(()) };
        let seen = Seen::of(request, &resource, objects).await?;
        blocking::evaluate(|| {
            let subject = seen.subject().map_err(|why| Status::internal_error(&why))?;
            let mut notes = Notes::default();
            for binding in bindings {
                self.check_binding(binding, request, &subject, verdict, &mut notes);
            }
            notes.publish(&self.name, request);
            Ok(())
        })
        .await
    }

    fn check_binding<'p>(
        &'p self,
        binding: &'p Binding,
        request: &Request<'_>,
        subject: &Subject<'_>,
        verdict: &mut Verdict<'p>,
        notes: &mut Notes,
    ) {
        let mut decide = |subject: &Subject<'_>| {
            let outcome = self.policy.decide(subject);
            self.take(binding, request, outcome, verdict, notes);
        };
        let Some(kind) = &self.param_kind else { return decide(subject) };
        match kind.params(binding.params.as_ref(), request) {
            Ok(Params::Unbound) => decide(subject),
            Ok(Params::Found(found)) => {
                found
                    .iter()
                    .filter_map(|params| subject.with_params(Some(params)).ok())
                    .for_each(|subject| decide(&subject));
            }
            Err(_) if !self.policy.fails() => {}
            Err(error) => {
                let of_policy = error.is_of_policy();
                let whose = if of_policy { "policy" } else { "binding" };
                verdict.denial.get_or_insert(Denial {
                    policy: &self.name,
                    binding: (!of_policy).then_some(&binding.name),
                    message: format!("failed to configure {whose}: {error}"),
                    reason: String::new(),
                });
            }
        }
    }

    /// Does with decisions what the binding says.
    fn take<'p>(
        &'p self,
        binding: &'p Binding,
        request: &Request<'_>,
        outcome: Outcome,
        verdict: &mut Verdict<'p>,
        notes: &mut Notes,
    ) {
        let denial = |message, reason| Denial {
            policy: &self.name,
            binding: Some(&binding.name),
            message,
            reason,
        };
        for Decision { index, message, reason } in outcome.decisions {
            if binding.has("Warn") {
                request.warn(&format!(
                    "Validation failed for ValidatingAdmissionPolicy '{}' with binding '{}': \
                     {message}",
                    self.name, binding.name
                ));
            }
            if binding.has("Audit") {
                verdict.failures.push(Failure {
                    message: message.clone(),
                    policy: self.name.clone(),
                    binding: binding.name.clone(),
                    expression_index: index,
                    validation_actions: binding.actions.clone(),
                });
            }
            if binding.has("Deny") {
                verdict.denial.get_or_insert(denial(message, reason));
            }
        }
        for annotation in outcome.annotations {
            match annotation.value {
                Ok(value) => notes.add(annotation.key, value),
                // What cannot be noted is refused, whatever the binding says.
                Err(why) => {
                    verdict.denial.get_or_insert(denial(why, String::new()));
                }
            }
        }
    }
}

/// The answer to a request that is denied.
fn denied(denial: &Denial<'_>, request: &Request<'_>, objects: Objects<'_>) -> Status {
    let Denial { policy, binding, message, reason } = denial;
    let binding = binding.map_or(String::new(), |name| format!(" with binding '{name}'"));
    let message =
        format!("ValidatingAdmissionPolicy '{policy}'{binding} denied request: {message}");
    let resource = request.resource.group_resource();
    let mut status = Status::forbidden(resource, request.shown_name(objects.object), &message);
    let (code, reason) = match reason.as_str() {
        "Unauthorized" => (401, Reason::Unauthorized),
        "Forbidden" => (403, Reason::Forbidden),
        "RequestEntityTooLarge" => (413, Reason::RequestEntityTooLarge),
        _ => (422, Reason::Invalid),
    };
    status.code = code;
    status.reason = Some(reason);
    let cause = Cause { message, ..Cause::default() };
    status.details.get_or_insert_default().causes.push(cause);
    status
}
