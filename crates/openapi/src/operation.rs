//! A model of paths and operations from which both OpenAPI v2 and v3 are rendered.

use std::sync::Arc;

use api::schema::TypeDef;
use serde_json::{Value, json};

use crate::definitions::group_version_kind;
use crate::parameter::Parameter;
use crate::resource::GroupVersion;

/// The HTTP method of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Method {
    Delete,
    Get,
    Head,
    Options,
    Patch,
    Post,
    Put,
}

impl Method {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Delete => "delete",
            Self::Get => "get",
            Self::Head => "head",
            Self::Options => "options",
            Self::Patch => "patch",
            Self::Post => "post",
            Self::Put => "put",
        }
    }
}

/// The content of a request or response body.
#[derive(Debug, Clone)]
pub(crate) enum Content {
    /// An object of this type.
    Object(Arc<TypeDef>),
    /// A patch in any of the supported formats.
    Patch,
    /// A plain string.
    Text,
}

/// A body with its media types.
#[derive(Debug, Clone)]
pub(crate) struct Body {
    pub(crate) media_types: &'static [&'static str],
    pub(crate) content: Content,
}

/// An operation's `x-kubernetes-action` and `x-kubernetes-group-version-kind`.
#[derive(Debug, Clone)]
pub(crate) struct OperationSubject {
    pub(crate) action: &'static str,
    pub(crate) group_version: GroupVersion,
    pub(crate) kind: String,
}

/// The success status codes of an operation. All of them have the same response body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SuccessCodes {
    Ok,
    OkOrCreated,
    OkOrAccepted,
    OkCreatedOrAccepted,
}

impl SuccessCodes {
    /// The status codes, each with its reason phrase.
    pub(crate) fn codes(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Ok => &[("200", "OK")],
            Self::OkOrCreated => &[("200", "OK"), ("201", "Created")],
            Self::OkOrAccepted => &[("200", "OK"), ("202", "Accepted")],
            Self::OkCreatedOrAccepted => &[("200", "OK"), ("201", "Created"), ("202", "Accepted")],
        }
    }
}

/// An OpenAPI operation: one HTTP method on one path.
#[derive(Debug, Clone)]
pub(crate) struct Operation {
    pub(crate) method: Method,
    pub(crate) id: String,
    pub(crate) tag: String,
    pub(crate) description: String,
    pub(crate) subject: Option<OperationSubject>,
    pub(crate) parameters: Vec<Parameter>,
    pub(crate) request: Option<Body>,
    pub(crate) request_optional: bool,
    pub(crate) success: SuccessCodes,
    pub(crate) response: Body,
}

impl Operation {
    /// The media types that v2 lists under `consumes`, even for an operation without a body.
    pub(crate) fn consumes(&self) -> Option<&'static [&'static str]> {
        let produces = self.response.media_types;
        match (&self.request, &self.subject, &self.response.content) {
            (Some(body), ..) => Some(body.media_types),
            (None, Some(_), _) if produces != media::CUSTOM => Some(media::ANY),
            // The OpenID Connect discovery paths have no `consumes`.
            (None, None, Content::Text) => None,
            _ => Some(produces),
        }
    }

    /// The operation's `x-kubernetes-*` extensions, which are the same in v2 and v3.
    pub(crate) fn extensions(&self) -> impl Iterator<Item = (String, Value)> {
        let subject = self.subject.iter();
        subject.flat_map(|OperationSubject { action, group_version, kind }| {
            [
                ("x-kubernetes-action".to_owned(), json!(action)),
                (
                    "x-kubernetes-group-version-kind".to_owned(),
                    group_version_kind(group_version, kind),
                ),
            ]
        })
    }
}

/// A path with its operations. `parameters` holds the parameters that all its operations share.
#[derive(Debug, Clone)]
pub(crate) struct PathItem {
    pub(crate) path: String,
    pub(crate) parameters: Vec<Parameter>,
    pub(crate) operations: Vec<Operation>,
}

impl PathItem {
    /// Builds a path item, and moves the parameters that all operations share from the operations
    /// to the item. Returns `None` if there are no operations.
    pub(crate) fn new(path: String, mut operations: Vec<Operation>) -> Option<Self> {
        let first = operations.first()?;
        let mut common = first.parameters.clone();
        common.retain(|parameter| {
            operations.iter().all(|operation| operation.parameters.contains(parameter))
        });
        for operation in &mut operations {
            operation.parameters.retain(|parameter| !common.contains(parameter));
            operation.parameters.sort();
        }
        common.sort();
        Some(Self { path, parameters: common, operations })
    }
}

/// Media types of request and response bodies.
pub(crate) mod media {
    pub(crate) const ANY: &[&str] = &["*/*"];
    pub(crate) const JSON: &[&str] = &["application/json"];
    pub(crate) const KEY_SET: &[&str] = &["application/jwk-set+json"];
    pub(crate) const OBJECT: &[&str] =
        &["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"];
    pub(crate) const LIST: &[&str] = &[
        "application/json",
        "application/yaml",
        "application/vnd.kubernetes.protobuf",
        "application/json;stream=watch",
        "application/vnd.kubernetes.protobuf;stream=watch",
    ];
    pub(crate) const LOG: &[&str] = &[
        "text/plain",
        "application/json",
        "application/yaml",
        "application/vnd.kubernetes.protobuf",
    ];
    /// Custom resources support neither protobuf nor strategic merge patch.
    pub(crate) const CUSTOM: &[&str] = &["application/json", "application/yaml"];
    pub(crate) const CUSTOM_PATCH: &[&str] = &[
        "application/json-patch+json",
        "application/merge-patch+json",
        "application/apply-patch+yaml",
    ];
    pub(crate) const PATCH: &[&str] = &[
        "application/json-patch+json",
        "application/merge-patch+json",
        "application/strategic-merge-patch+json",
        "application/apply-patch+yaml",
    ];
}
