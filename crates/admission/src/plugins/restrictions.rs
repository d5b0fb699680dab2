//! Several small plugins that are off by default.

use std::collections::BTreeSet;

use api::json::Fields as _;
use registry::admission::{Admitting, Attributes, Mutated, Operation, Pass, Phase, Plugin};
use serde_json::{Value, json};

use super::defaults::{POD, on_write};
use super::namespace_lifecycle::is_terminating;

pub(super) const CONTAINER_LISTS: [&str; 3] =
    ["containers", "initContainers", "ephemeralContainers"];

fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    CONTAINER_LISTS.into_iter().flat_map(|list| pod.member("spec").items(list))
}

fn writes(kind: (&str, &str), request: &Attributes<'_>) -> bool {
    request.group_kind() == kind && request.subresource.is_empty() && request.writes_object()
}

/// A validating plugin of one kind. `refusal` is given the object, and the stored one or null.
struct KindValidator {
    kind: (&'static str, &'static str),
    refusal: fn(&Value, &Value) -> Option<String>,
}

impl Plugin for KindValidator {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        phase == Phase::Validate && writes(self.kind, request)
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, object: &'a Value) -> Admitting<'a> {
        let refusal = (self.refusal)(object, request.old.unwrap_or(&Value::Null));
        Box::pin(std::future::ready(
            refusal.map_or(Ok(()), |why| Err(request.forbidden(object, &why))),
        ))
    }
}

/// DenyServiceExternalIPs: a Service may keep or lose external IPs, but gain none.
pub(crate) fn deny_external_ips() -> Box<dyn Plugin> {
    let refusal = |service: &Value, old: &Value| {
        let [new, old] =
            [service, old].map(|it| BTreeSet::from_iter(it.member("spec").texts("externalIPs")));
        (!new.is_subset(&old))
            .then(|| "Use of external IPs is denied by admission control".to_owned())
    };
    Box::new(KindValidator { kind: ("", "Service"), refusal })
}

/// LimitPodHardAntiAffinityTopology: a pod's required anti-affinity may use only the topology key
/// `kubernetes.io/hostname`, so that the pod cannot keep other pods out of a whole zone.
pub(crate) fn limit_anti_affinity() -> Box<dyn Plugin> {
    const HOSTNAME: &str = "kubernetes.io/hostname";
    let refusal = |pod: &Value, old: &Value| {
        let affinity = pod.member("spec").member("affinity");
        if affinity == old.member("spec").member("affinity") {
            return None;
        }
        let terms = affinity
            .member("podAntiAffinity")
            .items("requiredDuringSchedulingIgnoredDuringExecution");
        let key = terms.iter().map(|term| term.text("topologyKey")).find(|key| *key != HOSTNAME)?;
        Some(format!(
            "affinity.PodAntiAffinity.RequiredDuringScheduling has TopologyKey {key} but only key \
             {HOSTNAME} is allowed"
        ))
    };
    Box::new(KindValidator { kind: POD, refusal })
}

/// ExtendedResourceToleration: a pod tolerates the taints named after the devices it requests.
pub(crate) fn tolerate_extended_resources() -> Box<dyn Plugin> {
    on_write(&[POD], |_, pod| {
        let requests = containers(pod).flat_map(|it| it.member("resources").entries("requests"));
        let names = requests.map(|(name, _)| name.clone());
        let extended = names.filter(|name| name.contains('/') && !name.contains("kubernetes.io/"));
        for name in BTreeSet::from_iter(extended) {
            let toleration = json!({"key": name, "operator": "Exists", "effect": "NoSchedule"});
            if !pod.member("spec").items("tolerations").contains(&toleration) {
                pod.ensure("spec").push_item("tolerations", toleration);
            }
        }
        Ok(())
    })
}

/// AlwaysPullImages: forces the pull policy `Always`, so that no pod can use a cached image that
/// was pulled with another pod's credentials.
pub(crate) struct AlwaysPullImages;

impl AlwaysPullImages {
    /// Sets every pull policy to `Always`, unless an update adds no new image. Returns whether any
    /// policy changed.
    fn set_policies(pod: &mut Value, old: Option<&Value>) -> bool {
        let images = |pod| BTreeSet::from_iter(containers(pod).map(|it| it.text("image")));
        if old.is_some_and(|old| images(&*pod).is_subset(&images(old))) {
            return false;
        }
        let mut changed = false;
        let mut set = |holder: &mut Value, field: &str| {
            changed |= holder.text(field) != "Always";
            holder.set(field, "Always");
        };
        let spec = pod.ensure("spec");
        for list in CONTAINER_LISTS {
            for container in spec.items_mut(list) {
                set(container, "imagePullPolicy");
            }
        }
        let volumes = spec.items_mut("volumes").filter_map(|volume| volume.present_mut("image"));
        for image in volumes {
            set(image, "pullPolicy");
        }
        changed
    }
}

impl Plugin for AlwaysPullImages {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        matches!(phase, Phase::Mutate | Phase::Validate) && writes(POD, request)
    }

    fn mutate<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        pod: &'a mut Value,
        _: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        Self::set_policies(pod, request.old);
        Box::pin(std::future::ready(Ok(Mutated::Unchanged)))
    }

    /// Checks again, because a mutating webhook may have changed a pull policy back.
    fn validate<'a>(&'a self, request: &'a Attributes<'a>, pod: &'a Value) -> Admitting<'a> {
        let is_refused = Self::set_policies(&mut pod.clone(), request.old);
        let refusal = || request.forbidden(pod, "imagePullPolicy: supported values: \"Always\"");
        Box::pin(std::future::ready(if is_refused { Err(refusal()) } else { Ok(()) }))
    }
}

/// NamespaceExists: the namespace of a new object must exist, but may be terminating.
pub(crate) struct NamespaceExists;

impl Plugin for NamespaceExists {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        (phase, request.operation) == (Phase::Validate, Operation::Create)
            && !request.namespace.is_empty()
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, _: &'a Value) -> Admitting<'a> {
        Box::pin(async { is_terminating(request).await.map(drop) })
    }
}
