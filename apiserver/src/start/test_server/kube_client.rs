//! Creates kube-rs clients for a test server.

use kube::config::Kubeconfig;
use kube::{Client, Config};

use super::{Error, TestServer};

impl TestServer {
    /// Returns a client for the admin user, who has all permissions and is exempt from API Priority
    /// and Fairness.
    ///
    /// # Errors
    ///
    /// [`Error::Client`]
    ///
    /// # Panics
    ///
    /// Panics outside a tokio runtime, as every kube client does.
    pub fn client(&self) -> Result<Client, Error> {
        connect(self.kubeconfig()).map_err(Error::Client)
    }

    /// Returns a client for an ordinary user; see [`Self::kubeconfig_as`].
    ///
    /// Like the admin client, it does not retry, so a test sees every 429. For kube's default of
    /// retrying, build a client from the kubeconfig.
    ///
    /// # Errors
    ///
    /// [`Error::Client`]
    ///
    /// # Panics
    ///
    /// Panics outside a tokio runtime, as every kube client does.
    pub fn client_as(&self, user: &str, groups: &[&str]) -> Result<Client, Error> {
        connect(&self.kubeconfig_as(user, groups)).map_err(Error::Client)
    }
}

fn connect(kubeconfig: &str) -> Result<Client, Box<dyn std::error::Error + Send + Sync>> {
    let mut config = Config::try_from(Kubeconfig::from_yaml(kubeconfig)?)?;
    // Ignore `HTTPS_PROXY`, because the server runs in this process.
    config.proxy_url = None;
    config.default_retry = false;
    Ok(Client::try_from(config)?)
}
