//! Checks a pod against a node's labels, taints and used host ports.
//!
//! A pod's lists are converted to sets once, so that no check takes quadratic time.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use api::selector::{Condition, Requirement, Selector};
use features::Features;
use serde_json::{Value, json};

use crate::Millis;
use crate::cluster::object::Object;
use crate::scheduler::tolerations::Tolerations;

pub(crate) const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
/// The effects of the taints that keep new pods away.
pub(crate) const BLOCKING: [&str; 2] = ["NoSchedule", "NoExecute"];

/// A node's `NoExecute` taints.
pub(crate) fn evicting_taints(node: &Object) -> impl Iterator<Item = &Value> {
    node.spec().items("taints").iter().filter(|taint| taint["effect"] == "NoExecute")
}

/// A pod's node selector, required node affinity and tolerations.
pub(crate) struct NodeConstraints<'a> {
    spec: &'a Value,
    affinity: NodeSelector,
    tolerations: Tolerations<'a>,
}

impl<'a> NodeConstraints<'a> {
    pub(crate) fn of(spec: &'a Value, features: Features) -> Self {
        let affinity = NodeSelector::new(&spec.member("affinity")["nodeAffinity"][REQUIRED]);
        Self { spec, affinity, tolerations: Tolerations::of(spec, features) }
    }

    /// Whether the node matches the pod's `nodeName`, selector and affinity, and the pod tolerates
    /// the node's taints that have one of `effects`.
    pub(crate) fn allows_node(&self, node: &Object, effects: &[&str]) -> bool {
        ["", node.name()].contains(&self.spec.text("nodeName"))
            && self.selects_node(node)
            && self.tolerates_node_taints(node, effects)
    }

    pub(crate) fn selects_node(&self, node: &Object) -> bool {
        self.spec
            .entries("nodeSelector")
            .all(|(key, value)| node.labels().value_of(key) == value.as_str())
            && self.affinity.matches(node)
    }

    /// The labels that a node must have. There may be further conditions.
    pub(crate) fn required_labels(&self) -> impl Iterator<Item = (&str, &str)> {
        let selected = self.spec.entries("nodeSelector");
        let selected = selected.filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)));
        let term = self.affinity.only_term().into_iter();
        selected.chain(term.flat_map(|[labels, _]| labels.required_values()))
    }

    /// The node name that the affinity requires, if any. DaemonSet pods are pinned in this way.
    pub(crate) fn required_name(&self) -> Option<&str> {
        let [_, fields] = self.affinity.only_term()?;
        fields.required_values().next().map(|(_, name)| name)
    }

    /// The only nodes that the affinity can match, if each of its terms names one.
    /// Upstream: `NodeAffinity.PreFilter`.
    pub(crate) fn named_nodes(&self) -> Option<BTreeSet<&str>> {
        let terms = self.affinity.0.as_ref().filter(|terms| !terms.is_empty())?;
        let mut nodes = BTreeSet::new();
        for [_, fields] in terms {
            let mut names = fields.required_values().map(|(_, name)| name);
            let first = names.next()?;
            nodes.extend(names.all(|name| name == first).then_some(first));
        }
        Some(nodes)
    }

    /// Whether the pod tolerates all of the node's taints that have one of `effects`. A taint
    /// counts as not tolerated if its first matching toleration has `tolerationSeconds: 0`.
    /// Otherwise the pod would be evicted immediately, and its replacement would be scheduled to
    /// the same node.
    pub(crate) fn tolerates_node_taints(&self, node: &Object, effects: &[&str]) -> bool {
        let mut taints = node.spec().items("taints").iter();
        taints.all(|taint| {
            !effects.contains(&taint.text("effect")) || self.tolerated_time([taint]) != Some(0)
        })
    }

    pub(crate) fn tolerates_taint(&self, key: &str, effect: &str, value: &str) -> bool {
        self.tolerations.first(key, effect, value).is_some()
    }

    /// Returns how long the pod tolerates all of these taints, or `None` if it tolerates them
    /// forever.
    /// Upstream: `getMinTolerationTime`.
    pub(crate) fn tolerated_time<'t>(
        &self,
        taints: impl IntoIterator<Item = &'t Value>,
    ) -> Option<Millis> {
        let seconds = taints.into_iter().filter_map(|taint| {
            let [key, effect, value] = ["key", "effect", "value"].map(|field| taint.text(field));
            self.tolerations
                .first(key, effect, value)
                .map_or(Some(0), |it| it.int("tolerationSeconds"))
        });
        seconds.min().map(|seconds| seconds.max(0).saturating_mul(1000))
    }
}

/// A parsed NodeSelector. Each term is a label selector and a field selector. `None` matches every
/// node.
pub(crate) struct NodeSelector(Option<Vec<[Selector; 2]>>);

impl NodeSelector {
    pub(crate) fn new(selector: &Value) -> Self {
        let terms = selector.items("nodeSelectorTerms").iter().map(|term| {
            ["matchExpressions", "matchFields"]
                .map(|list| term.items(list).iter().map(requirement).collect::<Selector>())
        });
        let terms = terms.filter(|term| !term.iter().all(Selector::is_empty));
        Self((!selector.is_null()).then(|| terms.collect()))
    }

    fn only_term(&self) -> Option<&[Selector; 2]> {
        self.0.as_ref().filter(|terms| terms.len() == 1)?.first()
    }

    pub(crate) fn matches(&self, node: &Object) -> bool {
        self.0.as_ref().is_none_or(|terms| {
            let name = || json!({ "metadata.name": node.name() });
            terms.iter().any(|[labels, fields]| {
                labels.matches(node.labels()) && (fields.is_empty() || fields.matches(&name()))
            })
        })
    }
}

fn requirement(expression: &Value) -> Requirement {
    let operator = expression.text("operator");
    let values = expression.texts("values");
    let mut requirement = Requirement::new(expression.text("key"), operator, &values);
    match (operator, values.first().and_then(|bound| bound.parse().ok())) {
        ("Gt", Some(bound)) => requirement.condition = Condition::GreaterThan(bound),
        ("Lt", Some(bound)) => requirement.condition = Condition::LessThan(bound),
        _ => {}
    }
    requirement
}

/// The host ports that a pod uses. Maps each port and protocol to its `hostIP` values, where an
/// empty string means all addresses.
#[derive(Debug, Default, Hash)]
pub(crate) struct HostPorts(BTreeMap<(i64, String), BTreeSet<String>>);

impl HostPorts {
    pub(crate) fn of<'a>(container_ports: impl Iterator<Item = &'a Value>) -> Self {
        let mut ports = BTreeMap::<_, BTreeSet<_>>::new();
        for port in container_ports {
            let Some(number) = port.int("hostPort") else { continue };
            let address = Some(port.text("hostIP")).filter(|address| *address != "0.0.0.0");
            let addresses = ports.entry((number, port.text("protocol").to_owned())).or_default();
            addresses.insert(address.unwrap_or_default().to_owned());
        }
        Self(ports)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        let (fewer, more) =
            if self.0.len() < other.0.len() { (self, other) } else { (other, self) };
        fewer.0.iter().any(|(port, own)| {
            more.0.get(port).is_some_and(|others| {
                own.contains("") || others.contains("") || !own.is_disjoint(others)
            })
        })
    }
}
