//! Applies manifests in the simple case where the store has no admission webhooks or policies yet.
//! Webhooks and policies in the manifests take effect only afterwards.

use registry::Registry;

use super::controller_waits::ControllerWaits;
use super::order::POD;
use super::{LoadPlan, Manifest, ManifestError, ManifestLoader};
use crate::start::controller_manager::StartMode;

/// Applies the plan's objects other than namespaces and CRDs. Returns the pods that have to be
/// tried again, because an authorizer delays the creation of their service account.
pub(crate) async fn apply_objects(
    loader: &ManifestLoader<'_>,
    registry: &Registry,
    plan: &LoadPlan,
    run: StartMode,
) -> Result<Vec<Manifest>, ManifestError> {
    wait_until_usable(loader, registry, &plan.foundations, run).await?;
    if plan.rules().next().is_some() {
        loader.wait_for_namespace_defaults().await;
    }

    let mut waits = ControllerWaits::new(run);
    let mut waiting_pods = Vec::new();
    for manifest in &plan.objects {
        let located = |cause| manifest.location.error(cause);
        let account = loader.wait_for_service_account(manifest.namespace());
        let lacks_account = manifest.group_kind() == POD
            && !waits.wait(registry, manifest, account).await.map_err(located)?;
        match loader.write(manifest).await {
            Err(_) if lacks_account => waiting_pods.push(manifest.clone()),
            written => written.map_err(located)?,
        }
    }

    wait_until_usable(loader, registry, &plan.objects, run).await?;
    Ok(waiting_pods)
}

/// Waits until the controllers have made these objects usable. Gives up on an object after a
/// timeout if its controller may be blocked.
async fn wait_until_usable(
    loader: &ManifestLoader<'_>,
    registry: &Registry,
    manifests: &[Manifest],
    run: StartMode,
) -> Result<(), ManifestError> {
    let mut waits = ControllerWaits::new(run);
    for manifest in manifests {
        let waited = waits.wait(registry, manifest, loader.wait_until_usable(manifest)).await;
        waited.map_err(|cause| manifest.location.error(cause))?;
    }
    Ok(())
}
