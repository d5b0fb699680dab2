//! OpenAPI paths of the non-resource endpoints: discovery, `/version` and OpenID Connect discovery.

use api::meta::discovery::{ApiGroup, ApiGroupList, ApiResourceList, ApiVersions};
use api::meta::version::Info;

use crate::naming;
use crate::operation::{Body, Content, Method, Operation, PathItem, SuccessCodes, media};
use crate::paths::{object_of, of_group_version};
use crate::resource::{Group, GroupVersion};

/// Returns all documented paths: the non-resource paths, then those of each group version.
pub(crate) fn all(groups: &[Group]) -> Vec<PathItem> {
    let fixed = [core_versions(), self::groups(), openid_configuration(), openid_keys(), version()];
    let named = groups.iter().filter(|served| !served.name.is_empty());
    let resources = groups.iter().flat_map(Group::group_versions);
    fixed
        .into_iter()
        .chain(named.map(|served| group(&served.name)))
        .flatten()
        .chain(resources.flat_map(|(key, version)| of_group_version(&key, version)))
        .collect()
}

/// Builds a path with a single GET operation that takes no parameters.
fn get_path(
    path: String,
    id: String,
    tag: String,
    description: &str,
    response: Body,
) -> Option<PathItem> {
    let operation = Operation {
        method: Method::Get,
        id,
        tag,
        description: description.to_owned(),
        subject: None,
        parameters: Vec::new(),
        request: None,
        request_optional: false,
        success: SuccessCodes::Ok,
        response,
    };
    PathItem::new(path, vec![operation])
}

/// The discovery path of a group version: `/api/v1/` or `/apis/<group>/<version>/`.
pub(crate) fn resource_list(group_version: &GroupVersion) -> Option<PathItem> {
    get_path(
        format!("/{}/", group_version.root()),
        format!("get{}APIResources", naming::group_version_pascal(group_version)),
        naming::group_version_tag(group_version),
        "Lists the resources of this group and version.",
        object_of::<ApiResourceList>(media::OBJECT),
    )
}

/// The discovery path of a group: `/apis/<group>/`.
pub(crate) fn group(group: &str) -> Option<PathItem> {
    get_path(
        format!("/apis/{group}/"),
        format!("get{}APIGroup", naming::group_pascal(group)),
        naming::group_camel(group),
        "Lists the versions of this group.",
        object_of::<ApiGroup>(media::OBJECT),
    )
}

pub(crate) fn core_versions() -> Option<PathItem> {
    get_path(
        "/api/".to_owned(),
        "getCoreAPIVersions".to_owned(),
        "core".to_owned(),
        "Lists the versions of the core group.",
        object_of::<ApiVersions>(media::OBJECT),
    )
}

pub(crate) fn groups() -> Option<PathItem> {
    get_path(
        "/apis/".to_owned(),
        "getAPIVersions".to_owned(),
        "apis".to_owned(),
        "Lists the groups.",
        object_of::<ApiGroupList>(media::OBJECT),
    )
}

pub(crate) fn version() -> Option<PathItem> {
    get_path(
        "/version/".to_owned(),
        "getCodeVersion".to_owned(),
        "version".to_owned(),
        "Returns the version of the server.",
        object_of::<Info>(media::JSON),
    )
}

pub(crate) fn openid_configuration() -> Option<PathItem> {
    get_path(
        "/.well-known/openid-configuration/".to_owned(),
        "getServiceAccountIssuerOpenIDConfiguration".to_owned(),
        "WellKnown".to_owned(),
        "Returns the OpenID Connect discovery document for service account tokens.",
        Body { media_types: media::JSON, content: Content::Text },
    )
}

pub(crate) fn openid_keys() -> Option<PathItem> {
    get_path(
        "/openid/v1/jwks/".to_owned(),
        "getServiceAccountIssuerOpenIDKeyset".to_owned(),
        "openid".to_owned(),
        "Lists the keys by which tokens of service accounts are verified.",
        Body { media_types: media::KEY_SET, content: Content::Text },
    )
}
