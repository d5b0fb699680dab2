//! The flags without effect that must not be ignored, because they would change who gets in, what
//! is recorded or where traffic goes. They parse, and end the start.

use std::path::Path;

use api::json::Fields as _;

use super::table;
use crate::config::Settings;
use crate::config_file;

/// Why the server does not start with a flag of `without_effect`; `None` if it does.
pub(crate) fn cause(flag: &str, settings: &Settings) -> Option<&'static str> {
    Some(match flag {
        _ if table::ours().any(|row| row.name == flag && row.restricts) => {
            "a Config cannot hold it; start the server with apiserver::cli::main or TestServer"
        }
        "authorization-policy-file" => "the authorization mode ABAC is not supported",
        "authorization-webhook-config-file" => "it needs the mode Webhook in --authorization-mode",
        "egress-selector-config-file"
            if !settings.egress_selectors.as_deref().is_some_and(is_direct) =>
        {
            "egress selectors are not supported; the file must be readable, and every \
             proxyProtocol in it Direct"
        }
        "encryption-provider-config-automatic-reload" => "it needs --encryption-provider-config",
        "etcd-servers-overrides" if settings.config.etcd.is_some() => {
            "storing resources in another etcd is not supported"
        }
        "kubernetes-service-node-port" => "a node port for the Service kubernetes is not supported",
        "service-account-signing-endpoint" => "an external signer of tokens is not supported",
        "tls-curve-preferences" => "choosing the key exchanges is not supported",
        "tls-sni-cert-key" => "choosing a certificate by the server's name is not supported",
        "tracing-config-file" => "exporting traces is not supported",
        _ => return None,
    })
}

/// Whether an `EgressSelectorConfiguration` sends nothing through a proxy.
fn is_direct(path: &Path) -> bool {
    let tree = config_file::read(path).ok().and_then(|text| codec::yaml::parse(&text).ok());
    let Some(file) = tree.map(|tree| tree.into_value()) else { return false };
    let mut selections = file.items("egressSelections").iter();
    file.text("kind") == "EgressSelectorConfiguration"
        && selections.all(|each| each.member("connection").text("proxyProtocol") == "Direct")
}
