//! The plugins that fill in fields of a few kinds. They read only cached objects and never wait.

use kinds::admission::{self, Refusal, TolerationSeconds};
use registry::admission::{Admitting, Attributes, Mutated, Pass, Phase, Plugin};
use serde_json::Value;

/// Groups and kinds.
type Kinds = &'static [(&'static str, &'static str)];

pub(super) const POD: (&str, &str) = ("", "Pod");
pub(super) const CLAIM: (&str, &str) = ("", "PersistentVolumeClaim");
const POD_GROUP: (&str, &str) = ("scheduling.k8s.io", "PodGroup");

/// A mutating plugin that is one function.
struct Defaulter<F> {
    kinds: Kinds,
    admit: F,
}

pub(super) trait Admit:
    Fn(&Attributes<'_>, &mut Value) -> Result<(), Refusal> + Send + Sync + 'static
{
}
impl<F: Fn(&Attributes<'_>, &mut Value) -> Result<(), Refusal> + Send + Sync + 'static> Admit
    for F
{
}

impl<F: Admit> Plugin for Defaulter<F> {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        phase == Phase::Mutate
            && self.kinds.contains(&request.group_kind())
            && request.subresource.is_empty()
            && request.writes_object()
    }

    fn mutate<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        object: &'a mut Value,
        _: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        let admitted = (self.admit)(request, object).map(|()| Mutated::Unchanged);
        Box::pin(std::future::ready(admitted.map_err(|why| request.forbidden(object, &why.0))))
    }
}

pub(super) fn on_write(kinds: Kinds, admit: impl Admit) -> Box<dyn Plugin> {
    Box::new(Defaulter { kinds, admit })
}

fn on_create(kinds: Kinds, admit: impl Admit) -> Box<dyn Plugin> {
    on_write(kinds, move |request, object| match request.old {
        None => admit(request, object),
        Some(_) => Ok(()),
    })
}

pub(crate) fn taint_nodes() -> Box<dyn Plugin> {
    on_create(&[("", "Node")], |_, node| {
        admission::taint_node(node);
        Ok(())
    })
}

pub(crate) fn priority() -> Box<dyn Plugin> {
    const GROUP: &str = "scheduling.k8s.io";

    #[derive(serde::Deserialize)]
    struct Class {
        #[serde(default, rename = "globalDefault")]
        global_default: bool,
    }

    on_write(&[POD, POD_GROUP, (GROUP, "PriorityClass")], |request, object| {
        let served = request.registry.served();
        // Finds the classes with `globalDefault`. This runs for every new pod without a class, so
        // the other classes are not parsed in full.
        let classes = || {
            let Some(store) = served.stores.find(GROUP, "priorityclasses") else {
                return Vec::new();
            };
            let mut classes = store.peek_in("");
            classes.retain(|class| {
                class.object.parse().is_ok_and(|class: Class| class.global_default)
            });
            classes.iter().map(|class| class.object.value(&store.resource)).collect()
        };
        let find = |name: &str| served.object(GROUP, "priorityclasses", "", name);
        match (request.group_kind(), request.old) {
            (POD, None) => admission::set_priority(object, find, classes),
            (POD, Some(old)) => {
                admission::keep_priority(object, old);
                Ok(())
            }
            // If the built-in PodGroup is not served, a CRD can define a kind of the same name.
            (POD_GROUP, None) if request.resource.is_typed() => {
                let features = request.registry.features();
                admission::set_group_priority(object, find, classes, features)
            }
            (POD_GROUP, _) => Ok(()),
            _ => admission::second_default(object, &classes()),
        }
    })
}

pub(crate) fn tolerations(seconds: TolerationSeconds) -> Box<dyn Plugin> {
    on_write(&[POD], move |_, pod| {
        admission::tolerate_node_failures(pod, seconds);
        Ok(())
    })
}

pub(crate) fn storage_class() -> Box<dyn Plugin> {
    on_create(&[CLAIM], |request, claim| {
        let classes = || request.registry.served().objects("storage.k8s.io", "storageclasses", "");
        admission::set_storage_class(claim, || admission::default_class(&classes()));
        Ok(())
    })
}

pub(crate) fn ingress_class() -> Box<dyn Plugin> {
    const GROUP: &str = "networking.k8s.io";
    on_create(&[(GROUP, "Ingress")], |request, ingress| {
        let classes = || request.registry.served().objects(GROUP, "ingressclasses", "");
        admission::set_ingress_class(ingress, || admission::default_class(&classes()));
        Ok(())
    })
}

pub(crate) fn storage_protection() -> Box<dyn Plugin> {
    const VOLUME: (&str, &str) = ("", "PersistentVolume");
    on_create(&[VOLUME, CLAIM, ("storage.k8s.io", "VolumeAttributesClass")], |request, object| {
        let finalizer = match request.group_kind() {
            VOLUME => "kubernetes.io/pv-protection",
            CLAIM => "kubernetes.io/pvc-protection",
            _ => "kubernetes.io/vac-protection",
        };
        admission::protect(object, finalizer);
        Ok(())
    })
}

pub(crate) fn pod_group_protection() -> Box<dyn Plugin> {
    on_create(&[POD_GROUP], |request, group| {
        if request.resource.is_typed() {
            admission::protect(group, "scheduling.k8s.io/podgroup-protection");
        }
        Ok(())
    })
}

struct RuntimeClass;

impl RuntimeClass {
    fn find(request: &Attributes<'_>, name: &str) -> Option<Value> {
        request.registry.served().object("node.k8s.io", "runtimeclasses", "", name)
    }
}

impl Plugin for RuntimeClass {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        matches!(phase, Phase::Mutate | Phase::Validate)
            && request.group_kind() == POD
            && request.subresource.is_empty()
            && request.writes_object()
            && request.old.is_none()
    }

    fn mutate<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        pod: &'a mut Value,
        _: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        if pod["spec"]["runtimeClassName"].as_str() == Some("")
            && request.registry.features().has(features::Change::EmptyRuntimeClassName)
        {
            return Box::pin(std::future::ready(Ok(Mutated::Unchanged)));
        }
        let admitted = admission::set_runtime_class(pod, |name| Self::find(request, name));
        let admitted = admitted.map_err(|why| request.forbidden(pod, &why.0));
        Box::pin(std::future::ready(admitted.map(|()| Mutated::Unchanged)))
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, pod: &'a Value) -> Admitting<'a> {
        let checked = admission::check_overhead(pod, |name| Self::find(request, name));
        Box::pin(std::future::ready(checked.map_err(|why| request.forbidden(pod, &why.0))))
    }
}

pub(crate) fn runtime_class() -> Box<dyn Plugin> {
    Box::new(RuntimeClass)
}
