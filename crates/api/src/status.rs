//! The Status object, which is the response to a request that returns no other object.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::loggable::{invalid_fields, may_hold_password};
use crate::quote::go_quote;

/// Why a request failed, as `status.reason`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names are the reasons that kube-apiserver writes")]
pub enum Reason {
    Unauthorized,
    Forbidden,
    NotFound,
    AlreadyExists,
    Conflict,
    Gone,
    Invalid,
    ServerTimeout,
    Timeout,
    TooManyRequests,
    BadRequest,
    MethodNotAllowed,
    NotAcceptable,
    RequestEntityTooLarge,
    UnsupportedMediaType,
    InternalError,
    Expired,
    ServiceUnavailable,
}

/// A Kubernetes `Status`. Handlers report most errors as one, which becomes the response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    kind: &'static str,
    api_version: &'static str,
    /// Holds a continue token if a list can be continued.
    pub metadata: ListMeta,
    status: Outcome,
    /// The human-readable message.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// The machine-readable reason; absent where kube-apiserver gives none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// A reason that `Reason` has no variant for, serialized in place of `reason`.
    #[serde(rename = "reason", skip_serializing_if = "Option::is_none")]
    other_reason: Option<Box<OtherReason>>,
    /// The object and causes. Empty details are serialized as `{}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<Box<Details>>,
    /// The HTTP status code; 0 is not written.
    #[serde(skip_serializing_if = "is_zero")]
    pub code: u16,
    /// What a log may say about the failure. Clients do not get it.
    #[serde(skip)]
    loggable_cause: Option<Box<LoggableCause>>,
    /// Whether the message may quote so much of an object that a command must not print it.
    #[serde(skip)]
    is_private: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
enum Outcome {
    Success,
    Failure,
}

/// Text that the server has built from names. It is boxed like [`OtherReason`].
#[derive(Debug, Clone, PartialEq, Eq)]
struct LoggableCause(String);

/// A non-standard reason, such as one from a webhook. `Status` boxes it, to keep every
/// `Result<_, Status>` small.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct OtherReason(String);

/// The metadata of a Status.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct ListMeta {
    /// A continue token with which the client can resume an expired list, giving up consistency.
    #[serde(rename = "continue", skip_serializing_if = "String::is_empty")]
    pub continue_token: String,
}

/// The object that a Status refers to, and the causes of the failure.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Details {
    /// The object's name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The API group.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// The plural resource for most errors, the kind for some.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// The object's uid.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// The individual causes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<Cause>,
    /// The seconds that the client should wait before it retries. 0 is not serialized.
    #[serde(skip_serializing_if = "is_zero_seconds")]
    pub retry_after_seconds: u32,
}

/// One cause of a failure.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Cause {
    /// The kind of cause, such as `FieldValueInvalid`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The human-readable message.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// The path of the field.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub field: String,
    /// The broken rule in words that quote no value, for the log. Empty if there are none.
    #[serde(skip)]
    pub rule: Cow<'static, str>,
    /// Whether the message may quote so much of an object that a command must not print it.
    #[serde(skip)]
    pub is_private: bool,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
fn is_zero(code: &u16) -> bool {
    *code == 0
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
fn is_zero_seconds(seconds: &u32) -> bool {
    *seconds == 0
}

/// An API group and a plural resource name, displayed as in errors:
/// `flowschemas.flowcontrol.apiserver.k8s.io`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupResource<'a> {
    /// The API group; empty for the core group.
    pub group: &'a str,
    /// The resource in plural (some errors have the kind here).
    pub resource: &'a str,
}

impl std::fmt::Display for GroupResource<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.resource)?;
        if !self.group.is_empty() && !self.resource.is_empty() {
            f.write_str(".")?;
        } else if !self.group.is_empty() {
            return write!(f, ".{}", self.group);
        }
        f.write_str(self.group)
    }
}

impl GroupResource<'_> {
    /// Details that name an object of this resource.
    #[must_use]
    pub fn details(&self, name: &str) -> Details {
        Details {
            name: name.to_owned(),
            group: self.group.to_owned(),
            kind: self.resource.to_owned(),
            ..Details::default()
        }
    }
}

/// One constructor for each form of failure.
impl Status {
    /// A failure with the given code, reason and message, and no details.
    #[must_use]
    pub fn failure(code: u16, reason: Option<Reason>, message: impl Into<String>) -> Self {
        Self {
            kind: "Status",
            api_version: "v1",
            metadata: ListMeta::default(),
            status: Outcome::Failure,
            message: message.into(),
            reason,
            other_reason: None,
            details: None,
            code,
            loggable_cause: None,
            is_private: false,
        }
    }

    /// A failure from another server, such as a webhook. `reason` may be empty or non-standard.
    #[must_use]
    pub fn relayed(code: u16, reason: &str, message: impl Into<String>) -> Self {
        let known = Reason::deserialize(Value::from(reason)).ok();
        let is_other = known.is_none() && !reason.is_empty();
        let other_reason = is_other.then(|| Box::new(OtherReason(reason.to_owned())));
        Self { other_reason, ..Self::failure(code, known, message) }
    }

    /// A `Success` Status for an operation on an object. It has no `code`.
    #[must_use]
    pub fn success(details: Details) -> Self {
        Self {
            status: Outcome::Success,
            details: Some(Box::new(details)),
            ..Self::failure(0, None, String::new())
        }
    }

    /// Sets the details.
    #[must_use]
    pub fn with_details(mut self, details: Details) -> Self {
        self.details = Some(Box::new(details));
        self
    }

    /// Sets what a log may say about the failure. `cause` must consist of the server's own words and
    /// of names. It should leave out the name of the request's object, so that repetitions are equal.
    #[must_use]
    pub fn with_loggable_cause(mut self, cause: impl Into<String>) -> Self {
        self.loggable_cause = Some(Box::new(LoggableCause(cause.into())));
        self
    }

    /// Declares that the message itself consists of the server's own words and of names.
    #[must_use]
    pub fn with_loggable_message(self) -> Self {
        let message = self.message.clone();
        self.with_loggable_cause(message)
    }

    /// Declares that the message may quote any part of an object.
    #[must_use]
    pub fn with_private_message(self) -> Self {
        Self { is_private: true, ..self }
    }

    /// What a command may print: the message, or the loggable summary if that may quote too much.
    #[must_use]
    pub fn printable(&self) -> String {
        let mut causes = self.details.iter().flat_map(|details| &details.causes);
        if self.is_private || causes.any(|it| it.is_private) || may_hold_password(&self.message) {
            return self.loggable_summary();
        }
        self.message.clone()
    }

    /// Judges the keys in the loggable cause of [`Self::invalid`] by the invalid object. Only the
    /// object tells where a key with dots ends, as in the paths of a custom resource.
    #[must_use]
    pub fn with_keys_judged_in(self, object: &Value) -> Self {
        let Some(details) = &self.details else { return self };
        let kind = GroupResource { group: &details.group, resource: &details.kind };
        let cause = invalid_fields(kind, &details.causes, object);
        self.with_loggable_cause(cause)
    }

    /// What a log may say about the failure, if its origin has declared that. The message and the
    /// details can quote anything, such as a whole Secret.
    #[must_use]
    pub fn loggable_cause(&self) -> Option<&str> {
        self.loggable_cause.as_ref().map(|cause| cause.0.as_str())
    }

    /// The loggable cause, or else the code and the reason.
    #[must_use]
    pub fn loggable_summary(&self) -> String {
        match (self.loggable_cause(), self.reason) {
            (Some(cause), _) => cause.to_owned(),
            (None, Some(reason)) => format!("{} {reason:?}", self.code),
            (None, None) => self.code.to_string(),
        }
    }

    /// 400 with reason `BadRequest`.
    #[must_use]
    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::failure(400, Some(Reason::BadRequest), message)
    }

    /// 401 with reason `Unauthorized`.
    #[must_use]
    pub fn unauthorized() -> Self {
        Self::failure(401, Some(Reason::Unauthorized), "Unauthorized")
    }

    /// 403; `why` is appended to the message.
    #[must_use]
    pub fn forbidden(resource: GroupResource<'_>, name: &str, why: &str) -> Self {
        let is_nothing = resource.resource.is_empty() && resource.group.is_empty();
        let message = match (is_nothing, name.is_empty()) {
            (true, _) => format!("forbidden: {why}"),
            (false, true) => format!("{resource} is forbidden: {why}"),
            (false, false) => format!("{resource} {} is forbidden: {why}", go_quote(name)),
        };
        Self::failure(403, Some(Reason::Forbidden), message).with_details(resource.details(name))
    }

    /// Like [`Self::forbidden`], for the denial of an authorizer or a built-in check. Its `why` is
    /// built from names, and may be logged.
    #[must_use]
    pub fn denied_by_server(resource: GroupResource<'_>, name: &str, why: &str) -> Self {
        let nameless = Self::forbidden(resource, "", why).message;
        Self::forbidden(resource, name, why).with_loggable_cause(nameless)
    }

    /// 404 for an object that does not exist.
    #[must_use]
    pub fn not_found(resource: GroupResource<'_>, name: &str) -> Self {
        let message = format!("{resource} {} not found", go_quote(name));
        Self::failure(404, Some(Reason::NotFound), message)
            .with_details(resource.details(name))
            .with_loggable_message()
    }

    /// 404 for a path that the server does not serve.
    #[must_use]
    pub fn unknown_resource() -> Self {
        Self::failure(
            404,
            Some(Reason::NotFound),
            "the server could not find the requested resource",
        )
        .with_details(Details::default())
    }

    /// 405 for an HTTP method that the resource does not allow.
    #[must_use]
    pub fn method_not_allowed() -> Self {
        Self::failure(
            405,
            Some(Reason::MethodNotAllowed),
            "the server does not allow this method on the requested resource",
        )
        .with_details(Details::default())
    }

    /// 405 for a verb that a resource does not support.
    #[must_use]
    pub fn not_supported(resource: GroupResource<'_>, verb: &str) -> Self {
        let message = format!("{verb} is not supported on resources of kind \"{resource}\"");
        Self::failure(405, Some(Reason::MethodNotAllowed), message)
            .with_details(resource.details(""))
    }

    /// 409 for a name that is taken.
    #[must_use]
    pub fn already_exists(resource: GroupResource<'_>, name: &str) -> Self {
        let message = format!("{resource} {} already exists", go_quote(name));
        Self::failure(409, Some(Reason::AlreadyExists), message)
            .with_details(resource.details(name))
    }

    /// 409 for a `generateName` whose generated names were all taken.
    #[must_use]
    pub fn generate_name_conflict(resource: GroupResource<'_>, name: &str) -> Self {
        let message = format!(
            "{resource} {} already exists, the server was not able to generate a unique name for \
             the object",
            go_quote(name)
        );
        let details = Details { retry_after_seconds: 1, ..resource.details(name) };
        Self::failure(409, Some(Reason::AlreadyExists), message).with_details(details)
    }

    /// 409 for a write whose precondition, such as the resource version, does not hold.
    #[must_use]
    pub fn conflict(resource: GroupResource<'_>, name: &str, why: &str) -> Self {
        Self::failure(
            409,
            Some(Reason::Conflict),
            format!("Operation cannot be fulfilled on {resource} {}: {why}", go_quote(name)),
        )
        .with_details(resource.details(name))
    }

    /// 410 with reason `Expired`, as for a `resourceVersion` that is too old.
    #[must_use]
    pub fn expired(message: impl Into<String>) -> Self {
        Self::failure(410, Some(Reason::Expired), message)
    }

    /// 413 with reason `RequestEntityTooLarge`.
    #[must_use]
    pub fn request_entity_too_large(why: &str) -> Self {
        Self::failure(
            413,
            Some(Reason::RequestEntityTooLarge),
            format!("Request entity too large: {why}"),
        )
    }

    /// 415 for an unsupported `Content-Type`, or 406 for an unsupported `Accept` header.
    #[must_use]
    pub fn media_type(code: u16, reason: Reason, message: impl Into<String>) -> Self {
        Self::failure(code, Some(reason), message)
    }

    /// 422 for validation errors. `kind.resource` is the kind, and `aggregate` the joined errors.
    #[must_use]
    pub fn invalid(
        kind: GroupResource<'_>,
        name: &str,
        aggregate: &str,
        causes: Vec<Cause>,
    ) -> Self {
        Self::failure(
            422,
            Some(Reason::Invalid),
            format!("{kind} {} is invalid: {aggregate}", go_quote(name)),
        )
        .with_loggable_cause(invalid_fields(kind, &causes, &Value::Null))
        .with_details(Details { causes, ..kind.details(name) })
    }

    /// 422 without causes, as for a patch that cannot be applied.
    #[must_use]
    pub fn unprocessable() -> Self {
        Self::failure(
            422,
            Some(Reason::Invalid),
            "the server rejected our request due to an error in our request",
        )
        .with_details(Details::default())
    }

    /// 500 with reason `InternalError`.
    #[must_use]
    pub fn internal_error(why: &str) -> Self {
        let cause = Cause { message: why.to_owned(), ..Cause::default() };
        Self::failure(500, Some(Reason::InternalError), format!("Internal error occurred: {why}"))
            .with_details(Details { causes: vec![cause], ..Details::default() })
    }

    /// 500 without a reason, which kube-apiserver returns for errors that are not a Status.
    #[must_use]
    pub fn other(message: impl Into<String>) -> Self {
        Self::failure(500, None, message)
    }

    /// 503 with reason `ServiceUnavailable`.
    #[must_use]
    pub fn service_unavailable(message: impl Into<String>) -> Self {
        Self::failure(503, Some(Reason::ServiceUnavailable), message)
    }

    /// 504 with reason `Timeout`.
    #[must_use]
    pub fn timeout(why: &str) -> Self {
        Self::failure(504, Some(Reason::Timeout), format!("Timeout: {why}"))
    }

    /// 504 for a resource version that the server has not reached.
    #[must_use]
    pub fn too_large_resource_version(requested: u64, current: u64) -> Self {
        let cause = Cause {
            reason: "ResourceVersionTooLarge".to_owned(),
            message: "Too large resource version".to_owned(),
            ..Cause::default()
        };
        Self::timeout(&format!("Too large resource version: {requested}, current: {current}"))
            .with_details(Details {
                causes: vec![cause],
                retry_after_seconds: 1,
                ..Details::default()
            })
    }

    /// The seconds for the `Retry-After` header, if the client should retry.
    #[must_use]
    pub fn retry_after_seconds(&self) -> Option<u32> {
        self.details.as_ref().map(|details| details.retry_after_seconds).filter(|&s| s > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOW_SCHEMAS: GroupResource<'_> =
        GroupResource { group: "flowcontrol.apiserver.k8s.io", resource: "flowschemas" };

    #[test]
    fn a_missing_object_is_named_with_resource_and_group() {
        assert_eq!(
            serde_json::to_string(&Status::not_found(FLOW_SCHEMAS, "nope")).unwrap(),
            r#"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"flowschemas.flowcontrol.apiserver.k8s.io \"nope\" not found","reason":"NotFound","details":{"name":"nope","group":"flowcontrol.apiserver.k8s.io","kind":"flowschemas"},"code":404}"#
        );
    }

    #[test]
    fn names_are_quoted() {
        let not_found = Status::not_found(FLOW_SCHEMAS, "a\0\"");
        let message = r#"flowschemas.flowcontrol.apiserver.k8s.io "a\x00\"" not found"#;
        assert_eq!(not_found.message, message);
        let invalid = Status::invalid(FLOW_SCHEMAS, "\\", "x", Vec::new());
        let message = r#"flowschemas.flowcontrol.apiserver.k8s.io "\\" is invalid: x"#;
        assert_eq!(invalid.message, message);
    }

    #[test]
    fn an_invalid_object_is_logged_with_its_first_fields() {
        let logged = |fields: &[u8]| {
            let causes = fields.iter().map(|field| Cause {
                reason: "R".to_owned(),
                message: "value".to_owned(),
                field: field.to_string(),
                ..Cause::default()
            });
            let kind = GroupResource { group: "", resource: "Pod" };
            Status::invalid(kind, "a", "value", causes.collect()).loggable_summary()
        };
        assert_eq!(logged(&[1, 1, 2]), "1: R, 2: R");
        assert_eq!(logged(&[1, 2, 3, 4, 5, 6, 7]), "1: R, 2: R, 3: R, 4: R, 5: R, and more");
    }

    #[test]
    fn a_message_or_reason_of_unknown_origin_is_not_loggable() {
        assert_eq!(
            Status::forbidden(FLOW_SCHEMAS, "a", "value").loggable_summary(),
            "403 Forbidden"
        );
        assert_eq!(Status::relayed(400, "value", "value").loggable_summary(), "400");
    }

    #[test]
    fn a_success_has_no_code() {
        let text = serde_json::to_string(&Status::success(Details::default())).unwrap();
        assert_eq!(
            text,
            r#"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Success","details":{}}"#
        );
    }

    #[test]
    fn the_core_group_is_not_written() {
        let pods = GroupResource { group: "", resource: "pods" };
        assert_eq!(pods.to_string(), "pods");
        assert_eq!(GroupResource { group: "g", resource: "" }.to_string(), ".g");
    }

    #[test]
    fn a_forbidden_path_has_empty_details() {
        let status =
            Status::forbidden(GroupResource { group: "", resource: "" }, "", "User \"a\" cannot x");
        assert_eq!(status.message, "forbidden: User \"a\" cannot x");
        assert_eq!(status.details, Some(Box::default()));
    }
}
