//! The input of an authorizer.

use crate::request_info::RequestInfo;
use crate::user::User;

/// The attributes of a request to authorize: user, verb and target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attributes<'a> {
    /// The requesting user.
    pub user: &'a User,
    /// The verb, such as `get` or `list`. For a non-resource path, the HTTP method in lower case.
    pub verb: &'a str,
    /// The resource or path.
    pub target: Target<'a>,
}

/// What a request acts on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target<'a> {
    /// An API resource.
    Resource(ResourceTarget<'a>),
    /// Any other path.
    NonResource {
        /// The path without its query.
        path: &'a str,
    },
}

/// An API resource, or one object of it. Fields that do not apply are empty.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ResourceTarget<'a> {
    /// API group; empty for the core group.
    pub group: &'a str,
    /// Version of the group.
    pub version: &'a str,
    /// Resource, in plural.
    pub resource: &'a str,
    /// Subresource.
    pub subresource: &'a str,
    /// The namespace; empty for cluster-scoped resources and for requests across all namespaces. A
    /// request for one Namespace has that Namespace's name here.
    pub namespace: &'a str,
    /// The object's name; empty if the request names no object.
    pub name: &'a str,
    /// Field selector as written.
    pub field_selector: &'a str,
    /// Label selector as written.
    pub label_selector: &'a str,
}

impl<'a> Attributes<'a> {
    /// The attributes of a user's request.
    #[must_use]
    pub fn of_request(user: &'a User, info: &'a RequestInfo) -> Self {
        let target = if info.is_resource_request {
            Target::Resource(ResourceTarget {
                group: &info.api_group,
                version: &info.api_version,
                resource: &info.resource,
                subresource: &info.subresource,
                namespace: &info.namespace,
                name: &info.name,
                field_selector: &info.field_selector,
                label_selector: &info.label_selector,
            })
        } else {
            Target::NonResource { path: &info.path }
        };
        Self { user, verb: &info.verb, target }
    }
}
