//! `flowcontrol.apiserver.k8s.io/v1`.
//!
//! The `apf::` tags express the rules that kube-apiserver implements in handwritten code, with its
//! error messages. The server enforces them as they are written here, and
//! `validation/src/flowcontrol/tag.rs` defines them. The other tags are Kubernetes 1.37's, and the
//! server replaces them with the tags of the version that it emulates.

use serde::{Deserialize, Serialize};

use crate::Schema;
use crate::meta::ObjectMeta;
use crate::time::Timestamp;

/// The version's name.
pub const VERSION: &str = "v1";

/// A FlowSchema groups requests into flows and assigns them to a priority level. A request belongs
/// to the matching FlowSchema with the lowest matching precedence.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1", validate(supportsSubresource = "/status"))]
pub struct FlowSchema {
    /// The kind of object this is: `FlowSchema`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub kind: String,
    /// The API group and version this object is written in.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub api_version: String,
    /// The object's name, labels and other metadata.
    #[k8s(number = 1)]
    pub metadata: ObjectMeta,
    /// The desired state of the FlowSchema.
    #[k8s(number = 2, required)]
    pub spec: FlowSchemaSpec,
    /// The state of the FlowSchema, as observed by the server.
    #[k8s(number = 3)]
    pub status: FlowSchemaStatus,
}

/// The requests that a FlowSchema matches, and the priority level that serves them.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
#[k8s(validate(apf::order(
    "matchingPrecedence",
    "distinguisherMethod",
    "priorityLevelConfiguration",
    "rules"
)))]
pub struct FlowSchemaSpec {
    /// The priority level that serves the matching requests.
    #[k8s(number = 1, required)]
    pub priority_level_configuration: PriorityLevelConfigurationReference,
    /// The rank among matching FlowSchemas: the lowest number wins. From 1 to 10000; 1000 when
    /// left out.
    #[k8s(number = 2, default = 1000)]
    #[k8s(validate(apf::atLeast(1, "must be a positive value"), apf::atMost(10000)))]
    pub matching_precedence: i32,
    /// How requests are divided into flows. If unset, they all form one flow.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 3)]
    pub distinguisher_method: Option<FlowDistinguisherMethod>,
    /// The FlowSchema matches a request if any of these rules does. Without rules it matches none.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "crate::decode::null_as_empty"
    )]
    #[k8s(number = 4, list_type = "atomic")]
    pub rules: Vec<PolicyRulesWithSubjects>,
}

/// Names a priority level.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct PriorityLevelConfigurationReference {
    /// The name of the PriorityLevelConfiguration.
    #[k8s(number = 1, required)]
    #[k8s(validate(apf::required("must reference a priority level"), apf::subdomain))]
    pub name: String,
}

/// How requests are divided into flows.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct FlowDistinguisherMethod {
    /// `ByUser`: one flow for each user name; `ByNamespace`: one for each namespace.
    #[serde(rename = "type")]
    #[k8s(number = 1, required)]
    #[k8s(validate(apf::oneOf("ByNamespace", "ByUser", goField: "Type")))]
    pub method_type: String,
}

/// A rule that matches a request if one of its subjects does, and also one of its resource rules or
/// non-resource rules.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct PolicyRulesWithSubjects {
    /// The subjects to match; at least one.
    #[serde(deserialize_with = "crate::decode::null_as_empty")]
    #[k8s(number = 1, required, nullable, list_type = "atomic")]
    #[k8s(validate(apf::required("subjects must contain at least one value")))]
    pub subjects: Vec<Subject>,
    /// The rules for resource requests.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "crate::decode::null_as_empty"
    )]
    #[k8s(number = 2, list_type = "atomic")]
    pub resource_rules: Vec<ResourcePolicyRule>,
    /// The rules for non-resource requests.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "crate::decode::null_as_empty"
    )]
    #[k8s(number = 3, list_type = "atomic")]
    pub non_resource_rules: Vec<NonResourcePolicyRule>,
}

/// A user, group or service account. `kind` selects the field that must be set.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(
    package = "io.k8s.api.flowcontrol.v1",
    union(
        discriminator = "kind",
        user = "User",
        group = "Group",
        service_account = "ServiceAccount"
    )
)]
pub struct Subject {
    /// `User`, `Group` or `ServiceAccount`.
    #[k8s(number = 1, required)]
    #[k8s(validate(apf::oneOf("Group", "ServiceAccount", "User")))]
    pub kind: String,
    /// The user, for kind `User`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 2)]
    #[k8s(validate(
        apf::skipUnless(kind: "User"),
        apf::required("user is required when subject kind is 'User'")
    ))]
    pub user: Option<UserSubject>,
    /// The group, for kind `Group`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 3)]
    #[k8s(validate(
        apf::skipUnless(kind: "Group"),
        apf::required("group is required when subject kind is 'Group'")
    ))]
    pub group: Option<GroupSubject>,
    /// The service account, for kind `ServiceAccount`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 4)]
    #[k8s(validate(
        apf::skipUnless(kind: "ServiceAccount"),
        apf::required("serviceAccount is required when subject kind is 'ServiceAccount'")
    ))]
    pub service_account: Option<ServiceAccountSubject>,
}

/// A user by name.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct UserSubject {
    /// The user's name, or `*` for every user.
    #[k8s(number = 1, required)]
    #[k8s(validate(apf::required))]
    pub name: String,
}

/// A group by name.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct GroupSubject {
    /// The group's name, or `*` for every user.
    #[k8s(number = 1, required)]
    #[k8s(validate(apf::required))]
    pub name: String,
}

/// A service account by namespace and name.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
#[k8s(validate(apf::order("name", "namespace")))]
pub struct ServiceAccountSubject {
    /// The service account's namespace.
    #[k8s(number = 1, required)]
    #[k8s(validate(apf::required("must specify namespace for service account"), apf::label))]
    pub namespace: String,
    /// The service account's name, or `*` for every one of the namespace.
    #[k8s(number = 2, required)]
    #[k8s(validate(apf::required, apf::skipIf("*"), apf::subdomain))]
    pub name: String,
}

/// A rule for resource requests. Verb, API group, resource and scope must all match.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct ResourcePolicyRule {
    /// The verbs, or `*` alone for all.
    #[serde(deserialize_with = "crate::decode::null_as_empty")]
    #[k8s(number = 1, required, nullable, list_type = "set")]
    #[k8s(validate(
        apf::required("verbs must contain at least one value"),
        apf::wildcardAlone("verbs"),
        apf::subsetOf(
            "create",
            "delete",
            "deletecollection",
            "get",
            "list",
            "patch",
            "proxy",
            "update",
            "watch"
        )
    ))]
    pub verbs: Vec<String>,
    /// The API groups (the empty string for the core group), or `*` alone for all.
    #[serde(deserialize_with = "crate::decode::null_as_empty")]
    #[k8s(number = 2, required, nullable, list_type = "set")]
    #[k8s(validate(
        apf::required("resource rules must supply at least one api group"),
        apf::wildcardAlone("api groups")
    ))]
    pub api_groups: Vec<String>,
    /// The resources in plural, with `/` and the subresource where there is one, or `*` alone
    /// for all.
    #[serde(deserialize_with = "crate::decode::null_as_empty")]
    #[k8s(number = 3, required, nullable, list_type = "set")]
    #[k8s(validate(
        apf::required("resource rules must supply at least one resource"),
        apf::wildcardAlone("resources")
    ))]
    pub resources: Vec<String>,
    /// Whether requests that name no namespace match.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[k8s(number = 4, omit_zero)]
    pub cluster_scope: bool,
    /// The namespaces whose requests match, or `*` alone for all.
    #[serde(deserialize_with = "crate::decode::null_as_empty")]
    #[k8s(number = 5, nullable, list_type = "set")]
    #[k8s(validate(apf::wildcardAlone("namespaces"), apf::eachLabel))]
    pub namespaces: Vec<String>,
}

/// A rule for non-resource requests. Both verb and path must match.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct NonResourcePolicyRule {
    /// The verbs, or `*` alone for all.
    #[serde(deserialize_with = "crate::decode::null_as_empty")]
    #[k8s(number = 1, required, nullable, list_type = "set")]
    #[k8s(validate(
        apf::required("verbs must contain at least one value"),
        apf::wildcardAlone("verbs"),
        apf::subsetOf(
            "create",
            "delete",
            "deletecollection",
            "get",
            "list",
            "patch",
            "proxy",
            "update",
            "watch"
        )
    ))]
    pub verbs: Vec<String>,
    /// The URL paths: exact, or a prefix ending in `/*`, or `*` alone for all.
    #[serde(rename = "nonResourceURLs", deserialize_with = "crate::decode::null_as_empty")]
    #[k8s(number = 6, required, nullable, list_type = "set")]
    #[k8s(validate(
        apf::required("nonResourceURLs must contain at least one value"),
        apf::wildcardAlone("non-resource URLs"),
        apf::eachUrlPath
    ))]
    pub non_resource_urls: Vec<String>,
}

/// The state of a FlowSchema, as observed by the server.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct FlowSchemaStatus {
    /// The conditions of the FlowSchema, one per type.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "crate::decode::null_as_empty"
    )]
    #[k8s(number = 1, list_map_key = "type", patch_merge_key = "type")]
    pub conditions: Vec<FlowSchemaCondition>,
}

/// One condition in the status of a FlowSchema.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct FlowSchemaCondition {
    /// The type of the condition, such as `Dangling`.
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    #[k8s(number = 1, required, omit_zero)]
    pub condition_type: String,
    /// `True`, `False` or `Unknown`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 2, omit_zero)]
    pub status: String,
    /// When the status last changed.
    #[k8s(number = 3, nullable)]
    pub last_transition_time: Option<Timestamp>,
    /// A one-word, machine-readable reason.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 4, omit_zero)]
    pub reason: String,
    /// A human-readable explanation.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 5, omit_zero)]
    pub message: String,
}

/// A PriorityLevelConfiguration sets the concurrency limit of a priority level, and how requests
/// over that limit are handled.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1", validate(supportsSubresource = "/status"))]
pub struct PriorityLevelConfiguration {
    /// The kind of object this is: `PriorityLevelConfiguration`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub kind: String,
    /// The API group and version this object is written in.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub api_version: String,
    /// The object's name, labels and other metadata.
    #[k8s(number = 1)]
    pub metadata: ObjectMeta,
    /// The priority level's desired state.
    #[k8s(number = 2, required)]
    pub spec: PriorityLevelConfigurationSpec,
    /// The state of the priority level, as observed by the server.
    #[k8s(number = 3)]
    pub status: PriorityLevelConfigurationStatus,
}

/// A priority level's desired state.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(
    package = "io.k8s.api.flowcontrol.v1",
    union(discriminator = "type", exempt = "Exempt", limited = "Limited")
)]
pub struct PriorityLevelConfigurationSpec {
    /// `Limited`: requests are subject to a concurrency limit; `Exempt`: they run immediately.
    #[serde(rename = "type")]
    #[k8s(
        number = 1,
        required,
        validate(beta(since: "1.37") = required, beta(since: "1.37") = modeDiscriminator)
    )]
    // `skipIf` leaves an empty type to `required`, which reports it.
    #[k8s(validate(apf::skipIf(""), apf::oneOf("Exempt", "Limited")))]
    pub level_type: String,
    /// The limits, for type `Limited`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(
        number = 2,
        validate(beta(since: "1.37") = optional, beta(since: "1.37") = ifMode("Limited") = required)
    )]
    #[k8s(validate(apf::skipUnless(type: "Limited")))]
    pub limited: Option<LimitedPriorityLevelConfiguration>,
    /// The seats reserved for the level, for type `Exempt`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(
        number = 3,
        validate(beta(since: "1.37") = optional, beta(since: "1.37") = ifMode("Exempt") = optional)
    )]
    #[k8s(validate(apf::skipUnless(type: "Exempt")))]
    pub exempt: Option<ExemptPriorityLevelConfiguration>,
}

/// The seats of a limited priority level, and how requests are handled when none is free.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct LimitedPriorityLevelConfiguration {
    /// The level's part of the server's seats, in proportion to the shares of all levels. 30 when
    /// left out.
    #[k8s(number = 1, nullable, default = 30)]
    #[k8s(validate(apf::atLeast(0, "must be a non-negative integer")))]
    pub nominal_concurrency_shares: Option<i32>,
    /// How requests are handled when no seat is free.
    #[k8s(number = 2, required)]
    pub limit_response: LimitResponse,
    /// The percentage of the level's seats that it lends to other levels while they are unused.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 3, default = 0)]
    #[k8s(validate(apf::between(0, 100)))]
    pub lendable_percent: Option<i32>,
    /// How many seats, in percent of its own, the level may borrow from others; no limit when
    /// left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 4)]
    #[k8s(validate(apf::atLeast(0, "if specified, must be a non-negative integer")))]
    pub borrowing_limit_percent: Option<i32>,
}

/// How requests are handled when no seat is free.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1", union(discriminator = "type", queuing = "Queuing"))]
pub struct LimitResponse {
    /// `Queue`: requests wait in fair queues; `Reject`: they are rejected.
    #[serde(rename = "type")]
    #[k8s(
        number = 1,
        required,
        validate(beta(since: "1.37") = required, beta(since: "1.37") = modeDiscriminator)
    )]
    #[k8s(validate(apf::skipIf(""), apf::oneOf("Queue", "Reject")))]
    pub response_type: String,
    /// The queues, for type `Queue`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(
        number = 2,
        validate(beta(since: "1.37") = optional, beta(since: "1.37") = ifMode("Queue") = required)
    )]
    #[k8s(validate(apf::skipUnless(type: "Queue")))]
    pub queuing: Option<QueuingConfiguration>,
}

/// The fair queues of a priority level.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
#[k8s(validate(apf::order("queueLengthLimit", "queues", "handSize")))]
pub struct QueuingConfiguration {
    /// How many queues there are. 64 when left out.
    #[k8s(number = 1, default = 64)]
    #[k8s(validate(apf::atLeast(1, "must be positive"), apf::atMost(10_000_000)))]
    pub queues: i32,
    /// How many queues a flow is dealt, of which each request takes the one with the least waiting
    /// work. 8 when left out.
    #[k8s(number = 2, default = 8)]
    #[k8s(validate(apf::atLeast(1, "must be positive")))]
    pub hand_size: i32,
    /// How many requests may wait in one queue. 50 when left out.
    #[k8s(number = 3, default = 50)]
    #[k8s(validate(apf::atLeast(1, "must be positive")))]
    pub queue_length_limit: i32,
}

/// The seats reserved for an exempt priority level. Its requests always run immediately.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct ExemptPriorityLevelConfiguration {
    /// The level's part of the server's seats, in proportion to the shares of all levels.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 1, default = 0)]
    #[k8s(validate(apf::atLeast(0, "must be a non-negative integer")))]
    pub nominal_concurrency_shares: Option<i32>,
    /// The percentage of the level's seats that it lends to other levels.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 2, default = 0)]
    #[k8s(validate(apf::between(0, 100)))]
    pub lendable_percent: Option<i32>,
}

/// The state of a priority level, as observed by the server.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct PriorityLevelConfigurationStatus {
    /// The conditions of the priority level, one per type.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "crate::decode::null_as_empty"
    )]
    #[k8s(number = 1, list_map_key = "type", patch_merge_key = "type")]
    pub conditions: Vec<PriorityLevelConfigurationCondition>,
}

/// One condition in the status of a priority level.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
pub struct PriorityLevelConfigurationCondition {
    /// The type of the condition.
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    #[k8s(number = 1, required, omit_zero)]
    pub condition_type: String,
    /// `True`, `False` or `Unknown`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 2, omit_zero)]
    pub status: String,
    /// When the status last changed.
    #[k8s(number = 3, nullable)]
    pub last_transition_time: Option<Timestamp>,
    /// A one-word, machine-readable reason.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 4, omit_zero)]
    pub reason: String,
    /// A human-readable explanation.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 5, omit_zero)]
    pub message: String,
}
