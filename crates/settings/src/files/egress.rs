//! Checks `--egress-selector-config-file`, which is accepted only if it changes nothing.

use std::collections::BTreeSet;
use std::path::Path;

use api::Schema;
use api::decode::null_as_empty;
use api::schema::Json;
use serde::{Deserialize, Serialize};

use crate::files::{self, Expected};

const FILE: Expected = Expected {
    group: "apiserver.k8s.io",
    versions: &["v1beta1", "v1alpha1"],
    kind: "EgressSelectorConfiguration",
};
const NAMES: [&str; 3] = ["cluster", "controlplane", "etcd"];

/// The contents of `--egress-selector-config-file`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1beta1")]
struct EgressSelectorConfiguration {
    /// `EgressSelectorConfiguration`
    kind: String,
    /// The group and version.
    api_version: String,
    /// The route of each type of traffic.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    egress_selections: Vec<EgressSelection>,
}

/// The route of one type of traffic.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1beta1")]
struct EgressSelection {
    /// The type of traffic.
    name: String,
    /// Its route.
    connection: Connection,
}

/// A direct connection or a proxy.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1beta1")]
struct Connection {
    /// Only `Direct` is supported.
    proxy_protocol: String,
    /// How a proxy is reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    transport: Option<Json>,
}

/// Fails unless the file is valid and sends nothing through a proxy.
pub(crate) fn check_direct(path: &Path) -> Result<(), String> {
    let text = files::read(path).map_err(|error| error.to_string())?;
    let EgressSelectorConfiguration { egress_selections, .. } = files::object(&text, FILE)?;

    let mut seen = BTreeSet::new();
    for EgressSelection { name, connection } in egress_selections {
        if connection.proxy_protocol != "Direct" || connection.transport.is_some() {
            return Err(format!("the connection of {name:?} is not direct"));
        }
        // `master` is the former name of `controlplane`.
        let name = if name == "master" { "controlplane".to_owned() } else { name.to_lowercase() };
        if !NAMES.contains(&name.as_str()) || !seen.insert(name.clone()) {
            return Err(format!("the name {name:?} is repeated, or is none of {NAMES:?}"));
        }
    }
    Ok(())
}
