//! Applies manifests to a store that has webhooks or policies, with those in force.
//!
//! Only the trial refuses a start, because it has stored nothing. It passes over a webhook that fails, which
//! may need this server. What then fails in the real start is tried again, and the server is not ready meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use admission::internal::Exemption;
use api::json::Fields as _;
use registry::objects::metadata;
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::apply::PATIENCE;
use super::order::{CRD, POD};
use super::patience::Patience;
use super::{Failures, Loader, Manifest, ManifestError, ManifestFault, MissingManifest, Plan};
use crate::connections::ConnectionInfo;
use crate::serving::server::Server;
use crate::start::controller_manager::Run;

const PAUSE_FIRST: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// An apply with this resourceVersion can create an object, but cannot update one.
const UNUSED_VERSION: &str = "9223372036854775807";

/// How long a write waits for webhooks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Calls {
    Brief,
    /// One has been too slow for the start.
    Postponed,
    /// Nobody waits for the write.
    Unhurried,
}

pub(crate) struct Reloader {
    server: Arc<Server>,
    connection: Arc<ConnectionInfo>,
    /// The kinds and names of the rules among the manifests.
    loaded_rules: Arc<BTreeSet<(String, String)>>,
    calls: Calls,
    run: Run,
    /// A manifest that was given up, because a newer write has changed its object.
    given_up: Option<ManifestError>,
    /// The [`content`] of the objects whose manifests are tried again, as the loader left it.
    left: BTreeMap<[String; 4], Value>,
}

impl Reloader {
    pub(crate) fn new(server: &Arc<Server>, connection: Arc<ConnectionInfo>, plan: &Plan) -> Self {
        let rules = plan.rules().map(|it| (it.kind().to_owned(), it.name().to_owned()));
        Self {
            server: Arc::clone(server),
            connection,
            loaded_rules: Arc::new(rules.collect()),
            calls: Calls::Brief,
            run: Run::Real,
            given_up: None,
            left: BTreeMap::new(),
        }
    }

    /// For the trial: returns the first failure.
    pub(crate) async fn check(&mut self, plan: &Plan) -> Result<(), ManifestError> {
        self.run = Run::Trial;
        for step in [&plan.foundations, &plan.objects] {
            if let Some((manifest, cause)) = self.apply(step).await.into_iter().next() {
                return Err(manifest.location.error(cause));
            }
        }
        Ok(())
    }

    /// For the real start: returns what is left for [`Self::keep_trying`].
    pub(crate) async fn load(&mut self, plan: &Plan) -> Failures {
        let mut failures = self.apply(&plan.foundations).await;
        failures.extend(self.apply(&plan.objects).await);
        failures
    }

    /// Tries these manifests again in the background, until they are applied.
    pub(crate) fn keep_trying(mut self, failures: Failures) -> MissingManifest {
        let missing = MissingManifest::default();
        for (manifest, cause) in &failures {
            tracing::warn!(
                "{}: the server is not ready until this is loaded: {cause}",
                manifest.location
            );
            self.note_content(manifest);
        }
        self.publish(&failures, &missing);
        let stop = self.server.stop.clone();
        tokio::spawn(stop.run_until_cancelled_owned(self.repeat(failures, missing.clone())));
        missing
    }

    async fn repeat(mut self, mut failures: Failures, missing: MissingManifest) {
        self.calls = Calls::Unhurried;
        let mut pause = PAUSE_FIRST;
        while !failures.is_empty() {
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 2);
            let (manifests, known): (Vec<_>, Vec<_>) = failures.into_iter().unzip();
            failures = self.apply(&manifests).await;
            for (manifest, cause) in &failures {
                if is_rejection(cause) && !known.contains(cause) {
                    tracing::error!("{}: not loaded: {cause}", manifest.location);
                }
            }
            self.publish(&failures, &missing);
        }
    }

    fn publish(&self, failures: &[(Manifest, ManifestFault)], missing: &MissingManifest) {
        let failed = failures.first().map(|(it, cause)| it.location.error(cause.clone()));
        let first = failed.or_else(|| self.given_up.clone());
        self.server.health.set_lacks_manifests(first.is_some());
        missing.set(first);
    }

    fn loader(&self) -> Loader<'_> {
        Loader::new(&self.server, Arc::clone(&self.connection))
    }

    /// Applies one step of the plan, and waits for the controllers.
    async fn apply(&mut self, manifests: &[Manifest]) -> Failures {
        let mut patience = Patience::new(self.run);
        let mut failures = Vec::new();
        let mut applied = Vec::new();
        for manifest in manifests {
            match Box::pin(self.apply_one(manifest, &mut patience)).await {
                Ok(()) => applied.push(manifest),
                Err(cause) => failures.push((manifest.clone(), cause)),
            }
        }
        let mut patience = Patience::new(self.run);
        for manifest in applied.into_iter().filter(|it| it.group_kind() != POD) {
            if let Err(cause) = Box::pin(self.settle(manifest, &mut patience)).await {
                failures.push((manifest.clone(), cause));
            }
        }
        failures
    }

    async fn apply_one(
        &mut self,
        manifest: &Manifest,
        patience: &mut Patience,
    ) -> Result<(), ManifestFault> {
        if self.loader().is_applied(manifest).await {
            return Ok(());
        }
        let lacks_account =
            manifest.group_kind() == POD && !self.settle(manifest, patience).await?;
        match self.write_in_time(manifest).await {
            Err(cause) if lacks_account => Err(ManifestFault::NotReady(cause.to_string())),
            written => written,
        }
    }

    async fn write_in_time(&mut self, manifest: &Manifest) -> Result<(), ManifestFault> {
        if self.calls == Calls::Unhurried && !manifest.name().is_empty() {
            return Box::pin(self.write_unless_changed(manifest)).await;
        }
        if self.calls == Calls::Brief {
            let written = timeout(PATIENCE, self.write(manifest, true)).await;
            match written {
                Ok(Err(cause)) if self.run == Run::Trial && !is_rejection(&cause) => {}
                Ok(written) => return written,
                Err(_) => self.calls = Calls::Postponed,
            }
        }
        self.write(manifest, self.calls == Calls::Unhurried).await
    }

    /// The server takes requests by now, and a client's write is newer than the manifest.
    async fn write_unless_changed(&mut self, manifest: &Manifest) -> Result<(), ManifestFault> {
        let stored = self.loader().object_of(manifest).unwrap_or_default();
        let left = self.left.get(&key(manifest));
        // Such as the default ServiceAccount of a new namespace.
        let is_new_and_empty = left.is_some_and(Value::is_null)
            && stored.member("metadata").items("managedFields").is_empty();
        if !is_new_and_empty && left != Some(&content(stored.clone())) {
            tracing::error!(
                "{}: not loaded, as the object has changed; the server is not ready until a restart",
                manifest.location
            );
            let cause = ManifestFault::NotReady("the object has changed meanwhile".to_owned());
            self.given_up = Some(manifest.location.error(cause));
            return Ok(());
        }
        let mut pinned = manifest.clone();
        let version = stored["metadata"]["resourceVersion"].as_str().unwrap_or(UNUSED_VERSION);
        metadata::set(&mut pinned.object, "resourceVersion", version.into());
        metadata::set(&mut pinned.object, "uid", stored["metadata"]["uid"].clone());
        self.write(&pinned, true).await.map_err(|cause| match cause {
            // The next attempt finds out whether more than the status has changed.
            ManifestFault::Rejected { code: 409, message } => ManifestFault::NotReady(message),
            cause => cause,
        })?;
        // Another manifest may name the same object.
        self.note_content(manifest);
        Ok(())
    }

    fn note_content(&mut self, manifest: &Manifest) {
        let stored = self.loader().object_of(manifest).unwrap_or_default();
        self.left.insert(key(manifest), content(stored));
    }

    async fn write(&self, manifest: &Manifest, calls_webhooks: bool) -> Result<(), ManifestFault> {
        let exemption =
            Exemption::Loaded { objects: Arc::clone(&self.loaded_rules), calls_webhooks };
        exemption.covers(self.loader().write(manifest)).await
    }

    /// Waits for the controller's write that an object needs. Returns `false` if a rule holds that up.
    async fn settle(
        &self,
        manifest: &Manifest,
        patience: &mut Patience,
    ) -> Result<bool, ManifestFault> {
        // A rule that was loaded just now can hold it up too.
        let _in_time = self.server.rules.admission.wait(Instant::now() + PATIENCE).await;
        let settled = async {
            let loader = self.loader();
            match manifest.group_kind() {
                POD => loader.wait_for_service_account(manifest.namespace()).await?,
                CRD => loader.wait_for_definition(manifest.name()).await,
                _ => {}
            }
            loader.settle(manifest).await
        };
        patience.wait(&self.server.registry, manifest, settled).await
    }
}

fn key(manifest: &Manifest) -> [String; 4] {
    let (group, kind) = manifest.group_kind();
    [group, kind, manifest.namespace(), manifest.name()].map(str::to_owned)
}

/// An object without what a write to its status changes. A missing object is null.
fn content(mut object: Value) -> Value {
    object.take_member("status");
    if let Some(metadata) = object.present_mut("metadata") {
        metadata.take_member("resourceVersion");
        metadata.take_member("managedFields");
    }
    object
}

/// Whether the request got a verdict. A webhook can deny with any code.
fn is_rejection(cause: &ManifestFault) -> bool {
    let ManifestFault::Rejected { code, message } = cause else { return false };
    (*code < 500 && *code != 429) || message.starts_with("admission webhook ")
}
