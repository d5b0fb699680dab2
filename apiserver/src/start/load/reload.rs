//! Applies manifests in order while webhooks and policies are in force. The server takes requests
//! meanwhile, because a webhook may need it.

use std::sync::Arc;
use std::time::Duration;

use admission::internal::Exemption;
use tokio::time::Instant;

use super::apply::CONTROLLER_TIMEOUT;
use super::controller_waits::ControllerWaits;
use super::order::{CRD, POD};
use super::{Loader, Manifest, ManifestFault, Plan, dump};
use crate::connections::ConnectionInfo;
use crate::serving::server::Server;
use crate::start::StartError;
use crate::start::controller_manager::{LastControllers, Run};

const PAUSE: Duration = Duration::from_secs(1);
/// How long a temporary server repeats a manifest that is held up.
pub(crate) const RETRIES_MAX: Duration = Duration::from_secs(10);
const WAY_OUT: &str = "Start the webhook, or change the webhook, policy or role that holds it up";

/// Why a manifest is not applied.
enum Failure {
    /// A webhook or a controller has not done its part yet.
    HeldUp(ManifestFault),
    Final(ManifestFault),
}

pub(crate) struct Reloader {
    server: Arc<Server>,
    connection: Arc<ConnectionInfo>,
    steps: Vec<Vec<Manifest>>,
    /// The webhook configurations, policies and bindings among the manifests.
    rules: Vec<Manifest>,
    run: Run,
    /// `None` once they have started.
    controllers: Option<LastControllers>,
    has_late_crd: bool,
    /// The trial has skipped a mutating webhook, whose changes may make an object acceptable.
    is_inconclusive: bool,
}

impl Reloader {
    /// `steps` is what is left of the plan.
    pub(crate) fn new(
        controllers: LastControllers,
        connection: Arc<ConnectionInfo>,
        plan: &Plan,
        steps: Vec<Vec<Manifest>>,
    ) -> Self {
        Self {
            server: Arc::clone(&controllers.server),
            connection,
            steps,
            rules: plan.rules().cloned().collect(),
            run: controllers.run,
            controllers: Some(controllers),
            has_late_crd: false,
            is_inconclusive: false,
        }
    }

    pub(crate) fn has_manifests(&self) -> bool {
        self.steps.iter().any(|step| !step.is_empty())
    }

    /// Applies the manifests, and starts the last controllers. A manifest that is held up is repeated
    /// for as long as `limit`.
    pub(crate) async fn run(mut self, limit: Duration) -> Result<(), StartError> {
        for step in std::mem::take(&mut self.steps) {
            let mut waits = ControllerWaits::new(self.run);
            for manifest in &step {
                Box::pin(self.apply(manifest, &mut waits, limit)).await?;
            }
            let mut waits = ControllerWaits::new(self.run);
            for manifest in step.iter().filter(|it| it.group_kind() != POD) {
                match Box::pin(self.settle(manifest, &mut waits)).await {
                    Ok(false) if manifest.group_kind() == CRD => self.has_late_crd = true,
                    Err(cause) if !self.is_inconclusive => {
                        return Err(manifest.location.error(cause).into());
                    }
                    _ => {}
                }
            }
        }
        let Some(controllers) = self.controllers else { return Ok(()) };
        controllers.start().await
    }

    async fn apply(
        &mut self,
        manifest: &Manifest,
        waits: &mut ControllerWaits,
        limit: Duration,
    ) -> Result<(), StartError> {
        let (location, began) = (&manifest.location, Instant::now());
        let mut logged = None;
        loop {
            let cause = match self.attempt(manifest, waits).await {
                Ok(()) => return Ok(()),
                Err(_) if self.is_inconclusive => return Ok(()),
                Err(Failure::HeldUp(cause)) if self.run == Run::Real => cause,
                Err(Failure::HeldUp(cause) | Failure::Final(cause)) => {
                    return Err(location.error(cause).into());
                }
            };
            if began.elapsed() > limit {
                let why = format!("not applied within {limit:?}: {cause}. {WAY_OUT}");
                return Err(location.error(ManifestFault::NotReady(why)).into());
            }
            if logged.as_ref() != Some(&cause) {
                tracing::warn!("{location}: not ready until this is loaded: {cause}. {WAY_OUT}");
                logged = Some(cause);
            }
            // The wait may be long. The loaded rules come first, because the controllers must obey them.
            if let Some(controllers) = self.controllers.take() {
                for rule in &self.rules {
                    self.loader().write(rule).await.map_err(|cause| rule.location.error(cause))?;
                }
                controllers.start().await?;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn attempt(
        &mut self,
        manifest: &Manifest,
        waits: &mut ControllerWaits,
    ) -> Result<(), Failure> {
        let adapted = Box::pin(dump::adapt(&self.loader(), manifest)).await;
        let Some(manifest) = &adapted else { return Ok(()) };
        if self.loader().is_applied(manifest).await {
            return Ok(());
        }
        let lacks_account = manifest.group_kind() == POD
            && !self.settle(manifest, waits).await.map_err(Failure::Final)?;
        let rules = self.rules.iter().map(|it| (it.kind().to_owned(), it.name().to_owned()));
        let exemption = Exemption::Loaded(rules.collect());
        let (written, lacks_answer) =
            exemption.notice_missing_answer(Box::pin(self.loader().write_adapted(manifest))).await;
        self.is_inconclusive |= lacks_answer && self.run == Run::Trial;
        written.map_err(|cause| match cause {
            ManifestFault::UnknownKind { .. } if self.has_late_crd => Failure::HeldUp(cause),
            _ if lacks_answer || lacks_account => Failure::HeldUp(cause),
            _ => Failure::Final(cause),
        })
    }

    fn loader(&self) -> Loader<'_> {
        Loader::new(&self.server, Arc::clone(&self.connection))
    }

    /// Waits for the controller's write that an object needs. Returns `false` if a rule holds that up.
    async fn settle(
        &self,
        manifest: &Manifest,
        waits: &mut ControllerWaits,
    ) -> Result<bool, ManifestFault> {
        // A rule that was loaded just now can hold it up too.
        let _in_time = self.server.rules.admission.wait(Instant::now() + CONTROLLER_TIMEOUT).await;
        let settled = async {
            let loader = self.loader();
            match manifest.group_kind() {
                POD => loader.wait_for_service_account(manifest.namespace()).await?,
                CRD => loader.wait_for_definition(manifest.name()).await,
                _ => {}
            }
            loader.settle(manifest).await
        };
        waits.wait(&self.server.registry, manifest, settled).await
    }
}
