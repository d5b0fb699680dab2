//! Runs the background server process that `cluster create` and `kind` start.

use std::ffi::OsString;

use clusters::background::{ADMINISTRATORS, Background, LoadError, Unique};
use commands::{Parent, ServerError};
use settings::config::ManifestSource;

use crate::identity::pki::{Identity, PendingRsaKey, Subject};
use crate::start::load::{ManifestFault, RETRIES_MAX};
use crate::start::{Ready, StartedServer};

pub(super) fn serve(arguments: &[OsString], parent: Parent) -> Result<(), String> {
    let cluster = Background::detach(arguments).map_err(|error| error.to_string())?;
    let key = cluster.is_of_kind().then(PendingRsaKey::start);
    let settings = cluster.settings().map_err(|errors| errors.join("\n"))?;
    let completed = async move |started: StartedServer| {
        finish_cluster_start(&cluster, started, key).await.map_err(|error| error.to_string())
    };
    super::serve::serve(&settings, parent, Ready::log_start, completed)
}

/// Completes startup, installs the cluster's objects and publishes its kubeconfig. For a kind
/// cluster, `key` is used as the private key of the admin certificate.
async fn finish_cluster_start(
    cluster: &Background,
    mut started: StartedServer,
    key: Option<PendingRsaKey>,
) -> Result<(), ServerError> {
    started.complete(RETRIES_MAX).await?;
    let load = async |sources: &[ManifestSource]| {
        started.load(sources).await.map_err(|error| match error.cause {
            ManifestFault::Rejected { code: 403, message } => LoadError::Forbidden(message),
            cause => LoadError::Other(cause.to_string()),
        })
    };
    cluster.install(&started.server.registry.catalog, load).await?;

    let mut kubeconfig = started.kubeconfig.clone();
    let settings = &started.server.settings;
    let is_in_memory = !settings.serving.keeps_pki && settings.storage.etcd().is_none();
    let own = started.authority.as_ref();
    let unique = Unique {
        authority: is_in_memory && own.is_some_and(|own| own.certificate == kubeconfig.authority),
        user: is_in_memory,
    };
    if let Some(key) = key {
        let own = own.ok_or("the server has no CA to issue the certificate of a user")?;
        let user = "kubernetes-admin";
        let now = started.server.registry.clock.timestamp().unix_seconds();
        let subject = Subject::Client { user, groups: &[ADMINISTRATORS] };
        kubeconfig.users = vec![(user, Identity::Certificate(own.issue_rsa(&subject, key, now)?))];
    }
    Ok(cluster.announce(&kubeconfig.document(), unique)?)
}
