//! The generated CA and token key of replicas. They are in the store, so that the certificates,
//! kubeconfigs and tokens of one replica are good at all.

use serde::{Deserialize, Serialize};

use super::home::Home;
use super::{Error, Pair};
use crate::config::Config;

/// Each in PEM.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterKeys {
    ca_certificate: String,
    ca_key: String,
    pub(super) token_key: String,
}

impl ClusterKeys {
    /// Those that this server has generated before, so that a move to etcd keeps them; else new ones.
    pub(crate) fn offer(config: &Config) -> Result<Self, Error> {
        let (Pair { certificate, key }, token_key) = Home::of(config).keys_or_new()?;
        Ok(Self { ca_certificate: certificate, ca_key: key, token_key })
    }

    pub(super) fn authority(&self) -> Pair {
        Pair { certificate: self.ca_certificate.clone(), key: self.ca_key.clone() }
    }
}
