//! Reloads `--authorization-config` when it changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use auth::authorize::{AuthorizationMode, Authorizer, Union};
use features::Features;
use https::internal::WatchedFile;
use parking_lot::Mutex;

use super::authorizers::{BuiltIn, modes_of, non_blocking};
use super::replaceable::Replaceable;
use crate::settings::files::ConfigFileError;
use crate::settings::files::authorization::{self, Declared, Loaded};
use crate::telemetry::metrics::ReloadMetrics;

/// Why a changed file is not used.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(transparent)]
    Unusable(#[from] ConfigFileError),
    #[error("missing required types: [{}]", .0.join(" "))]
    Removed(Vec<&'static str>),
    #[error("authorizer type {0} is not allowed if it was not enabled at initial server startup")]
    Added(&'static str),
}

/// The file, and the authorizers of its last usable content.
pub(crate) struct AuthorizationFile {
    source: Mutex<Source>,
    built_in: BuiltIn,
    features: Features,
    chain: Arc<Replaceable>,
    union: Arc<Replaceable>,
}

struct Source {
    file: WatchedFile,
    in_force: Declared,
}

impl AuthorizationFile {
    pub(super) fn new(
        file: WatchedFile,
        loaded: Loaded,
        built_in: BuiltIn,
        features: Features,
    ) -> Self {
        let chain = built_in.chain(loaded.authorizers);
        Self {
            source: Mutex::new(Source { file, in_force: loaded.declared }),
            built_in,
            features,
            union: Arc::new(Replaceable::new(Arc::new(chain.union()))),
            chain: Arc::new(Replaceable::new(non_blocking(chain))),
        }
    }

    pub(super) fn chain(&self) -> Arc<dyn Authorizer> {
        Arc::clone(&self.chain) as _
    }

    pub(super) fn union(&self) -> Union {
        Union::new(vec![Arc::clone(&self.union) as _])
    }

    /// Polls the file. One that cannot be used is logged once, and the former authorizers stay.
    pub(crate) async fn keep_reloading(self: Arc<Self>, metrics: ReloadMetrics) {
        loop {
            storage::internal::next_tick(WatchedFile::INTERVAL).await;
            let file = Arc::clone(&self);
            let Ok(reloaded) = tokio::task::spawn_blocking(move || file.reload()).await else {
                continue;
            };
            match &reloaded {
                Ok(false) => continue,
                Ok(true) => tracing::info!("reloaded the authorization configuration"),
                Err(why) => tracing::error!(%why, "the authorization configuration is not used"),
            }
            metrics.count(reloaded.is_ok());
        }
    }

    /// Returns whether the authorizers were replaced, which also drops the webhooks' cached decisions.
    fn reload(&self) -> Result<bool, Refusal> {
        let mut source = self.source.lock();
        if !source.file.refresh() {
            return Ok(false);
        }
        let Loaded { authorizers, declared, restriction } =
            authorization::load(&source.file, self.features)?;
        if declared == source.in_force {
            return Ok(false);
        }
        check_modes(&self.built_in.modes, &modes_of(&authorizers))?;
        // kube-apiserver loads such a file, so the former authorizers must not stay.
        if let Some(why) = restriction {
            tracing::error!(%why, "an authorization webhook is not supported, so it denies");
        }
        let chain = self.built_in.chain(authorizers);
        self.union.replace(Arc::new(chain.union()));
        self.chain.replace(non_blocking(chain));
        source.in_force = declared;
        Ok(true)
    }
}

/// As in kube-apiserver, the modes of the start must stay, and those that need a controller cannot be added.
fn check_modes(
    at_start: &BTreeSet<AuthorizationMode>,
    wanted: &BTreeSet<AuthorizationMode>,
) -> Result<(), Refusal> {
    if !at_start.is_subset(wanted) {
        return Err(Refusal::Removed(
            at_start.difference(wanted).copied().map(type_name).collect(),
        ));
    }
    let mut added = wanted.difference(at_start).copied();
    match added.find(|mode| matches!(mode, AuthorizationMode::Node | AuthorizationMode::Rbac)) {
        Some(mode) => Err(Refusal::Added(type_name(mode))),
        None => Ok(()),
    }
}

fn type_name(mode: AuthorizationMode) -> &'static str {
    match mode {
        AuthorizationMode::AlwaysAllow => "AlwaysAllow",
        AuthorizationMode::AlwaysDeny => "AlwaysDeny",
        AuthorizationMode::Node => "Node",
        AuthorizationMode::Rbac => "RBAC",
    }
}
