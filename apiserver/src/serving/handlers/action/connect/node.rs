//! Finds a node's kubelet.

use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use api::status::{GroupResource, Status};
use relay::backend::{Backend, Reach, Tls};
use serde_json::Value;
use settings::config::KubeletFlags;
use settings::files::outgoing;

use super::ResourceRequest;

const NODES: GroupResource<'static> = GroupResource { group: "", resource: "nodes" };
/// The node address types in order of preference, used if `--kubelet-client-certificate` is unset.
const ADDRESS_TYPES: [&str; 5] =
    ["Hostname", "InternalDNS", "InternalIP", "ExternalDNS", "ExternalIP"];
pub(super) const CONNECT_MAX: Duration = Duration::from_secs(30);

/// The host and port of a kubelet, from its Node's status.
pub(super) struct KubeletAddress {
    pub(super) host: String,
    port: Option<i64>,
}

impl KubeletAddress {
    /// Looks up the kubelet address of the named node. Fails if the node does not exist or has no
    /// address of a preferred type.
    pub(super) fn find(call: &ResourceRequest, name: &str) -> Result<Self, Status> {
        let node = call.server.served().object("", "nodes", "", name);
        let node = node.ok_or_else(|| Status::not_found(NODES, name))?;
        match &call.server.settings.kubelet {
            Some(flags) => Self::of(&node, &flags.address_types),
            None => Self::of(&node, &ADDRESS_TYPES),
        }
    }

    fn of(node: &Value, types: &[impl AsRef<str>]) -> Result<Self, Status> {
        let status = node.member("status");
        let addresses = status.items("addresses");
        let of_type = |kind: &str| addresses.iter().find(|address| address.text("type") == kind);
        let Some(address) = types.iter().find_map(|kind| of_type(kind.as_ref())) else {
            let show = |address: &Value| {
                format!("{{{} {}}}", address.text("type"), address.text("address"))
            };
            let known = Vec::from_iter(addresses.iter().map(show)).join(" ");
            let text = format!("no preferred addresses found; known addresses: [{known}]");
            return Err(Status::other(text));
        };
        let port = status.member("daemonEndpoints").member("kubeletEndpoint").int("Port");
        Ok(Self { host: address.text("address").to_owned(), port: port.filter(|port| *port > 0) })
    }

    pub(super) fn port(&self, flags: &KubeletFlags) -> i64 {
        self.port.unwrap_or(flags.port)
    }

    /// Builds the settings for connecting to the kubelet with this server's client certificate. The
    /// certificate files are read on each call, because they can be rotated.
    pub(super) async fn kubelet(self, flags: &KubeletFlags) -> Result<Backend, Status> {
        let failed = |why: String| Status::other(format!("error dialing backend: {why}"));
        let port = self.port(flags);
        let port = u16::try_from(port).map_err(|_| failed(format!("invalid port {port}")))?;
        let files = flags.clone();
        let config = tokio::task::spawn_blocking(move || outgoing::kubelet(&files)).await;
        let config = config.map_err(|why| failed(why.to_string()))?;
        let config = Arc::new(config.map_err(|why| failed(why.to_string()))?);
        Ok(Backend {
            tls: Some(Tls { config, name: self.host.clone() }),
            host: self.host,
            port,
            fallbacks: Vec::new(),
            // Allow any address, as kube-apiserver does, because a kubelet may run on this host.
            // The risk is limited because the client cannot choose the request path.
            // The `proxy` subresource, where it can, overrides this with `Reach::GlobalUnicast`.
            reach: Reach::Any,
            connect_max: flags.timeout.unwrap_or(CONNECT_MAX),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_first_address_of_the_most_preferred_type_is_used() {
        let address = |kind: &str, text: &str| json!({ "type": kind, "address": text });
        let addresses = [address("A", "a"), address("B", "b"), address("B", "c")];
        let node = json!({ "status": { "addresses": addresses } });
        let host = |types: &[&str]| {
            KubeletAddress::of(&node, types).map(|node| node.host).map_err(|status| status.message)
        };
        assert_eq!(host(&["C", "B", "A"]).unwrap(), "b");
        assert_eq!(
            host(&["C"]).unwrap_err(),
            "no preferred addresses found; known addresses: [{A a} {B b} {B c}]"
        );
    }
}
