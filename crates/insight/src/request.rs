//! Parses a request that the user describes, as the server would parse it.

use std::time::Duration;

use apf::digest::RequestDigest;
use auth::User;
use auth::authorize::{AlwaysAllow, Attributes};
use auth::impersonate::{ConstrainedImpersonation, impersonate};
use auth::request_info::{RequestInfo, RequestInfoError};

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// A request and its user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    pub(crate) user: User,
    pub(crate) info: RequestInfo,
    pub(crate) query: String,
}

/// Why a described request is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The method is not `GET`, `HEAD`, `POST`, `PUT`, `PATCH`, `DELETE` or `OPTIONS`.
    #[error("unknown method {0:?}: use one of {list}; a list is a GET", list = METHODS.join(", "))]
    Method(String),
    /// The path has no leading slash.
    #[error("{0:?} is no path such as /api/v1/pods")]
    Path(String),
    /// Something follows the path, such as `HTTP/1.1` or a flag of kubectl.
    #[error("{0:?} contains a space: give only a method and a path, as in GET /api/v1/pods")]
    Space(String),
    /// The user has no name.
    #[error("the user's name is empty")]
    NoUser,
    /// The server would reject the request before it reaches flow control.
    #[error(transparent)]
    Unresolvable(#[from] RequestInfoError),
}

impl Request {
    /// Builds a request. The user gets the same groups as with impersonation (`kubectl --as`).
    /// `uri` may be a full URL, such as `kubectl -v=6` prints.
    ///
    /// # Errors
    ///
    /// [`RequestError`]
    pub fn new(
        user: &str,
        groups: &[String],
        method: &str,
        uri: &str,
    ) -> Result<Self, RequestError> {
        if user.is_empty() {
            return Err(RequestError::NoUser);
        }
        let known = METHODS.iter().find(|known| known.eq_ignore_ascii_case(method));
        let method = known.ok_or_else(|| RequestError::Method(method.to_owned()))?;
        // A label selector such as `a in (b)` has spaces, and does not affect flow control.
        let mut parts = uri.split(['?', '&']).filter(|part| !part.starts_with("labelSelector="));
        if parts.any(|part| part.contains(char::is_whitespace)) {
            return Err(RequestError::Space(uri.to_owned()));
        }

        let url = uri.strip_prefix("https://").or_else(|| uri.strip_prefix("http://"));
        let uri = url.map_or(uri, |url| url.find('/').map_or("/", |start| &url[start..]));
        if !uri.starts_with('/') {
            return Err(RequestError::Path(uri.to_owned()));
        }
        let (info, query) = parse_request(method, uri)?;
        Ok(Self { user: impersonated_user(user, groups), info, query: query.to_owned() })
    }

    pub(crate) fn digest(&self) -> RequestDigest<'_> {
        digest(&self.user, &self.info)
    }
}

pub(crate) fn digest<'a>(user: &'a User, info: &'a RequestInfo) -> RequestDigest<'a> {
    RequestDigest {
        user_name: &user.name,
        groups: &user.groups,
        target: info.flow_control_target(),
    }
}

/// Parses a method and a URI into the request's attributes and its query string.
pub(crate) fn parse_request<'u>(
    method: &str,
    uri: &'u str,
) -> Result<(RequestInfo, &'u str), RequestInfoError> {
    let (path, query) =
        uri.split_once('?').map_or((uri, None), |(path, query)| (path, Some(query)));
    Ok((RequestInfo::resolve(method, path, query)?, query.unwrap_or_default()))
}

/// Maps a Kubernetes verb to its HTTP method.
pub(crate) fn http_method_for_verb(verb: &str) -> &str {
    match verb {
        "get" | "list" | "watch" => "GET",
        "create" | "post" => "POST",
        "update" | "put" => "PUT",
        "patch" => "PATCH",
        "delete" | "deletecollection" => "DELETE",
        other => other,
    }
}

/// Parses the `timeout` query parameter. Returns `None` for long-running requests such as watches,
/// which have no deadline.
pub(crate) fn timeout_parameter(info: &RequestInfo, query: &str) -> Option<Duration> {
    let text = api::query::first(query, "timeout").filter(|_| !info.is_long_running())?;
    let nanos = u64::try_from(api::time::parse_go_duration(&text).ok()?).ok()?;
    (nanos > 0).then(|| Duration::from_nanos(nanos))
}

fn impersonated_user(name: &str, groups: &[String]) -> User {
    let wanted = User::new(name).with_groups(groups);
    let anybody = User::default();
    let anything = RequestInfo::default();
    let attributes = Attributes::of_request(&anybody, &anything);
    impersonate(&AlwaysAllow, ConstrainedImpersonation::Disabled, &attributes, &wanted)
        .map_or(wanted, |impersonated| impersonated.user)
}

/// Builds a user with `groups`, plus the groups that the name implies, such as `system:nodes` for a
/// node.
pub(crate) fn user_with_implied_groups(name: &str, groups: &[String]) -> User {
    let mut user = impersonated_user(name, &[]);
    if auth::user::node_name(name).is_some() {
        user.ensure_group(auth::user::NODES_GROUP);
    }
    groups.iter().for_each(|group| user.ensure_group(group));
    user
}

/// Describes a request for the user, as in `list pods, all namespaces`.
pub(crate) fn describe(info: &RequestInfo) -> String {
    let RequestInfo { verb, api_group, resource, subresource, namespace, name, .. } = info;
    if !info.is_resource_request {
        return format!("{verb} {}", info.path);
    }
    let after = |mark: &str, part: &str| {
        if part.is_empty() { String::new() } else { [mark, part].concat() }
    };
    let scope = match (namespace.as_str(), verb.as_str()) {
        ("", "list" | "watch") => "all namespaces".to_owned(),
        ("", _) => "cluster scope".to_owned(),
        _ => format!("namespace {namespace}"),
    };
    let group = after(".", api_group);
    let subresource = after("/", subresource);
    format!("{verb} {resource}{group}{subresource}{}, {scope}", after(" ", name))
}
