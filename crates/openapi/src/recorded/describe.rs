//! Builds this server's own descriptions of the recorded types and fields. A field's description is
//! its entry in `data/descriptions.txt` or `FIELDS_OF_KINDS`, followed by its enum values, default
//! and bounds. A field with none of these has no description.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use api::schema::tag::{Payload, Tag};
use api::schema::{Field, Shape, TypeDef};
use serde_json::Value;

/// The field name that `descriptions.txt` uses for the description of the type itself.
const OF_TYPE: &str = ".";

const TEXT: &str = include_str!("../../data/descriptions.txt");

/// The entries of `descriptions.txt`, by type and field name.
static DESCRIPTIONS: LazyLock<BTreeMap<(&str, &str), &str>> =
    LazyLock::new(|| entries(TEXT).collect());

fn entries(text: &str) -> impl Iterator<Item = ((&str, &str), &str)> {
    text.split("\n[").skip(1).flat_map(|section| {
        let (types, lines) = section.split_once(']').unwrap_or_default();
        let lines = lines.lines().filter(|line| !line.starts_with('#'));
        lines
            .filter_map(|line| line.split_once(' '))
            .flat_map(move |(field, text)| types.split(' ').map(move |name| ((name, field), text)))
    })
}

fn short_name(openapi_name: &str) -> &str {
    let prefixes = ["io.k8s.api.", "io.k8s.apimachinery.pkg.apis."];
    prefixes.iter().find_map(|prefix| openapi_name.strip_prefix(prefix)).unwrap_or(openapi_name)
}

/// Sets the descriptions of a type and its fields. The validation tags must already be attached.
pub(super) fn describe(type_def: &mut TypeDef) {
    let name = short_name(&type_def.openapi_name);
    let written = |field: &str| DESCRIPTIONS.get(&(name, field)).copied();

    let is_kind =
        ["apiVersion", "kind", "metadata"].iter().all(|name| type_def.field(name).is_some());
    let of_type = written(OF_TYPE).or_else(|| find(TYPES, &type_def.name));
    type_def.description = of_type.unwrap_or_default().to_owned();

    for field in &mut type_def.fields {
        let common = || find(FIELDS_OF_KINDS, &field.name).filter(|_| is_kind);
        let text = written(&field.name).or_else(common).map(str::to_owned);
        field.description =
            Vec::from_iter(text.into_iter().chain(constraint_sentences(field))).join(" ");
    }
}

/// The description of a query parameter of a subresource.
pub(super) fn parameter_description(name: &str) -> String {
    find(PARAMETERS, name).unwrap_or_default().to_owned()
}

fn find(table: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    let index = table.binary_search_by_key(&name, |(name, _)| *name).ok()?;
    table.get(index).map(|(_, description)| *description)
}

/// Describes a field's enum values, default and bounds, with one sentence for each.
fn constraint_sentences(field: &Field) -> impl Iterator<Item = String> {
    let shape = if let Shape::List(list) = &field.shape { &list.item } else { &field.shape };
    let values = match shape {
        Shape::String(values) if !values.is_empty() => {
            let values = values.iter().map(|value| if value.is_empty() { "\"\"" } else { value });
            Some(format!("Values: {}.", Vec::from_iter(values).join(", ")))
        }
        _ => None,
    };
    let default = field.default.as_ref().and_then(|default| match default {
        Value::String(text) if !text.is_empty() => Some(format!("Default: {text}.")),
        Value::Number(_) | Value::Bool(_) => Some(format!("Default: {default}.")),
        _ => None,
    });
    values.into_iter().chain(default).chain(field.rules.iter().filter_map(describe_bound))
}

/// Describes the constraint of a validation tag in a sentence. Returns `None` for conditional tags,
/// and for tags other than `immutable` that are not in `BOUNDS`.
fn describe_bound(tag: &Tag) -> Option<String> {
    match (&*tag.name, &tag.payload) {
        ("alpha" | "beta", Payload::Tag(inner)) => describe_bound(inner),
        ("immutable", _) => Some("Immutable.".to_owned()),
        (name, Payload::Literal(value)) => Some(format!("{}: {value}.", find(BOUNDS, name)?)),
        _ => None,
    }
}

/// Validation tags and their labels in descriptions, sorted by tag for binary search.
const BOUNDS: &[(&str, &str)] = &[
    ("format", "Format"),
    ("maxBytes", "Maximum bytes"),
    ("maxItems", "Maximum items"),
    ("maxLength", "Maximum length"),
    ("maxProperties", "Maximum entries"),
    ("maximum", "Maximum"),
    ("minItems", "Minimum items"),
    ("minLength", "Minimum length"),
    ("minimum", "Minimum"),
];

/// Descriptions of types, sorted by name for binary search.
const TYPES: &[(&str, &str)] = &[
    ("APIService", "Names the server of an API group version."),
    ("Binding", "Puts a Pod on a Node."),
    (
        "CSIDriver",
        "Says what the server has to know about a storage driver of the Container Storage Interface.",
    ),
    ("CSINode", "Lists the storage drivers on a Node."),
    ("CSIStorageCapacity", "Says how much storage a class has left in a part of the cluster."),
    ("CertificateSigningRequest", "Asks a signer for an X.509 certificate."),
    (
        "ClusterRole",
        "A set of permissions for the whole cluster, or for bindings in any namespace.",
    ),
    ("ClusterRoleBinding", "Grants a ClusterRole in the whole cluster."),
    ("ClusterTrustBundle", "A set of X.509 root certificates for the whole cluster."),
    ("ComponentStatus", "The health of a control plane component. Deprecated."),
    ("Condition", "Something that holds, does not hold, or is not known of an object."),
    ("ConfigMap", "Configuration as keys and values."),
    ("ControllerRevision", "A saved revision to which a controller can roll back."),
    ("CronJob", "Creates Jobs on a schedule."),
    ("CustomResourceDefinition", "Defines a kind of object that is served like the built-in ones."),
    ("DaemonSet", "Runs one Pod on each selected Node."),
    (
        "Deployment",
        "Runs a number of equal Pods and replaces them step by step when the template changes.",
    ),
    ("DeviceClass", "A sort of device that can be claimed."),
    ("DeviceTaintRule", "Adds a taint to the matching devices."),
    ("EndpointSlice", "A part of the addresses behind a Service."),
    ("Endpoints", "The addresses behind a Service. Deprecated for EndpointSlice."),
    ("Event", "Something that happened to an object. Kept for a while, for people to read."),
    ("Eviction", "Deletes a Pod if its PodDisruptionBudgets allow that."),
    ("HorizontalPodAutoscaler", "Scales a workload according to metrics."),
    ("IPAddress", "Says which object uses an IP address."),
    ("Ingress", "Says how HTTP requests from outside reach Services."),
    ("IngressClass", "Names the controller that implements an Ingress."),
    ("Job", "Runs Pods until enough of them have succeeded."),
    ("LabelSelector", "Selects objects by their labels; one without conditions selects all."),
    ("LabelSelectorRequirement", "A condition on one label."),
    ("Lease", "A lock that expires, for leader election and heartbeats."),
    (
        "LimitRange",
        "Limits and defaults for the resources of single Pods and claims in a namespace.",
    ),
    ("LocalSubjectAccessReview", "Asks whether someone may do something in one namespace."),
    ("MutatingAdmissionPolicy", "Changes objects during admission, with CEL expressions."),
    ("MutatingAdmissionPolicyBinding", "Says where a MutatingAdmissionPolicy applies."),
    ("MutatingWebhookConfiguration", "Names webhooks that may change objects as they are written."),
    ("Namespace", "A scope for the names of objects, and for permissions and quotas."),
    ("NetworkPolicy", "The network traffic that the selected Pods may have."),
    ("Node", "A machine that Pods run on."),
    ("PersistentVolume", "A piece of storage in the cluster."),
    ("PersistentVolumeClaim", "A request for storage that Pods can mount."),
    ("Pod", "Containers that run together on one Node."),
    ("PodCertificateRequest", "Asks a signer for a certificate for a Pod."),
    ("PodDisruptionBudget", "Limits how many of the selected Pods may be evicted at once."),
    ("PodGroup", "Pods that are scheduled together."),
    ("PodTemplate", "A template from which Pods are made."),
    ("PriorityClass", "Gives a name to a Pod priority."),
    ("ReplicaSet", "Runs a number of equal Pods."),
    ("ReplicationController", "Runs a number of equal Pods. Older than ReplicaSet."),
    ("ResourceClaim", "A request for devices that Pods can use."),
    ("ResourceClaimTemplate", "A template from which ResourceClaims for Pods are made."),
    ("ResourceQuota", "Limits the total resource usage of a namespace."),
    ("ResourceSlice", "Lists devices that a driver offers."),
    ("Role", "A set of permissions in a namespace."),
    ("RoleBinding", "Grants a Role or ClusterRole in a namespace."),
    ("RuntimeClass", "Selects a container runtime configuration."),
    ("Scale", "The number of replicas of another object."),
    ("Secret", "Sensitive data as keys and values."),
    ("SelfSubjectAccessReview", "Asks whether you yourself may do something."),
    ("SelfSubjectReview", "Asks as which user you are authenticated."),
    ("SelfSubjectRulesReview", "Asks what you may do in a namespace."),
    ("Service", "One address for a set of Pods."),
    ("ServiceAccount", "An identity for programs in Pods."),
    ("ServiceCIDR", "A range of addresses for Services."),
    ("StatefulSet", "Runs Pods that each keep a name and storage of their own."),
    ("StorageClass", "A sort of storage that can be claimed."),
    ("StorageVersionMigration", "Rewrites objects in their current storage version."),
    ("SubjectAccessReview", "Asks whether someone may do something."),
    ("TokenRequest", "Asks for a token of a ServiceAccount."),
    ("TokenReview", "Asks which user a token authenticates."),
    ("ValidatingAdmissionPolicy", "Accepts or denies requests with CEL expressions."),
    ("ValidatingAdmissionPolicyBinding", "Says where a ValidatingAdmissionPolicy applies."),
    (
        "ValidatingWebhookConfiguration",
        "Names webhooks that may refuse objects as they are written.",
    ),
    ("VolumeAttachment", "Asks to attach a volume to a Node."),
    ("VolumeAttributesClass", "Attributes of volumes that may be changed while they are in use."),
    ("Workload", "The templates from which a controller makes PodGroups."),
];

/// Descriptions of the fields that every kind has, sorted by name for binary search.
const FIELDS_OF_KINDS: &[(&str, &str)] = &[
    ("apiVersion", "The API group and version in which the object is written, such as `apps/v1`."),
    ("kind", "The object's type, such as `Deployment`."),
    (
        "metadata",
        "The object's name, labels and annotations, and what the server records about it.",
    ),
];

/// Descriptions of the query parameters of subresources, sorted by name for binary search.
const PARAMETERS: &[(&str, &str)] = &[
    ("command", "What to run: the program and its arguments, one parameter for each."),
    ("container", "The container's name; optional if the Pod has only one."),
    ("follow", "Keeps streaming new log lines."),
    (
        "insecureSkipTLSVerifyBackend",
        "Skips verifying the kubelet's certificate, so the response could be forged.",
    ),
    ("limitBytes", "The most bytes to send; may cut a line."),
    ("path", "The path that the proxy requests."),
    ("ports", "The ports to forward."),
    ("previous", "Sends the log of the container before the last restart."),
    ("sinceSeconds", "Sends only lines that are at most this many seconds old."),
    ("stderr", "Connects standard error."),
    ("stdin", "Connects standard input."),
    ("stdout", "Connects standard output."),
    ("stream", "Which output to send: `All`, `Stdout` or `Stderr`."),
    ("tailLines", "Sends only this many lines from the end of the log."),
    ("timestamps", "Begins each line with its time."),
    ("tty", "Allocates a terminal."),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::types;

    fn of(name: &str, field: &str) -> &'static str {
        &types::required(&format!("io.k8s.api.{name}"), features::Release::LATEST)
            .field(field)
            .unwrap()
            .description
    }

    #[test]
    fn a_field_description_is_followed_by_its_values_default_and_bounds() {
        let strategy = of("apps.v1.DeploymentStrategy", "type");
        assert!(strategy.starts_with("RollingUpdate, the default,"), "{strategy}");
        assert!(strategy.contains("Values: Recreate, RollingUpdate."), "{strategy}");
        let period = of("core.v1.Probe", "periodSeconds");
        assert!(period.starts_with("The time between checks. Default: 10."), "{period}");
        assert!(period.contains("Minimum: 0."), "{period}");
        assert!(of("core.v1.ServicePort", "protocol").contains("Default: TCP."));
        assert_eq!(of("core.v1.ScaleIOVolumeSource", "sslEnabled"), "");
    }

    #[test]
    fn every_line_describes_a_recorded_field_once() {
        assert_eq!(entries(TEXT).count(), DESCRIPTIONS.len());
        let mut unknown = DESCRIPTIONS.clone();
        for type_def in types::of_any_release() {
            let name = short_name(&type_def.openapi_name);
            for field in type_def.fields.iter().map(|field| &*field.name).chain([OF_TYPE]) {
                unknown.remove(&(name, field));
            }
        }
        assert_eq!(Vec::from_iter(unknown.into_keys()), []);
    }

    #[test]
    fn carriage_returns_change_no_description() {
        assert!(entries(&TEXT.replace('\n', "\r\n")).eq(entries(TEXT)));
    }

    #[test]
    fn the_tables_are_sorted() {
        for table in [TYPES, FIELDS_OF_KINDS, PARAMETERS, BOUNDS] {
            assert!(table.is_sorted_by_key(|(name, _)| *name));
        }
    }
}
