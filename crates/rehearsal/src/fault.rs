//! The Fault type and its validation tags. `kubectl explain` shows the doc comments of the schema
//! types.

use api::Schema;
use api::flowcontrol::v1::PolicyRulesWithSubjects;
use api::meta::ObjectMeta;
use api::time::MicroTime;
use serde::{Deserialize, Serialize};

/// A Fault makes the server fail, delay or hold the requests that match it.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "test.apiserver.rehearsal.v1alpha1")]
pub struct Fault {
    /// The kind of this object: `Fault`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub kind: String,
    /// The API group and version of this object.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub api_version: String,
    /// The object's name and what the server keeps about it.
    pub metadata: ObjectMeta,
    /// Which requests are affected, and how.
    #[k8s(required)]
    pub spec: FaultSpec,
    /// What has matched so far.
    pub status: FaultStatus,
}

/// Which requests are affected, and exactly one action.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "test.apiserver.rehearsal.v1alpha1")]
pub struct FaultSpec {
    /// The requests that match, as in a FlowSchema. Required for every action but `occupy`.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "api::decode::null_as_empty"
    )]
    #[k8s(list_type = "atomic", validate(optional, maxItems = 32))]
    pub rules: Vec<PolicyRulesWithSubjects>,
    /// Only requests whose User-Agent begins with this match.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero, validate(optional, maxLength = 256))]
    pub user_agent_prefix: String,
    /// How many matching requests pass before the Fault fires.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, minimum = 0))]
    pub skip: Option<i64>,
    /// How often it fires; always, if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, minimum = 0))]
    pub times: Option<i64>,
    /// With `respond` or `disconnect`: the request is served first, and its response is lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_commit: Option<bool>,
    /// Responds with an error.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, unionMember))]
    pub respond: Option<Respond>,
    /// Resets the HTTP/2 stream, or closes the HTTP/1 connection, without a response.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, unionMember))]
    pub disconnect: Option<Disconnect>,
    /// Stops requests, which keep their seats.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, unionMember))]
    pub hold: Option<Hold>,
    /// Stops requests for a duration such as `250ms`, at most `10m`. They keep their seats.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, unionMember))]
    pub delay: Option<String>,
    /// Takes all seats of a priority level, so that its requests queue or are rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, unionMember))]
    pub occupy: Option<Occupy>,
    /// Ends or stalls watches, also those that are open already.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, unionMember))]
    pub watch: Option<Watch>,
    /// Only requests for objects of these names match. As in RBAC, a create has no name, and a list
    /// or watch has one if it selects `metadata.name`.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "api::decode::null_as_empty"
    )]
    #[k8s(list_type = "atomic", validate(optional, maxItems = 32))]
    pub resource_names: Vec<String>,
}

/// An error response. A 429 is flow control's own; other codes are a Status.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "test.apiserver.rehearsal.v1alpha1")]
pub struct Respond {
    /// The HTTP status code, from 400 to 599.
    #[k8s(required, validate(required, minimum = 400, maximum = 599))]
    pub code: i32,
    /// The Status's reason; by default the usual one of the code.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero, validate(optional, maxLength = 64))]
    pub reason: String,
    /// The Status's message.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero, validate(optional, maxLength = 1024))]
    pub message: String,
    /// The Retry-After header. A 429 always has one, by default 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, minimum = 0, maximum = 3600))]
    pub retry_after_seconds: Option<i32>,
}

/// No response at all. It has no fields.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "test.apiserver.rehearsal.v1alpha1")]
pub struct Disconnect {}

/// Requests wait until they are released or the Fault is deleted.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "test.apiserver.rehearsal.v1alpha1")]
pub struct Hold {
    /// How many of the held requests go on, counted from the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, minimum = 0))]
    pub release: Option<i64>,
}

/// A phantom request that takes a whole priority level until the Fault is deleted.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "test.apiserver.rehearsal.v1alpha1")]
pub struct Occupy {
    /// The name of the PriorityLevelConfiguration.
    #[k8s(required, validate(required, format = "k8s-long-name"))]
    pub priority_level: String,
}

/// What happens to a watch.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "test.apiserver.rehearsal.v1alpha1")]
pub struct Watch {
    /// How many more objects the watch delivers first.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(validate(optional, minimum = 0))]
    pub after_events: Option<i64>,
    /// `Close` ends the response, `Reset` breaks it off, `Stall` delivers nothing until the Fault
    /// is deleted, and `Expired` sends an ERROR event with code 410.
    #[k8s(
        required,
        validate(required),
        value_type(enum, constants("Close", "Expired", "Reset", "Stall"))
    )]
    pub end: String,
}

/// What has matched. It is up to date before an affected response is sent.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "test.apiserver.rehearsal.v1alpha1")]
pub struct FaultStatus {
    /// How many requests matched.
    pub matched: i64,
    /// How many of them were affected.
    pub fired: i64,
    /// How many requests or watches are held, delayed, stalled or about to be ended. 1 while
    /// `occupy` has its level.
    pub holding: i64,
    /// Why `occupy` does not have its level.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub message: String,
    /// The last 100 requests that matched, oldest first.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "api::decode::null_as_empty"
    )]
    #[k8s(list_type = "atomic")]
    pub requests: Vec<MatchedRequest>,
}

/// A request that matched.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "test.apiserver.rehearsal.v1alpha1")]
pub struct MatchedRequest {
    /// When it matched.
    pub time: MicroTime,
    /// The user's name.
    pub user: String,
    /// The verb, as in a rule.
    pub verb: String,
    /// The path and the query, cut at 256 bytes.
    pub uri: String,
    /// Whether it was affected.
    pub fired: bool,
}

/// How a watch ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub enum WatchEnd {
    /// The response ends as it does at a timeout.
    Close,
    /// An ERROR event with code 410, then the end.
    Expired,
    /// The stream is reset.
    Reset,
    /// Nothing is delivered while the Fault exists.
    Stall,
}

impl Watch {
    pub(crate) fn end(&self) -> WatchEnd {
        WatchEnd::deserialize(serde_json::Value::from(&*self.end)).unwrap_or(WatchEnd::Close)
    }
}
