//! The discovery and OpenAPI documents of the served resources, each built on first request.

mod groups;
pub mod kept;
mod open_api;
mod releases;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use auth::authenticate::service_account::{JsonWebKeySet, OpenIdConfiguration, PublicKey};
use bytes::Bytes;
use codec::json;
use openapi::digest::sha512_hex;
use openapi::discovery;
use openapi::resource::GroupVersion;
use serde_json::Value;

use self::groups::DiscoveryGroups;
pub use self::open_api::{Encoding, OpenApi, Rendered, V3_TEXTS_DIGEST, V3Document};
use crate::resources::Resources;

/// The issuer of service account tokens, as OIDC discovery publishes it.
pub trait PublishedIssuer {
    /// The `iss` claim of its tokens.
    fn issuer(&self) -> &str;
    /// The public keys that verify the issuer's tokens.
    fn public_keys(&self) -> &[PublicKey];
}

/// The documents that do not depend on which resources are served.
#[derive(Debug, Default)]
pub struct AboutServer {
    server_address: String,
    keys: Value,
    openid: Value,
}

impl AboutServer {
    /// Builds the documents of a server at this URL and address, which signs tokens with these
    /// keys.
    #[must_use]
    pub fn new(keys: &dyn PublishedIssuer, url: &str, address: SocketAddr) -> Self {
        let keys_url = format!("{url}/openid/v1/jwks");
        Self {
            server_address: address.to_string(),
            keys: to_json_value(&JsonWebKeySet::new(keys.public_keys())),
            openid: to_json_value(&OpenIdConfiguration::new(
                keys.issuer(),
                &keys_url,
                keys.public_keys(),
            )),
        }
    }

    /// Publishes `url`, if given, as the URL of the key set instead of the server's own.
    #[must_use]
    pub fn with_keys_at(mut self, url: Option<&str>) -> Self {
        if let Some(url) = url {
            self.openid["jwks_uri"] = url.into();
        }
        self
    }
}

/// An aggregated discovery document.
#[derive(Debug)]
pub struct Aggregated {
    /// Its JSON.
    pub text: Bytes,
    /// Its ETag, which is the same in every media type.
    pub etag: String,
}

impl Aggregated {
    /// Serializes a document to JSON and computes its ETag.
    pub fn new(document: &impl serde::Serialize) -> Self {
        let text = json::to_vec(document);
        let etag = format!("\"{}\"", sha512_hex(&text));
        Self { text: text.into(), etag }
    }
}

/// The discovery and OpenAPI documents of one snapshot of the catalog.
#[derive(Debug)]
pub struct Documents {
    /// OpenAPI v2 and v3.
    pub openapi: OpenApi,
    groups: Arc<DiscoveryGroups>,
    about: Arc<AboutServer>,
    aggregated_core: OnceLock<Aggregated>,
    aggregated: OnceLock<Aggregated>,
    v3_index: OnceLock<Bytes>,
    bodies: kept::CachedBodies,
}

impl Documents {
    /// Sets up the lazily built documents for `resources`. Unchanged OpenAPI v3 documents are
    /// reused from `before`, the documents of the previous snapshot.
    #[must_use]
    pub fn new(resources: &Resources, about: &Arc<AboutServer>, before: Option<&Self>) -> Self {
        let groups = Arc::new(DiscoveryGroups::new(resources));
        Self {
            aggregated_core: OnceLock::new(),
            aggregated: OnceLock::new(),
            v3_index: OnceLock::new(),
            bodies: kept::CachedBodies::default(),
            openapi: OpenApi::new(&groups, before.map(|before| &before.openapi)),
            about: Arc::clone(about),
            groups,
        }
    }

    /// The paths of all group versions, and of all groups except the core group.
    pub fn paths(&self) -> impl Iterator<Item = String> {
        self.groups.get().iter().flat_map(|group| {
            let own = (!group.name.is_empty()).then(|| format!("/apis/{}", group.name));
            own.into_iter().chain(group.group_versions().map(|(key, _)| format!("/{}", key.root())))
        })
    }

    /// The discovery document at `/api`, which lists the core group's versions.
    pub fn core_versions(&self) -> Value {
        to_json_value(&discovery::core_versions(self.groups.get(), &self.about.server_address))
    }

    /// The discovery document at `/apis`, which lists the API groups.
    pub fn groups(&self) -> Value {
        to_json_value(&discovery::group_list(self.groups.get()))
    }

    /// The aggregated discovery document at `/api`.
    pub fn core_groups(&self) -> &Aggregated {
        self.aggregated_core
            .get_or_init(|| Aggregated::new(&discovery::aggregated_core(self.groups.get())))
    }

    /// The aggregated discovery document at `/apis`.
    pub fn all_groups(&self) -> &Aggregated {
        self.aggregated
            .get_or_init(|| Aggregated::new(&discovery::aggregated_groups(self.groups.get())))
    }

    /// The discovery document at `/apis/GROUP`; `None` if the group is not served.
    pub fn group(&self, name: &str) -> Option<Value> {
        discovery::group(self.groups.get(), name).map(|group| to_json_value(&group))
    }

    /// The resource list at `/apis/GROUP/VERSION`; `None` if the version is not served.
    pub fn group_version(&self, group: &str, version: &str) -> Option<Value> {
        let key = GroupVersion::new(group, version);
        discovery::resource_list(self.groups.get(), &key).map(|list| to_json_value(&list))
    }

    /// The key set at `/openid/v1/jwks`, which verifies service account tokens.
    pub fn json_web_keys(&self) -> &Value {
        &self.about.keys
    }

    /// The OIDC discovery document at `/.well-known/openid-configuration`.
    pub fn openid_configuration(&self) -> &Value {
        &self.about.openid
    }
}

fn to_json_value(document: &impl serde::Serialize) -> Value {
    serde_json::to_value(document).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RuntimeConfig;
    use crate::catalog::CustomResource;
    use crate::resources::custom::Compiled;
    use crate::resources::custom::testing::definition;

    const WIDGETS: &str = "apis/example.com/v1";

    fn documents(custom: &CustomResource, before: Option<&Documents>) -> Documents {
        let resources =
            Resources::built_in(features::Features::default(), &RuntimeConfig::default())
                .with(custom.served.iter());
        Documents::new(&resources, &Arc::default(), before)
    }

    #[test]
    fn a_catalog_change_builds_documents_lazily_and_reuses_unchanged_ones() {
        let compile =
            |crd: &Value| Compiled::new(crd, features::Release::default()).unwrap().serve(false);
        let mut crd = definition();
        let widgets = compile(&crd);
        let first = documents(&widgets, None);
        let same = |later: &Documents, key| {
            std::ptr::eq(first.openapi.find_v3(key).unwrap(), later.openapi.find_v3(key).unwrap())
        };
        assert!(first.openapi.find_v3(WIDGETS).is_some());
        let unread = documents(&widgets, Some(&first));
        let third = documents(&widgets, Some(&unread));
        assert!(same(&third, WIDGETS));
        assert!(!unread.groups.is_built());
        crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["description"] = "New.".into();
        let recompiled = documents(&compile(&crd), Some(&third));
        assert!(same(&recompiled, "apis/apps/v1") && !same(&recompiled, WIDGETS));
    }
}
