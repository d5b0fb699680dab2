//! PodResizeValidator and NodeDeclaredFeatureValidator: a pod's node must be able to resize it.

use api::json::Fields;
use api::quantity::Quantity;
use api::quote::go_quote;
use api::status::{Cause, Status};
use features::{Change, Gate};
use kinds::admission::quota::Counted;
use registry::admission::{Admitting, Attributes, Phase, Plugin};
use serde_json::Value;

/// A check that receives the resized pod and the stored pod.
type ResizeCheck = fn(&Attributes<'_>, &Value, &Value) -> Result<(), Status>;

pub(crate) struct OnResize(pub(crate) ResizeCheck);

impl Plugin for OnResize {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        (phase, request.subresource) == (Phase::Validate, "resize")
            && request.group_kind() == ("", "Pod")
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, pod: &'a Value) -> Admitting<'a> {
        let old = request.old.filter(|old| {
            !pod["spec"].is_blank("nodeName")
                && old["metadata"]["generation"] != pod["metadata"]["generation"]
        });
        Box::pin(std::future::ready(old.map_or(Ok(()), |old| (self.0)(request, pod, old))))
    }
}

/// Checks that the pod's node runs Linux, and that its allocatable CPU and memory cover the pod's
/// requests. Other pods on the node are not counted.
pub(crate) fn fits_node(request: &Attributes<'_>, pod: &Value, _: &Value) -> Result<(), Status> {
    if !request.registry.features().has(Change::PodResizeValidator) {
        return Ok(());
    }

    let reject = |reason: &str, why: String| {
        let mut status = request.forbidden(pod, &why);
        let cause = Cause { reason: reason.to_owned(), ..Cause::default() };
        status.details.get_or_insert_default().causes.push(cause);
        Err(status)
    };

    let (name, node) = node_of(request, pod)?;
    if let Some(os) =
        node["metadata"]["labels"]["kubernetes.io/os"].as_str().filter(|os| *os != "linux")
    {
        let os = go_quote(os);
        return reject(
            "UnsupportedPlatform",
            format!("pod resize is only supported on linux nodes, node {name} is {os}"),
        );
    }

    let requests = Counted { group: "", plural: "pods" }.usage(pod);
    let lacking = [("cpu", 1000.0), ("memory", 1.0)].into_iter().filter_map(|(resource, scale)| {
        let allocatable = Quantity::of(&node["status"]["allocatable"][resource]);
        let requested = *requests.get(resource).filter(|requested| **requested > allocatable)?;
        let [requested, allocatable] =
            [requested, allocatable].map(|amount| amount.approximate() * scale);
        Some(format!("{resource}, requested: {requested:.0}, allocatable: {allocatable:.0}"))
    });
    match lacking.collect::<Vec<_>>().join("; ").as_str() {
        "" => Ok(()),
        lacking => reject(
            "NodeCapacity",
            format!("node didn't have enough allocatable resources: {lacking}"),
        ),
    }
}

/// Checks that the node's `status.declaredFeatures` lists every feature that this resize needs.
pub(crate) fn is_declared(
    request: &Attributes<'_>,
    pod: &Value,
    old: &Value,
) -> Result<(), Status> {
    let mut needed = Vec::new();
    if !request.registry.features().has(Change::UndeclaredCpuResize)
        && resizes_guaranteed_cpu(pod, old)
    {
        needed.push("GuaranteedQoSPodCPUResize");
    }

    let spec = &pod["spec"];
    let old = &old["spec"];
    let is_resized = |(new, old): (&Value, &Value)| new["resources"] != old["resources"];
    let init = spec.items("initContainers").iter().zip(old.items("initContainers"));
    if is_resized((spec, old)) {
        needed.push("InPlacePodLevelResourcesVerticalScaling");
    }
    if init.filter(|(container, _)| container["restartPolicy"] != "Always").any(is_resized) {
        needed.push("InPlacePodVerticalScalingInitContainers");
    }

    if needed.is_empty() || !request.registry.features().on(Gate::NodeDeclaredFeatures) {
        return Ok(());
    }

    let (name, node) = node_of(request, pod)?;
    needed.retain(|feature| {
        node["status"].items("declaredFeatures").iter().all(|declared| declared != feature)
    });
    if needed.is_empty() {
        return Ok(());
    }

    let needed = needed.join(", ");
    let why =
        format!("pod update requires features {needed} which are not available on node {name}");
    Err(request.forbidden(pod, &why))
}

fn resizes_guaranteed_cpu(pod: &Value, old: &Value) -> bool {
    let cpu = |container: &Value| Quantity::of(&container["resources"]["requests"]["cpu"]);
    let mut containers =
        pod["spec"].items("containers").iter().zip(old["spec"].items("containers"));
    old["status"]["qosClass"] == "Guaranteed"
        && containers.any(|(new, old)| !cpu(new).equals(cpu(old)))
}

/// Returns the quoted name of the pod's node, and the node.
fn node_of(request: &Attributes<'_>, pod: &Value) -> Result<(String, Value), Status> {
    let name = pod["spec"].text("nodeName");
    let node = request.registry.served().object("", "nodes", "", name);
    let name = go_quote(name);
    let node = node.ok_or_else(|| request.forbidden(pod, &format!("node {name} not found")))?;
    Ok((name, node))
}
