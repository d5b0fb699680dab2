//! ServiceAccount: a new pod needs its service account, and gets its token volume.
//!
//! Upstream: `Plugin.Admit` and `Plugin.Validate` in `plugin/pkg/admission/serviceaccount`.

use std::time::Duration;

use api::status::Status;
use kinds::admission::{self, DEFAULT_ACCOUNT, Refusal};
use registry::admission::{Admitting, Attributes, Mutated, Operation, Pass, Phase, Plugin};
use registry::write::random_suffix;
use serde_json::Value;

/// A new namespace gets its `default` account a moment after it is created, so pods wait for it.
const RETRY: Duration = Duration::from_millis(100);
const RETRIES: u32 = 10;

pub(crate) struct ServiceAccount;

impl Plugin for ServiceAccount {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        matches!(
            (phase, request.operation, request.subresource),
            (Phase::Mutate | Phase::Validate, Operation::Create, "")
                | (Phase::Validate, Operation::Update, "ephemeralcontainers")
        ) && request.group_kind() == ("", "Pod")
    }

    /// Checks a new pod again, because a webhook may have changed the account or added Secrets.
    /// Also checks updates of `ephemeralcontainers`.
    fn validate<'a>(&'a self, request: &'a Attributes<'a>, pod: &'a Value) -> Admitting<'a> {
        let checked = admission::account_name(pod).map_or_else(
            || admission::mirror_refusal(pod),
            |name| {
                let account = request.registry.served().object(
                    "",
                    "serviceaccounts",
                    request.namespace,
                    name,
                );
                let account =
                    account.ok_or_else(|| admission::no_such_account(request.namespace, name))?;
                admission::check_mountable_secrets(pod, &account, request.old.is_some())
            },
        );
        // kube-apiserver responds with 500 for ephemeral containers.
        let rejected = |Refusal(why)| {
            if request.old.is_some() { Status::other(why) } else { request.forbidden(pod, &why) }
        };
        Box::pin(std::future::ready(checked.map_err(rejected)))
    }

    fn mutate<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        pod: &'a mut Value,
        _: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        Box::pin(async move {
            let admitted = admit(request, pod).await;
            admitted.map(|()| Mutated::Unchanged).map_err(|why| request.forbidden(pod, &why.0))
        })
    }
}

async fn admit(request: &Attributes<'_>, pod: &mut Value) -> Result<(), Refusal> {
    let Some(name) = admission::account_name(pod) else { return admission::mirror_refusal(pod) };
    let find = || request.registry.served().object("", "serviceaccounts", request.namespace, name);
    let mut account = find();
    for _ in 0..RETRIES {
        if account.is_some() || name != DEFAULT_ACCOUNT {
            break;
        }
        tokio::time::sleep(RETRY).await;
        account = find();
    }
    let account = account.ok_or_else(|| admission::no_such_account(request.namespace, name))?;
    admission::set_account(pod, &account, &random_suffix());
    admission::check_mountable_secrets(pod, &account, false)
}
