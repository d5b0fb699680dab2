//! Applies manifests while webhooks and policies are active. Each pass retries the manifests that
//! are not applied yet.
//!
//! The first pass runs before the server accepts requests. It calls no admission webhook, because a
//! webhook may depend on the API. Later passes run while requests are served. To keep those
//! requests from being allowed by rules that a pending manifest will replace, access is restricted
//! in the meantime: see [`PendingManifestLoader::restrict_access_while_pending`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use admission::dynamic::Exemption;
use registry::objects::metadata;
use serde_json::Value;
use tokio::time::Instant;

use super::apply::CONTROLLER_TIMEOUT;
use super::controller_waits::ControllerWaits;
use super::dependencies::WaitingManifests;
use super::effects::AdmissionSnapshot;
use super::order::{CRD, NAMESPACE, POD, RBAC_GROUP};
use super::pending::{PendingManifest, WAY_OUT};
use super::{LoadPlan, Manifest, ManifestError, ManifestFault, ManifestLoader, dump};
use crate::connections::ConnectionInfo;
use crate::serving::server::Server;
use crate::start::StartError;
use crate::start::controller_manager::{LastControllers, StartMode};

const PAUSE: Duration = Duration::from_secs(1);
/// How long a temporary server, or one that is started through the library, keeps retrying blocked
/// manifests without progress.
pub(crate) const RETRIES_MAX: Duration = Duration::from_secs(10);

/// Why a manifest is not applied.
enum ApplyFailure {
    /// The manifest is waiting for a webhook, a controller or an earlier manifest.
    HeldUp(ManifestFault),
    Rejected(ManifestFault),
}

pub(crate) struct PendingManifestLoader {
    server: Arc<Server>,
    client: controllers::Client,
    connection: Arc<ConnectionInfo>,
    pending: Vec<PendingManifest>,
    /// The manifests that were applied in the first pass, but still wait for a controller's write.
    unsettled: Vec<Manifest>,
    /// The kinds and names of the webhook configurations, policies and bindings among the
    /// manifests.
    rules: BTreeSet<(String, String)>,
    has_permissions: bool,
    /// The pending roles and bindings that were last sent to the RBAC authorizer.
    pending_permissions: Option<Vec<Value>>,
    run: StartMode,
    calls_webhooks: bool,
    /// The controllers that start last; `None` once they have started.
    controllers: Option<LastControllers>,
    has_late_crd: bool,
    /// Whether the startup dry run has skipped a mutating webhook. Later rejections are then
    /// ignored, because the webhook's changes might have made the object valid.
    is_inconclusive: bool,
}

impl PendingManifestLoader {
    /// Creates a loader for `manifests`, the part of `plan` that is not applied yet.
    pub(crate) fn new(
        controllers: LastControllers,
        connection: Arc<ConnectionInfo>,
        plan: &LoadPlan,
        manifests: Vec<Manifest>,
    ) -> Self {
        Self {
            server: Arc::clone(&controllers.server),
            client: controllers.client.clone(),
            connection,
            pending: manifests.into_iter().map(PendingManifest::new).collect(),
            unsettled: Vec::new(),
            rules: plan
                .rules()
                .map(|rule| (rule.kind().to_owned(), rule.name().to_owned()))
                .collect(),
            has_permissions: plan.objects.iter().any(|object| object.group_kind().0 == RBAC_GROUP),
            pending_permissions: None,
            run: controllers.run,
            calls_webhooks: false,
            controllers: Some(controllers),
            has_late_crd: false,
            is_inconclusive: false,
        }
    }

    pub(crate) fn has_manifests(&self) -> bool {
        !self.pending.is_empty() || !self.unsettled.is_empty()
    }

    /// Applies the pending manifests, now with webhook calls, and starts the remaining controllers.
    /// Fails if there is no progress for the duration `limit`.
    pub(crate) async fn run(mut self, limit: Duration) -> Result<(), StartError> {
        self.calls_webhooks = true;
        let mut last_progress = Instant::now();
        while self.has_manifests() {
            let count = self.pending.len();
            Box::pin(self.try_pending_once()).await?;
            let Some(first) = self.pending.first() else { break };
            if self.pending.len() < count {
                last_progress = Instant::now();
            } else if last_progress.elapsed() > limit
                && let Some(cause) = &first.cause
            {
                let why = format!("not applied within {limit:?}: {cause}. {WAY_OUT}");
                return Err(first.manifest.location.error(ManifestFault::NotReady(why)).into());
            }
            // Retrying may take a long time, and the webhook may need the remaining controllers.
            // `restrict_access_while_pending` keeps these controllers from making writes that a
            // pending manifest could forbid.
            self.start_controllers().await?;
            tokio::time::sleep(PAUSE).await;
        }
        self.client.early_rules().clear();
        self.start_controllers().await
    }

    async fn start_controllers(&mut self) -> Result<(), StartError> {
        let Some(controllers) = self.controllers.take() else { return Ok(()) };
        controllers.start().await
    }

    /// Tries each pending manifest once, in order.
    pub(crate) async fn try_pending_once(&mut self) -> Result<(), ManifestError> {
        let server = Arc::clone(&self.server);
        let loader = ManifestLoader::new(&server, Arc::clone(&self.connection));
        let mut waiting = WaitingManifests::new(&loader);
        let mut failed_webhooks = BTreeSet::new();
        let mut waits = ControllerWaits::new(self.run);

        let mut unsettled = std::mem::take(&mut self.unsettled);
        unsettled.retain(|manifest| loader.stored_uid(manifest).is_some());
        self.wait_until_all_usable(&loader, &unsettled).await?;

        let mut applied: Vec<Manifest> = Vec::new();
        for mut next in std::mem::take(&mut self.pending) {
            if applied.last().is_some_and(is_namespace_or_crd)
                && !is_namespace_or_crd(&next.manifest)
            {
                self.wait_until_all_usable(&loader, &std::mem::take(&mut applied)).await?;
            }
            if next.check_for_deletion(&loader) {
                continue;
            }

            // Skip a manifest whose webhook has already failed in this pass, so that a hanging
            // webhook costs only one timeout per pass.
            if next.webhooks.is_disjoint(&failed_webhooks) {
                match Box::pin(self.try_apply(&loader, &mut next, &waiting, &mut waits)).await {
                    Ok(()) => {
                        applied.push(next.manifest);
                        continue;
                    }
                    Err(_) if self.is_inconclusive || next.check_for_deletion(&loader) => continue,
                    Err(failure) => {
                        let cause = self.retry_cause_or_error(&next.manifest, failure)?;
                        next.record_wait_cause(cause);
                    }
                }
                failed_webhooks.extend(next.webhooks.iter().cloned());
            }

            waiting.add(&next.manifest, next.change.as_ref());
            self.pending.push(next);
        }

        self.wait_until_all_usable(&loader, &applied).await?;
        self.restrict_access_while_pending().await;
        Ok(())
    }

    /// Returns `Ok` with the cause if the manifest should be retried, or `Err` if startup must
    /// fail.
    fn retry_cause_or_error(
        &self,
        manifest: &Manifest,
        failure: ApplyFailure,
    ) -> Result<ManifestFault, ManifestError> {
        match failure {
            ApplyFailure::HeldUp(cause) if self.run == StartMode::Real => Ok(cause),
            // Retry, because the manifest may only need a pending object, such as its namespace.
            ApplyFailure::Rejected(cause)
                if !self.pending.is_empty() && !manifest.is_admission_rule() =>
            {
                Ok(cause)
            }
            ApplyFailure::HeldUp(cause) | ApplyFailure::Rejected(cause) => {
                Err(manifest.location.error(cause))
            }
        }
    }

    async fn try_apply(
        &mut self,
        loader: &ManifestLoader<'_>,
        pending: &mut PendingManifest,
        waiting: &WaitingManifests<'_>,
        waits: &mut ControllerWaits,
    ) -> Result<(), ApplyFailure> {
        pending.webhooks.clear();
        let needs_deferred_object = waiting.needs_deferred_object(&pending.manifest);
        let is_rule = pending.manifest.is_admission_rule();
        let must_wait = needs_deferred_object
            || (!is_rule && waiting.must_be_applied_before(&pending.manifest));
        let held_up = || {
            let why = "it depends on an earlier manifest that waits".to_owned();
            Err(ApplyFailure::HeldUp(ManifestFault::NotReady(why)))
        };

        // Later passes can skip the dry run below, because the first pass has set `pending.change`.
        if must_wait && self.calls_webhooks {
            return held_up();
        }

        let uid = loader.stored_uid(&pending.manifest);
        let adapted = Box::pin(dump::adapt(loader, &pending.manifest)).await;
        let Some(mut manifest) = adapted else { return Ok(()) };
        pending.change = loader.predict_change(&manifest).await;
        if let Some(change) = &pending.change {
            // Webhook configurations, policies and bindings do not wait. They take effect at once,
            // and a later apply adds their owner references.
            if must_wait && !is_rule {
                return held_up();
            }
            if self.calls_webhooks {
                // The uid acts as a precondition, so that the apply cannot recreate an object that
                // is deleted during a webhook call.
                metadata::set(&mut manifest.object, "uid", uid.into());
            }
            self.record_for_early_rules(&manifest, change.stored.is_null());
            self.write(loader, &manifest, &mut pending.webhooks, waits).await?;
        }

        if needs_deferred_object { held_up() } else { Ok(()) }
    }

    /// Keeps a loaded webhook or policy that is applied ahead of a namespace or CRD from denying
    /// the controllers' writes for that namespace or CRD. Call this before the manifest is written.
    fn record_for_early_rules(&self, manifest: &Manifest, is_new: bool) {
        let early = self.client.early_rules();
        if manifest.is_admission_rule() {
            // A rule that already exists still applies to the controllers' writes, because its
            // stored version may have denied them too. The exception is a rule that is applied
            // ahead of a pending namespace or CRD.
            if is_new || self.pending.iter().any(|earlier| is_namespace_or_crd(&earlier.manifest)) {
                early.add_rule(manifest.kind(), manifest.name());
            }
        } else if manifest.group_kind() == CRD || (manifest.group_kind() == NAMESPACE && is_new) {
            early.exempt(manifest.kind(), manifest.name());
        }
    }

    /// Applies one manifest. Sets `unanswered` to the webhooks that failed closed or could not be
    /// called yet. In the startup dry run, it holds the mutating webhooks that were skipped.
    async fn write(
        &mut self,
        loader: &ManifestLoader<'_>,
        manifest: &Manifest,
        unanswered: &mut BTreeSet<String>,
        waits: &mut ControllerWaits,
    ) -> Result<(), ApplyFailure> {
        let lacks_account = manifest.group_kind() == POD
            && !self
                .wait_until_usable(loader, manifest, waits)
                .await
                .map_err(ApplyFailure::Rejected)?;

        let exemption =
            Exemption::Loaded { rules: self.rules.clone(), calls_webhooks: self.calls_webhooks };
        let (written, webhooks) =
            exemption.notice_missing_answers(Box::pin(loader.write_adapted(manifest))).await;
        let lacks_answer = !webhooks.is_empty();
        *unanswered = webhooks;
        self.is_inconclusive |= lacks_answer && self.run == StartMode::Trial;

        let is_replaced = || {
            metadata::uid(&manifest.object)
                .is_some_and(|uid| Some(uid) != loader.stored_uid(manifest))
        };
        written.map_err(|cause| match cause {
            ManifestFault::UnknownKind { .. } if self.has_late_crd => ApplyFailure::HeldUp(cause),
            _ if lacks_answer || lacks_account || is_replaced() => ApplyFailure::HeldUp(cause),
            _ => ApplyFailure::Rejected(cause),
        })
    }

    /// Restricts access while manifests are pending. RBAC stops granting permissions that a pending
    /// role or binding will remove. Requests whose result any other pending manifest could change
    /// are rejected.
    async fn restrict_access_while_pending(&mut self) {
        let stored = AdmissionSnapshot::read(&self.server);
        let mut permissions = Vec::new();
        let mut holds = Vec::new();
        for PendingManifest { manifest, change, .. } in &self.pending {
            let Some(change) = change else { continue };
            if manifest.group_kind().0 == RBAC_GROUP {
                permissions.push(change.planned.clone());
            }
            let affected = stored.affected_by(manifest, change).into_iter();
            holds.extend(affected.map(|held| (held, manifest.kind().to_owned())));
        }
        self.server.rules.holds.replace(holds);
        if self.has_permissions && self.pending_permissions.as_ref() != Some(&permissions) {
            // First wait until the RBAC authorizer has seen this pass's writes. Otherwise a request
            // that has already finished waiting for RBAC could be authorized by the outdated
            // policy.
            let _in_time = self.server.rules.rbac.wait(Instant::now() + CONTROLLER_TIMEOUT).await;
            controllers::access::rbac::set_pending_permissions(&self.client, &permissions);
            self.pending_permissions = Some(permissions);
        }
    }

    async fn wait_until_all_usable(
        &mut self,
        loader: &ManifestLoader<'_>,
        applied: &[Manifest],
    ) -> Result<(), ManifestError> {
        let mut waits = ControllerWaits::new(self.run);
        for manifest in applied.iter().filter(|manifest| manifest.group_kind() != POD) {
            match Box::pin(self.wait_until_usable(loader, manifest, &mut waits)).await {
                Ok(false) => {
                    self.has_late_crd |= manifest.group_kind() == CRD;
                    if self.run == StartMode::Real && !self.calls_webhooks {
                        self.unsettled.push(manifest.clone());
                    }
                }
                Err(cause) if !self.is_inconclusive => return Err(manifest.location.error(cause)),
                _ => {}
            }
        }
        Ok(())
    }

    /// Waits until the controllers have made an object usable. Returns `false` if an authorizer,
    /// webhook or policy may be blocking their write.
    async fn wait_until_usable(
        &self,
        loader: &ManifestLoader<'_>,
        manifest: &Manifest,
        waits: &mut ControllerWaits,
    ) -> Result<bool, ManifestFault> {
        // Wait until newly loaded webhooks and policies are active, because they can block the
        // controller's write too.
        let _in_time = self.server.rules.admission.wait(Instant::now() + CONTROLLER_TIMEOUT).await;
        let settled = async {
            match manifest.group_kind() {
                POD => loader.wait_for_service_account(manifest.namespace()).await?,
                CRD => loader.wait_for_definition(manifest.name()).await,
                _ => {}
            }
            loader.wait_until_usable(manifest).await
        };
        waits.wait(&self.server.registry, manifest, settled).await
    }
}

fn is_namespace_or_crd(manifest: &Manifest) -> bool {
    matches!(manifest.group_kind(), NAMESPACE | CRD)
}
