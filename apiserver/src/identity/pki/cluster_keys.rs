//! The generated CA and token key that replicas share through the store, so that each accepts the
//! certificates, kubeconfigs and tokens of the others.

use serde::{Deserialize, Serialize};
use settings::config::Settings;

use super::home::PkiDirectory;
use super::{Error, Pair, certificates};

/// The CA and the token signing key that the replicas on one etcd share. All fields are PEM.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterKeys {
    ca_certificate: String,
    ca_key: String,
    pub(super) token_key: String,
}

impl ClusterKeys {
    /// Returns the keys that this replica proposes for a new etcd store. It reuses its local keys,
    /// so that they survive a move to etcd, and generates the missing ones.
    pub(crate) fn load_or_generate(settings: &Settings) -> Result<Self, Error> {
        let (Pair { certificate, key }, token_key) =
            PkiDirectory::from_settings(settings).load_or_generate_keys()?;
        Ok(Self { ca_certificate: certificate, ca_key: key, token_key })
    }

    /// Whether the PEM bundle `text` contains this CA's certificate.
    pub(crate) fn has_ca_in(&self, text: &str) -> bool {
        certificates(&self.ca_certificate).iter().any(|ca| certificates(text).contains(ca))
    }

    pub(super) fn authority(&self) -> Pair {
        Pair { certificate: self.ca_certificate.clone(), key: self.ca_key.clone() }
    }
}
