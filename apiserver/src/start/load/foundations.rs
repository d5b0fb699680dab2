//! Applies namespaces and CRDs before the controllers start.
//!
//! Decoding and validating an operator's CRDs is most of the work of such a start, so several CRDs
//! are applied at once. The outcome is that of applying them one by one: they are stored in order,
//! warnings and errors are reported in order, and nothing is stored after a rejected manifest.

use std::collections::VecDeque;

use registry::write::CommitPermit;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::apply::ManifestAction;
use super::order::CRD;
use super::response::LoadResponse;
use super::{Manifest, ManifestError, ManifestLoader};

/// A large CRD holds up the commits of those after it. With more requests than threads, the other
/// threads have work meanwhile.
const REQUESTS_PER_THREAD: usize = 2;

/// A CRD whose request runs as a task.
struct RunningApply<'a> {
    manifest: &'a Manifest,
    grant: watch::Sender<bool>,
    response: AbortOnDropHandle<LoadResponse>,
}

/// Applies the manifests, and stops at the first that is rejected. The store must have no webhooks
/// or policies, which could observe that the requests overlap.
pub(crate) async fn apply_foundations(
    loader: &ManifestLoader<'_>,
    mut manifests: &[Manifest],
) -> Result<(), ManifestError> {
    while !manifests.is_empty() {
        let independent = manifests.iter().take_while(|it| is_independent_crd(loader, it)).count();
        let (next, rest) = manifests.split_at(independent.max(1));
        if independent > 1 {
            apply_concurrently(loader, next).await?;
        } else {
            loader.apply(next).await?;
        }
        manifests = rest;
    }
    Ok(())
}

/// Whether this is a CRD that is sent as it is, whatever the manifests before it have stored.
fn is_independent_crd(loader: &ManifestLoader<'_>, manifest: &Manifest) -> bool {
    manifest.group_kind() == CRD
        && !manifest.needs_adapting()
        && loader.api_service_of(manifest.api_version(), manifest.kind()).is_none()
}

async fn apply_concurrently(
    loader: &ManifestLoader<'_>,
    crds: &[Manifest],
) -> Result<(), ManifestError> {
    let running_max = REQUESTS_PER_THREAD * tasks::parallelism();
    let mut running = VecDeque::<RunningApply<'_>>::new();
    for manifest in crds {
        // A second apply of a CRD must start from the result of the first.
        while running.len() >= running_max
            || running.iter().any(|earlier| earlier.manifest.name() == manifest.name())
        {
            finish_oldest(&mut running).await?;
        }

        match loader.build_request(manifest, ManifestAction::Write) {
            Ok(mut request) => {
                let (grant, is_granted) = watch::channel(false);
                request.extensions_mut().insert(CommitPermit(is_granted));
                let response = AbortOnDropHandle::new(tokio::spawn(loader.serve(request)));
                running.push_back(RunningApply { manifest, grant, response });
            }
            Err(cause) => {
                finish_all(&mut running).await?;
                return Err(manifest.location.error(cause));
            }
        }
    }
    finish_all(&mut running).await
}

async fn finish_all(running: &mut VecDeque<RunningApply<'_>>) -> Result<(), ManifestError> {
    while !running.is_empty() {
        finish_oldest(running).await?;
    }
    Ok(())
}

async fn finish_oldest(running: &mut VecDeque<RunningApply<'_>>) -> Result<(), ManifestError> {
    let Some(RunningApply { manifest, grant, response }) = running.pop_front() else {
        return Ok(());
    };
    grant.send_replace(true);
    let response =
        response.await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
    let outcome = response.into_body(manifest, ManifestAction::Write);
    outcome.map(drop).map_err(|cause| manifest.location.error(cause))
}
