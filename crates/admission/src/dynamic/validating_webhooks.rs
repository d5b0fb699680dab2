//! Validating webhooks, called concurrently.
//!
//! Upstream: `validatingDispatcher.Dispatch` in
//! `k8s.io/apiserver/pkg/admission/plugin/webhook/validating`.

use std::sync::Arc;

use api::status::Status;
use futures_util::future::join_all;
use registry::resources::Resource;

use super::call::{CallPosition, RecordedCall};
use super::request::{Objects, Request};
use super::webhook::{AdmissionWebhook, VersionedObjects};

/// Calls the matching webhooks.
///
/// # Errors
///
/// The first rejection or failure, in webhook order.
pub(crate) async fn validate(
    webhooks: &[Arc<AdmissionWebhook>],
    request: &Request<'_>,
    objects: Objects<'_>,
) -> Result<(), Status> {
    if request.is_exempt_from_webhooks() {
        return Ok(());
    }

    let mut matched = Vec::new();
    for webhook in webhooks {
        if let Some(resource) = webhook.matches(request, objects).await? {
            matched.push((webhook, resource));
        }
    }

    // Convert before any webhook is called, so that none is called if a conversion fails. Webhooks
    // of the same version share the result.
    let mut due: Vec<(usize, _, &Resource, VersionedObjects<'_>)> =
        Vec::with_capacity(matched.len());
    for (index, (webhook, resource)) in matched.iter().enumerate() {
        if webhook.skip_if_simulated(request) {
            continue;
        }
        let versioned = match due.iter().find(|(_, _, other, _)| other.kind == resource.kind) {
            Some((.., versioned)) => versioned.clone(),
            None => VersionedObjects::new(request, resource, objects).await?,
        };
        due.push((index, *webhook, resource, versioned));
    }

    let mut responses = Vec::with_capacity(due.len());
    for (index, webhook, resource, versioned) in due {
        responses.push(async move {
            super::exemption::check_may_call(webhook)?;
            let position = CallPosition { is_mutating: false, is_second_round: false, index };
            let mut call = RecordedCall::start(webhook, request, position);
            webhook.invoke(request, resource, &versioned, &mut call).await
        });
    }
    join_all(responses).await.into_iter().try_for_each(|response| response.map(drop))
}

#[cfg(test)]
mod tests {
    use https::webhook::CredentialsByHost;
    use registry::admission::{Attributes, Operation};
    use registry::testing::TestCluster;
    use serde_json::json;

    use super::*;

    /// Validation rejects these `sideEffects` in a new configuration, but a stored one may have
    /// them.
    #[tokio::test]
    async fn a_dry_run_is_rejected_instead_of_calling_a_webhook_with_side_effects() {
        let cluster = TestCluster::start().await;
        let served = cluster.registry.served();
        let nodes = &served.stores.find("", "nodes").unwrap().resource;
        let create = Attributes::new(&cluster.registry, nodes, Operation::Create, "", "n");
        let create = Attributes { user: cluster.user.as_deref(), dry_run: true, ..create };
        let request = Request::of(&create, None).unwrap();
        let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "n" } });

        for effects in ["Some", "Unknown"] {
            let rule = json!({ "apiGroups": [""], "apiVersions": ["v1"], "resources": ["nodes"],
                "operations": ["CREATE"], "scope": "*" });
            let webhook = json!({ "name": "w", "rules": [rule], "sideEffects": effects,
                "failurePolicy": "Ignore", "namespaceSelector": {}, "objectSelector": {} });
            let configuration = json!({ "webhooks": [webhook] });
            let webhooks = AdmissionWebhook::list(&configuration, &CredentialsByHost::default());

            let objects = Objects { object: Some(&node), old: None };
            let error = Box::pin(validate(&webhooks, &request, objects)).await.unwrap_err();
            assert_eq!(error.code, 400);
            assert_eq!(error.message, "admission webhook \"w\" does not support dry run");
        }
    }
}
