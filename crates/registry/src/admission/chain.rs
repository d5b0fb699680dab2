//! Runs the enabled plugins in order.

use api::decode::{Tree, decode};
use api::status::Status;
use codec::body::set_type_meta;
use codec::protobuf::known;
use serde_json::Value;
use storage::cache::Freshness;

use super::timing::{AdmissionStep, AdmissionTimer, TimedRun};
use super::{Attributes, Mutated, Operation, Pass, Phase, Plugin, Reservation};
use crate::errors;

/// The ordered list of admission plugins. Each method stops at the first plugin that rejects the
/// request, and returns that plugin's error.
#[derive(Default)]
pub struct Chain {
    plugins: Vec<TimedPlugin>,
    /// Records the duration of each admission step, for all plugins together.
    timer: Option<Box<dyn AdmissionTimer>>,
}

/// An admission plugin, and the timer that records its runs.
pub struct TimedPlugin {
    /// The plugin.
    pub plugin: Box<dyn Plugin>,
    /// `None` if the plugin's runs are not recorded.
    pub timer: Option<Box<dyn AdmissionTimer>>,
}

impl TimedPlugin {
    fn start_timer(&self, step: AdmissionStep, request: &Attributes<'_>) -> TimedRun<'_> {
        TimedRun::start(self.timer.as_deref(), step, request)
    }
}

/// Builds a chain of `plugins` that reports the duration of each admission step to `timer`.
#[must_use]
pub fn timed_chain(plugins: Vec<TimedPlugin>, timer: Option<Box<dyn AdmissionTimer>>) -> Chain {
    Chain { plugins, timer }
}

impl FromIterator<Box<dyn Plugin>> for Chain {
    fn from_iter<I: IntoIterator<Item = Box<dyn Plugin>>>(plugins: I) -> Self {
        let plugins = plugins.into_iter().map(|plugin| TimedPlugin { plugin, timer: None });
        timed_chain(plugins.collect(), None)
    }
}

impl Chain {
    /// Adds a plugin that runs before all others, and has no metrics of its own.
    #[must_use]
    pub fn with_first(mut self, plugin: Box<dyn Plugin>) -> Self {
        self.plugins.insert(0, TimedPlugin { plugin, timer: None });
        self
    }

    fn plugins_for(&self, phase: Phase, request: &Attributes<'_>) -> Vec<&TimedPlugin> {
        self.plugins.iter().filter(|each| each.plugin.handles(phase, request)).collect()
    }

    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        self.plugins.iter().any(|each| each.plugin.handles(phase, request))
    }

    fn start_timer(&self, step: AdmissionStep, request: &Attributes<'_>) -> TimedRun<'_> {
        TimedRun::start(self.timer.as_deref(), step, request)
    }

    /// Whether [`Self::admit_unstored`] would call any plugin.
    pub(crate) fn mutates_or_validates(&self, request: &Attributes<'_>) -> bool {
        self.handles(Phase::Mutate, request) || self.handles(Phase::Validate, request)
    }

    pub(crate) fn has_restricting_plugin(&self, request: &Attributes<'_>) -> bool {
        self.handles(Phase::Restrict, request)
    }

    /// Whether a webhook or policy may match the request in this phase. See
    /// [`Plugin::shows_object`].
    pub(crate) fn shows_object(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        self.plugins.iter().any(|each| each.plugin.shows_object(phase, request))
    }

    /// Runs the mutating plugins. If a webhook or policy changed the object, runs them a second
    /// time.
    pub(crate) async fn mutate(
        &self,
        request: &Attributes<'_>,
        object: &mut Value,
    ) -> Result<Mutated, Status> {
        let mut passes = self.mutating_plugins_with_state(request);
        if !passes.is_empty() {
            wait_for_fresh_caches(request).await?;
        }
        let step = self.start_timer(AdmissionStep::Admit, request);
        let mutated = run_mutating_pass(&mut passes, request, object).await?;
        if mutated == Mutated::Changed {
            run_mutating_pass(&mut passes, request, object).await?;
        }
        step.end(Ok(mutated))
    }

    fn mutating_plugins_with_state(&self, request: &Attributes<'_>) -> Vec<(&TimedPlugin, Pass)> {
        let plugins = self.plugins_for(Phase::Mutate, request).into_iter();
        plugins.map(|plugin| (plugin, Pass::default())).collect()
    }

    /// Runs [`Phase::Restrict`].
    pub async fn restrict(&self, request: &Attributes<'_>, object: &Value) -> Result<(), Status> {
        let step = self.start_timer(AdmissionStep::Admit, request);
        let authorizer = request.registry.deferred_authorizer();
        for each in self.plugins_for(Phase::Restrict, request) {
            let run = each.start_timer(AdmissionStep::Admit, request);
            let checked =
                authorizer.settle(|authorizer| each.plugin.restrict(request, object, authorizer));
            run.end(checked.await)?;
        }
        if request.operation == Operation::Delete && !self.mutates_or_validates(request) {
            // No mutating or validating plugin will run for this deletion, so record the metrics of
            // both the `Admit` and the `Validate` step now.
            return step.end(self.start_timer(AdmissionStep::Validate, request).end(Ok(())));
        }
        step.record_only_if_rejected(Ok(()))
    }

    /// Runs [`Phase::Validate`].
    pub async fn validate(&self, request: &Attributes<'_>, object: &Value) -> Result<(), Status> {
        let step = self.start_timer(AdmissionStep::Validate, request);
        for each in self.plugins_for(Phase::Validate, request) {
            let run = each.start_timer(AdmissionStep::Validate, request);
            run.end(each.plugin.validate(request, object).await)?;
        }
        step.end(Ok(()))
    }

    /// Adds the plugins' reservations to `held`, which the caller must cancel after an error.
    pub(crate) async fn reserve(
        &self,
        request: &Attributes<'_>,
        object: &Value,
        held: &mut Vec<Box<dyn Reservation>>,
    ) -> Result<(), Status> {
        for each in self.plugins_for(Phase::Reserve, request) {
            // If the plugin also ran in the mutating phase, it only repeats that check here. The
            // metrics therefore attribute a rejection to the mutating step.
            let repeats = each.plugin.handles(Phase::Mutate, request);
            let step = if repeats { AdmissionStep::Admit } else { AdmissionStep::Validate };
            let step_run = self.start_timer(step, request);
            let run = each.start_timer(step, request);
            let reserved =
                step_run.record_only_if_rejected(each.plugin.reserve(request, object).await);
            let is_counted = repeats || each.plugin.handles(Phase::Validate, request);
            held.extend(if is_counted {
                run.record_only_if_rejected(reserved)
            } else {
                run.end(reserved)
            }?);
        }
        Ok(())
    }

    /// Runs mutating and validating admission for a request that has no object, or whose object is
    /// not stored, such as a Scale. Returns the object if admission changed it.
    pub async fn admit_unstored(
        &self,
        request: &Attributes<'_>,
        object: &Value,
    ) -> Result<Option<Value>, Status> {
        let changed = self.mutate_unstored(request, object).await?;
        self.validate(request, changed.as_ref().unwrap_or(object)).await?;
        Ok(changed)
    }

    /// The mutating half of [`Self::admit_unstored`].
    pub async fn mutate_unstored(
        &self,
        request: &Attributes<'_>,
        object: &Value,
    ) -> Result<Option<Value>, Status> {
        let mut changed = object.clone();
        let step = self.start_timer(AdmissionStep::Admit, request);
        let mut passes = self.mutating_plugins_with_state(request);
        if run_mutating_pass(&mut passes, request, &mut changed).await? == Mutated::Unchanged {
            return step.end(Ok(Some(changed).filter(|changed| changed != object)));
        }
        run_mutating_pass(&mut passes, request, &mut changed).await?;
        step.end(decode_as(request, changed).map(Some))
    }
}

/// Waits until the watch caches contain all earlier writes, because plugins read other objects from
/// the caches. With several replicas this costs a call to etcd. While the watch on etcd is healthy,
/// that call is skipped in two cases: for requests where kube-apiserver also relies on its caches,
/// and for Events, whose admission reads only the Namespace.
async fn wait_for_fresh_caches(request: &Attributes<'_>) -> Result<(), Status> {
    let store = request.registry.catalog.peek().stores.of(request.resource).cloned();
    let Some(store) = store else { return Ok(()) };
    let asks_etcd = match (request.group_kind(), request.subresource) {
        (("" | "events.k8s.io", "Event"), _) | (_, "status" | "binding" | "token") => false,
        // A LimitRange or a quota also limits updates of these kinds.
        (("", "Pod" | "PersistentVolumeClaim"), _) => true,
        _ => request.operation == Operation::Create,
    };
    if !asks_etcd && store.is_shared_and_healthy() {
        return Ok(());
    }
    store.cache.wait_until(Freshness::Consistent).await.map_err(|error| errors::read(&error))
}

async fn run_mutating_pass(
    passes: &mut [(&TimedPlugin, Pass)],
    request: &Attributes<'_>,
    object: &mut Value,
) -> Result<Mutated, Status> {
    let mut mutated = Mutated::Unchanged;
    for (each, pass) in passes {
        let run = each.start_timer(AdmissionStep::Admit, request);
        if run.end(each.plugin.mutate(request, object, pass).await)? == Mutated::Changed {
            mutated = Mutated::Changed;
        }
        pass.is_second = true;
    }
    Ok(mutated)
}

/// Decodes a document as the request's kind after a webhook or policy has patched it, since the
/// patch may have added unknown fields or values of the wrong type.
fn decode_as(request: &Attributes<'_>, document: Value) -> Result<Value, Status> {
    let kind = request.kind;
    let Some(type_def) = known::type_of(request.registry.features().release(), kind) else {
        return Ok(document);
    };
    let decoded = decode(&type_def, Tree::from(document));
    let mut object = decoded.map_err(|why| Status::internal_error(&why.to_string()))?.value;
    type_def.prune(&mut object);
    set_type_meta(&mut object, kind);
    Ok(object)
}
