//! An API server that runs inside a test's process.

mod builder;
#[cfg(feature = "kube")]
mod kube_client;
mod thread;
mod users;

use std::{fmt, io};

use auth::User;
use settings::config::Settings;

pub use builder::TestServerBuilder;
use thread::ServerThread;
use users::TokenUsers;

use crate::identity::pki::{Identity, Kubeconfig};
use crate::start::load::ManifestError;
use crate::start::{KeptState, StartError};

/// An error from starting a [`TestServer`] or from creating a client for it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Flags, feature gates or controller names are rejected while the flags are parsed. There is
    /// one message per problem.
    #[error("{}", .0.join("; "))]
    Flags(Vec<String>),
    /// A manifest cannot be read or was rejected.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// Any other startup failure, such as a port, store or file that cannot be used. To tell these
    /// apart, start the server with [`TestServerBuilder::try_start`].
    #[error("{0}")]
    Start(String),
    /// The server's threads could not be spawned, or exited during startup.
    #[error("the server's threads failed: {0}")]
    Threads(#[source] io::Error),
    /// kube could not build a client.
    #[cfg(feature = "kube")]
    #[error("cannot build a kube client: {0}")]
    Client(#[source] Box<dyn std::error::Error + Send + Sync>),
}

impl Error {
    /// Converts a `StartError`. Most failures become `Start`, even `StartError::Flags`, because
    /// existing callers may match on `Start`.
    fn from_start_error(error: StartError) -> Self {
        match error {
            StartError::Manifest(error) => Self::Manifest(error),
            StartError::Threads(error) => Self::Threads(error),
            StartError::Panicked => Self::Threads(io::Error::other(error.to_string())),
            other => Self::Start(other.to_string()),
        }
    }
}

/// An in-memory API server on a free loopback port. By default it runs all controllers, including
/// garbage collection and namespace deletion, and writes no files.
///
/// It runs on threads of its own, so it works under any async runtime, with paused time, and in
/// tests that block. Dropping it closes its port and connections and joins its threads. The threads
/// that call webhooks are shared, and end shortly after the last server that uses them. It logs
/// through `tracing`, to the global subscriber if the test installs one.
///
/// Starting one installs a default `CryptoProvider` for rustls if the process has none. This crate
/// enables both of rustls's providers, and rustls then no longer picks one by itself. It also
/// raises the process's soft limit on open files to the hard limit.
pub struct TestServer {
    pub(crate) access: Kubeconfig,
    kubeconfig: String,
    users: TokenUsers,
    _thread: ServerThread,
}

impl TestServer {
    /// Starts a server with the defaults, and returns when it is ready.
    ///
    /// # Errors
    ///
    /// Fails if no port can be bound or no thread can be spawned.
    pub async fn start() -> Result<Self, Error> {
        Self::builder().start().await
    }

    /// A builder for a server with manifests, feature gates, controllers or flags.
    #[must_use]
    pub fn builder() -> TestServerBuilder {
        TestServerBuilder::default()
    }

    async fn start_with(settings: Settings) -> Result<Self, StartError> {
        let (sender, started) = tokio::sync::oneshot::channel();
        let users = TokenUsers::new(settings.authentication.api_audiences.clone());
        let report = |result| drop(sender.send(result));
        let thread = ServerThread::spawn(settings, users.clone(), KeptState::default(), report)?;
        Self::new(started.await.ok(), users, thread)
    }

    pub(crate) fn start_blocking_with(
        settings: Settings,
        kept: KeptState,
    ) -> Result<Self, StartError> {
        let (sender, started) = std::sync::mpsc::sync_channel(1);
        let users = TokenUsers::new(settings.authentication.api_audiences.clone());
        let report = move |result| drop(sender.send(result));
        let thread = ServerThread::spawn(settings, users.clone(), kept, report)?;
        Self::new(started.recv().ok(), users, thread)
    }

    /// `started` is `None` if the server's thread exited without sending a startup result.
    fn new(
        started: Option<Result<Kubeconfig, StartError>>,
        users: TokenUsers,
        thread: ServerThread,
    ) -> Result<Self, StartError> {
        let access = started.unwrap_or(Err(StartError::Panicked))?;
        Ok(Self { kubeconfig: access.to_yaml(), access, users, _thread: thread })
    }

    /// The server's URL, by default `https://127.0.0.1:PORT`.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.access.server
    }

    /// The text of a kubeconfig. Its current context, `admin`, is in `system:masters`: it may do
    /// everything and is exempt from API Priority and Fairness.
    #[must_use]
    pub fn kubeconfig(&self) -> &str {
        &self.kubeconfig
    }

    /// The text of a kubeconfig for an ordinary user, who is in `groups` and in
    /// `system:authenticated`.
    ///
    /// API Priority and Fairness limits this user, and RBAC allows only what is bound to them. The
    /// group `apiserver:administrators` is bound to `cluster-admin`.
    #[must_use]
    pub fn kubeconfig_as(&self, user: &str, groups: &[&str]) -> String {
        let token = self.users.add(User::new(user).with_groups(groups.iter().copied()));
        Kubeconfig { users: vec![("user", Identity::Token(token))], ..self.access.clone() }
            .to_yaml()
    }
}

impl fmt::Debug for TestServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestServer").field("url", &self.url()).finish_non_exhaustive()
    }
}
