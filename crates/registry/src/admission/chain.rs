//! Runs the enabled plugins in order.

use api::decode::{Tree, decode};
use api::meta::GroupVersionKind;
use api::status::Status;
use auth::authorize::Authorizer;
use codec::body::set_type_meta;
use codec::protobuf::known;
use serde_json::Value;
use storage::cache::Freshness;

use super::{Attributes, Mutated, Pass, Phase, Plugin, Reservation};
use crate::errors;

/// Plugins in order. In every method the first rejection wins and is returned as the error.
#[derive(Default)]
pub struct Chain(Vec<Box<dyn Plugin>>);

impl FromIterator<Box<dyn Plugin>> for Chain {
    fn from_iter<I: IntoIterator<Item = Box<dyn Plugin>>>(plugins: I) -> Self {
        Self(plugins.into_iter().collect())
    }
}

impl Chain {
    fn plugins(&self, phase: Phase, request: &Attributes<'_>) -> Vec<&dyn Plugin> {
        self.0.iter().map(Box::as_ref).filter(|plugin| plugin.handles(phase, request)).collect()
    }

    /// Whether [`Self::admit_unstored`] would call any plugin.
    pub(crate) fn handles_unstored(&self, request: &Attributes<'_>) -> bool {
        let mut phases = [Phase::Mutate, Phase::Validate].into_iter();
        phases.any(|phase| self.0.iter().any(|plugin| plugin.handles(phase, request)))
    }

    pub(crate) fn restricts(&self, request: &Attributes<'_>) -> bool {
        self.0.iter().any(|plugin| plugin.handles(Phase::Restrict, request))
    }

    /// See [`Plugin::shows_object`].
    pub(crate) fn shows_object(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        self.0.iter().any(|plugin| plugin.shows_object(phase, request))
    }

    /// Runs the mutating plugins, and once more if a webhook or policy changed the object.
    pub(crate) async fn mutate(
        &self,
        request: &Attributes<'_>,
        object: &mut Value,
    ) -> Result<Mutated, Status> {
        let mut passes = self.first_passes(request);
        if passes.is_empty() {
            return Ok(Mutated::Unchanged);
        }
        // Plugins read other objects from the caches, which must hold all that was stored before.
        let store = request.registry.catalog.peek().stores.of(request.resource).cloned();
        if let Some(store) = store {
            let seen = store.cache.wait_until(Freshness::Consistent).await;
            seen.map_err(|error| errors::read(&error))?;
        }
        let mutated = run_pass(&mut passes, request, object).await?;
        if mutated == Mutated::Changed {
            run_pass(&mut passes, request, object).await?;
        }
        Ok(mutated)
    }

    fn first_passes(&self, request: &Attributes<'_>) -> Vec<(&dyn Plugin, Pass)> {
        let plugins = self.plugins(Phase::Mutate, request).into_iter();
        plugins.map(|plugin| (plugin, Pass::default())).collect()
    }

    /// Runs [`Phase::Restrict`].
    pub async fn restrict_async(
        &self,
        request: &Attributes<'_>,
        object: &Value,
    ) -> Result<(), Status> {
        let authorizer = request.registry.deferred_authorizer();
        authorizer.settle(|authorizer| self.restrict_with(request, object, authorizer)).await
    }

    /// Like [`Self::restrict_async`], but it cannot wait for an authorization webhook.
    #[doc(hidden)]
    pub fn restrict(&self, request: &Attributes<'_>, object: &Value) -> Result<(), Status> {
        self.restrict_with(request, object, &*request.registry.authorizer)
    }

    fn restrict_with(
        &self,
        request: &Attributes<'_>,
        object: &Value,
        authorizer: &dyn Authorizer,
    ) -> Result<(), Status> {
        let mut plugins = self.plugins(Phase::Restrict, request).into_iter();
        plugins.try_for_each(|plugin| plugin.restrict_with(request, object, authorizer))
    }

    /// Runs [`Phase::Validate`].
    pub async fn validate(&self, request: &Attributes<'_>, object: &Value) -> Result<(), Status> {
        for plugin in self.plugins(Phase::Validate, request) {
            plugin.validate(request, object).await?;
        }
        Ok(())
    }

    /// Adds to `held`, which the caller must cancel after an error.
    pub(crate) async fn reserve(
        &self,
        request: &Attributes<'_>,
        object: &Value,
        held: &mut Vec<Box<dyn Reservation>>,
    ) -> Result<(), Status> {
        for plugin in self.plugins(Phase::Reserve, request) {
            held.extend(plugin.reserve(request, object).await?);
        }
        Ok(())
    }

    /// Mutates once and validates a request whose object is not stored, such as a Scale, or that
    /// has none. Returns the object if it was changed.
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
        Ok(match run_pass(&mut self.first_passes(request), request, &mut changed).await? {
            Mutated::Changed => Some(decode_as(request.kind, changed)?),
            Mutated::Unchanged => Some(changed).filter(|changed| changed != object),
        })
    }
}

async fn run_pass(
    passes: &mut [(&dyn Plugin, Pass)],
    request: &Attributes<'_>,
    object: &mut Value,
) -> Result<Mutated, Status> {
    let mut mutated = Mutated::Unchanged;
    for (plugin, pass) in passes {
        if plugin.mutate(request, object, pass).await? == Mutated::Changed {
            mutated = Mutated::Changed;
        }
        pass.is_second = true;
    }
    Ok(mutated)
}

/// Decodes a patched document, which may hold anything.
fn decode_as(kind: &GroupVersionKind, document: Value) -> Result<Value, Status> {
    let Some(type_def) = known::type_of(kind) else { return Ok(document) };
    let decoded = decode(&type_def, Tree::from(document));
    let mut object = decoded.map_err(|why| Status::internal_error(&why.to_string()))?.value;
    set_type_meta(&mut object, kind);
    Ok(object)
}
