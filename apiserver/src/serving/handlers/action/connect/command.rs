//! `exec`, `attach` and `portforward`: upgrades that are passed on to a pod's kubelet.

use api::json::Fields as _;
use api::status::Status;
use features::Gate;
use relay::backend::Backend;
use relay::channels::Streams;
use relay::target::with_query;
use serde_json::Value;

use super::{ConnectSubresource, ResourceRequest, backend_request};
use crate::serving::relayed::PendingUpgrade;
use crate::serving::response::{HandlerReply, RequestFailure};

/// Maps each stream's name in the exec or attach options to the kubelet's query parameter for it.
const STREAMS: [(&str, &str); 4] =
    [("stdin", "input"), ("stdout", "output"), ("stderr", "error"), ("tty", "tty")];

/// Forwards the upgrade request to the kubelet. The forwarded query is built only from `options`,
/// which admission has checked, and not from the client's raw query.
pub(super) async fn serve(
    call: &mut ResourceRequest,
    connect: ConnectSubresource,
    kubelet: &Backend,
    container: &str,
    options: &Value,
) -> Result<HandlerReply, RequestFailure> {
    let upgrading = PendingUpgrade::of(&mut call.request);
    let mut upgrading = upgrading.ok_or_else(|| Status::bad_request("Upgrade request required"))?;

    let features = call.server.registry.catalog.features();
    let pod = format!("{}/{}", call.namespace, call.name);
    let translates = features.on(match connect {
        ConnectSubresource::PortForward => Gate::PortForwardWebsockets,
        _ => Gate::TranslateStreamCloseWebsocketRequests,
    });
    if translates {
        call.server.metrics.streams().routed(connect.subresource());
    }

    let target = if connect == ConnectSubresource::PortForward {
        if translates {
            upgrading.upgrade.unwrap_tunnel();
        }
        let ports = Vec::from_iter(options.items("ports").iter().map(Value::to_string)).join(",");
        let parameters = if ports.is_empty() { Vec::new() } else { vec![("port", ports.as_str())] };
        with_query(&format!("/portForward/{pod}"), parameters)
    } else {
        if translates {
            let [stdin, stdout, stderr, tty] = STREAMS.map(|(name, _)| options.flag(name));
            upgrading.upgrade.translate(Streams { stdin, stdout, stderr, tty });
        }
        let streams = STREAMS.into_iter().filter(|(name, _)| options.flag(name));
        let command = options.items("command").iter().filter_map(Value::as_str);
        let parameters = streams
            .map(|(_, name)| (name, "1"))
            .chain(command.map(|argument| ("command", argument)));
        with_query(&format!("/{}/{pod}/{container}", connect.subresource()), parameters.collect())
    };

    let slot = call.server.relays.slot(&call.request)?;
    let outgoing = backend_request(&call.request, &target)?;
    let reply = slot.upgrade(&mut call.request, upgrading, kubelet, outgoing).await;
    Ok(reply.map_err(|why| Status::other(format!("error dialing backend: {why}")))?)
}
