//! PodTopologyLabels: a pod gets the zone and region of its node when it is assigned to one.
//!
//! Upstream: `Plugin.Admit` in `plugin/pkg/admission/podtopologylabels`.

use api::json::Fields;
use features::Gate;
use registry::admission::{Admitting, Attributes, Mutated, Operation, Pass, Phase, Plugin};
use registry::objects::metadata;
use serde_json::{Map, Value};

const LABELS: [&str; 2] = ["topology.kubernetes.io/region", "topology.kubernetes.io/zone"];

pub(crate) struct TopologyLabels;

impl Plugin for TopologyLabels {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        (phase, request.operation) == (Phase::Mutate, Operation::Create)
            && request.group_kind() == ("", "Pod")
            && matches!(request.subresource, "" | "binding")
            && request.registry.features().on(Gate::PodTopologyLabelsAdmission)
    }

    /// The object is a pod or a Binding. A Binding's labels are later copied to its pod.
    fn mutate<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        object: &'a mut Value,
        _: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        let target = object.member("target");
        let node = match target.text("kind") {
            "Node" => target.text("name"),
            _ => object.member("spec").text("nodeName"),
        };
        let topology = topology_of(request, node);
        metadata::extend(object, "labels", topology);
        Box::pin(std::future::ready(Ok(Mutated::Unchanged)))
    }
}

/// Returns the node's zone and region labels. Reads only the cached metadata, because Node objects
/// are large and this runs for every binding.
fn topology_of(request: &Attributes<'_>, node: &str) -> Map<String, Value> {
    let find = || request.registry.served().stores.peek("", "nodes", "", node);
    let Some(node) = (!node.is_empty()).then(find).flatten() else { return Map::new() };
    let labels = LABELS.iter().filter_map(|key| node.object.metadata.labels.get_key_value(*key));
    labels.map(|(key, value)| (key.clone(), value.as_str().into())).collect()
}
