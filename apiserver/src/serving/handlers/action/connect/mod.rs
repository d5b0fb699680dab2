//! The `exec`, `attach`, `portforward`, `log` and `proxy` subresources. The server connects to a
//! backend only if `--kubelet-client-certificate` is set and nodes are not simulated, because the
//! addresses that a test makes up could belong to real hosts.

mod command;
mod log;
mod node;
mod proxy;

use std::sync::Arc;

use api::json::Fields as _;
use api::meta::GroupVersionKind;
use api::status::Status;
use api::strconv::parse_uint;
use auth::authorize::{Attributes, Forbidden, decide};
use axum::body::Body;
use features::Gate;
use http::{Request, Response, StatusCode};
use registry::admission::Operation;
use serde_json::{Value, json};
use settings::config::KubeletFlags;
use storage::cache::Freshness;

use self::node::KubeletAddress;
use super::super::ResourceRequest;
use crate::serving::request::AuthorizedRequest;
use crate::serving::response::{HandlerReply, RequestFailure};

const NO_CONNECTIONS: &str = "this server connects to no nodes";

/// The target of a connect request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConnectSubresource {
    /// Runs a command in a container.
    Exec,
    /// Attaches to a container's main process.
    Attach,
    /// Forwards connections to ports of a pod.
    PortForward,
    /// A container's log.
    Log,
    /// Proxies HTTP requests to a pod, a Service or a node.
    Proxy,
}

impl ConnectSubresource {
    fn find(subresource: &str) -> Option<Self> {
        match subresource {
            "exec" => Some(Self::Exec),
            "attach" => Some(Self::Attach),
            "portforward" => Some(Self::PortForward),
            "log" => Some(Self::Log),
            "proxy" => Some(Self::Proxy),
            _ => None,
        }
    }

    fn subresource(self) -> &'static str {
        match self {
            Self::Exec => "exec",
            Self::Attach => "attach",
            Self::PortForward => "portforward",
            Self::Log => "log",
            Self::Proxy => "proxy",
        }
    }

    /// The kind of the options object that admission sees.
    fn options_kind(self, of: &str) -> GroupVersionKind {
        let name = match self {
            Self::Exec => "Exec",
            Self::Attach => "Attach",
            Self::PortForward => "PortForward",
            Self::Log => "Log",
            Self::Proxy => "Proxy",
        };
        GroupVersionKind::new("", "v1", &format!("{of}{name}Options"))
    }

    /// Builds the options object from the request.
    fn options(self, kind: &GroupVersionKind, call: &ResourceRequest) -> Result<Value, Status> {
        let query = &call.request.query;
        let mut options = json!({ "kind": kind.kind, "apiVersion": "v1" });
        match self {
            Self::Exec | Self::Attach => {
                for stream in ["stdin", "stdout", "stderr", "tty"] {
                    if query.flag(stream) == Some(true) {
                        options[stream] = json!(true);
                    }
                }
                if !query.text("container").is_empty() {
                    options["container"] = json!(query.text("container"));
                }
                if self == Self::Exec {
                    options["command"] = query.all("command").collect();
                }
            }
            Self::PortForward => {
                let ports = query.all("ports").flat_map(|ports| ports.split(',')).map(port);
                options["ports"] = ports.collect::<Result<_, _>>()?;
            }
            Self::Proxy => {
                let path = proxy::normalize_path(proxy::split_path(call).1);
                if !path.is_empty() {
                    options["path"] = json!(path);
                }
            }
            Self::Log => options["container"] = json!(query.text("container")),
        }
        Ok(options)
    }
}

fn port(text: &str) -> Result<u16, Status> {
    let invalid = |why: String| Status::bad_request(format!("cannot convert to []int32: {why}"));
    let number = parse_uint(text).map_err(invalid)?;
    u16::try_from(number)
        .map_err(|_| invalid(format!("strconv.ParseUint: parsing \"{text}\": value out of range")))
}

/// Serves `exec`, `attach`, `portforward`, `log` and `proxy`.
pub(crate) async fn connect(call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    let connect = ConnectSubresource::find(&call.request.info.subresource)
        .ok_or_else(Status::unknown_resource)?;
    call.check_name_and_namespace_given()?;
    let options = options_after_admission(&call, connect).await?;

    let server = Arc::clone(&call.server);
    let stop = call.request.record.stop_token(&server.stop);
    let serving = async {
        if connect == ConnectSubresource::Proxy {
            // Proxied requests have no timeout: they last as long as the client is willing to wait.
            return Box::pin(proxy::serve(call, options.text("path"))).await;
        }
        let serving = Box::pin(connect_to_pod(call, connect, &options));
        let served = tokio::time::timeout(server.settings.generic.request_timeout, serving).await;
        served.unwrap_or_else(|_| Err(Status::timeout("the kubelet did not respond").into()))
    };
    let served = stop.run_until_cancelled(serving).await;
    served.unwrap_or_else(|| Err(Status::service_unavailable("apiserver is shutting down").into()))
}

/// Builds the request's options object, and returns it after admission has run on it. Log options
/// are only validated.
async fn options_after_admission(
    call: &ResourceRequest,
    connect: ConnectSubresource,
) -> Result<Value, RequestFailure> {
    let kind = connect.options_kind(&call.resource.kind.kind);
    let features = call.server.registry.catalog.features();

    if connect == ConnectSubresource::Log {
        let asks_to_skip_tls =
            call.request.query.flag("insecureSkipTLSVerifyBackend") == Some(true);
        call.server.metrics.streams().log_requested(asks_to_skip_tls);
        super::log_options::check(&call.request.query, &call.name, features)?;
        return Ok(connect.options(&kind, call)?);
    }

    if call.request.query.first("dryRun").is_some() {
        // The backend would not honour a dry run.
        return Err(Status::bad_request("dryRun is not supported").into());
    }

    let options = connect.options(&kind, call)?;
    let request = call.attributes(connect.subresource(), &kind, false);
    let request = registry::admission::Attributes { operation: Operation::Connect, ..request };
    let changed =
        Box::pin(call.server.registry.admission.admit_unstored(&request, &options)).await?;

    if connect != ConnectSubresource::Proxy
        && features.on(Gate::AuthorizePodWebsocketUpgradeCreatePermission)
    {
        check_may_create(call).await?;
    }
    Ok(changed.unwrap_or(options))
}

/// Checks that the user is authorized for the verb `create`. A WebSocket request is a GET, but it
/// gives the same access to the pod as a POST, so `get` permission is not enough.
async fn check_may_create(call: &ResourceRequest) -> Result<(), RequestFailure> {
    let AuthorizedRequest { user, info, .. } = &call.request;
    if info.verb == "create" {
        return Ok(());
    }
    let attributes = Attributes { verb: "create", ..Attributes::of_request(user, info) };
    let verdict = decide(&*call.server.access.chain, &attributes).await;
    if verdict.authorization.is_allowed() {
        return Ok(());
    }
    Err(match verdict.failure {
        Some(why) => Status::internal_error(&why).into(),
        None => Forbidden::new(&attributes, &verdict.authorization.reason).into(),
    })
}

/// The settings for connecting to kubelets. `None` if they are not configured or nodes are
/// simulated, in which case the server must not connect to any node or pod.
fn kubelet_flags(call: &ResourceRequest) -> Option<&KubeletFlags> {
    if call.server.registry.catalog.is_simulated() {
        return None;
    }
    call.server.settings.kubelet.as_ref()
}

async fn connect_to_pod(
    mut call: ResourceRequest,
    connect: ConnectSubresource,
    options: &Value,
) -> Result<HandlerReply, RequestFailure> {
    let pod = object(&call, &call.name).await?;
    let mut container = options.text("container");
    if connect != ConnectSubresource::PortForward {
        check_container(&pod, &call.name, container)?;
    }
    if container.is_empty() {
        container = pod["spec"]["containers"][0].text("name");
    }

    let is_simulated = call.server.registry.catalog.is_simulated();
    let node = match (pod["spec"].text("nodeName"), connect) {
        // As in kube-apiserver, an unscheduled pod has an empty log.
        ("", ConnectSubresource::Log) => return Ok(no_content()),
        ("", _) => {
            let why = format!("pod {} does not have a host assigned", call.name);
            return Err(Status::bad_request(why).into());
        }
        (_, ConnectSubresource::Log) if is_simulated => {
            let text = super::simulated_log::of(&call, pod)?;
            return Ok(log::reply(&mut call.request, text));
        }
        // If the node does not exist, kube-apiserver's error for a log request says that a pod with
        // the node's name was not found.
        (node, _) => {
            KubeletAddress::find(&call, node).map_err(|status| match (status.code, connect) {
                (404, ConnectSubresource::Log) => {
                    Status::not_found(call.resource.group_resource(), node)
                }
                _ => status,
            })?
        }
    };

    let flags = kubelet_flags(&call).ok_or_else(|| {
        if is_simulated {
            simulated_target_error("pod", &call.name, connect)
        } else {
            Status::other(format!("error dialing backend: {NO_CONNECTIONS}"))
        }
    })?;
    let kubelet = node.kubelet(flags).await?;

    match connect {
        ConnectSubresource::Log => log::serve(&mut call, &kubelet, container).await,
        _ => command::serve(&mut call, connect, &kubelet, container, options).await,
    }
}

/// Builds the request to a backend, without the client's credentials and identity headers.
fn backend_request(request: &AuthorizedRequest, target: &str) -> Result<Request<()>, Status> {
    let mut headers = request.parts.headers.clone();
    relay::headers::remove_from_request(&mut headers);
    let mut builder = Request::builder().method(&request.parts.method).uri(target);
    if let Some(empty) = builder.headers_mut() {
        *empty = headers;
    }
    let builder = builder.header("x-forwarded-for", request.connection.peer.ip().to_string());
    builder.body(()).map_err(|why| Status::bad_request(why.to_string()))
}

/// The error for connecting to a simulated pod, directly or through a Service. It is a 400, because
/// clients would retry after a 5xx.
fn simulated_target_error(kind: &str, name: &str, connect: ConnectSubresource) -> Status {
    let subresource = connect.subresource();
    let why = format!("this cluster is a simulation, and has no {subresource}");
    Status::bad_request(format!("no container runs for {kind} {name}: {why}"))
        .with_loggable_cause(format!("no container runs for this {kind}: {why}"))
}

/// Gets an object by name, in the request's resource and namespace.
async fn object(call: &ResourceRequest, name: &str) -> Result<Value, Status> {
    let key = call.resource.key(&call.namespace, name);
    let found = call.store.cache.get(&key, Freshness::Consistent).await;
    let found = found.map_err(|error| registry::errors::read(&error))?;
    let found = found.ok_or_else(|| Status::not_found(call.resource.group_resource(), name))?;
    Ok(registry::errors::unless_unreadable(found)?.object.value(&call.resource))
}

/// Checks that the pod has the container. The name may be omitted if there is only one.
fn check_container(pod: &Value, pod_name: &str, container: &str) -> Result<(), Status> {
    let names = |list: &str| -> Vec<String> {
        let containers = pod["spec"][list].as_array().into_iter().flatten();
        containers.filter_map(|container| container["name"].as_str().map(str::to_owned)).collect()
    };
    let containers = names("containers");

    if !container.is_empty() {
        let lists = ["initContainers", "ephemeralContainers"];
        let known = containers.into_iter().chain(lists.into_iter().flat_map(names));
        if known.into_iter().any(|known| known == container) {
            return Ok(());
        }
        let why = format!("container {container} is not valid for pod {pod_name}");
        return Err(Status::bad_request(why));
    }

    let must = format!("a container name must be specified for pod {pod_name}");
    match containers.as_slice() {
        [_] => Ok(()),
        [] => Err(Status::bad_request(must)),
        several => {
            let mut text = format!("{must}, choose one of: [{}]", several.join(" "));
            let init = names("initContainers");
            if !init.is_empty() {
                text.push_str(&format!(" or one of the init containers: [{}]", init.join(" ")));
            }
            Err(Status::bad_request(text))
        }
    }
}

fn no_content() -> HandlerReply {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    HandlerReply::Raw(Box::new(response))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container_error_message(pod: &Value, container: &str) -> String {
        check_container(pod, "p", container).unwrap_err().message
    }

    #[test]
    fn the_only_container_need_not_be_named() {
        let one = json!({ "spec": { "containers": [{ "name": "a" }] } });
        assert!(check_container(&one, "p", "").is_ok() && check_container(&one, "p", "a").is_ok());
        assert_eq!(container_error_message(&one, "b"), "container b is not valid for pod p");
        let none = json!({ "spec": {} });
        assert_eq!(
            container_error_message(&none, ""),
            "a container name must be specified for pod p"
        );
    }

    #[test]
    fn a_container_name_is_required_if_there_are_several() {
        let pod = json!({ "spec": {
            "containers": [{ "name": "a" }, { "name": "b" }],
            "initContainers": [{ "name": "i" }],
        }});
        assert_eq!(
            container_error_message(&pod, ""),
            "a container name must be specified for pod p, choose one of: [a b] or one of the init \
             containers: [i]"
        );
        assert!(check_container(&pod, "p", "i").is_ok());
    }
}
