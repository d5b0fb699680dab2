//! Hashes a document's inputs, so that the index can be served without rendering any document.
//!
//! kubectl caches a document by its hash, so whatever can change the text must be an input here.

use features::Release;
use serde::Serialize;

use super::Key;
use crate::digest::sha512_hex;
use crate::resource::{Group, GroupVersion, Resource, Serves, Subresource, Verb};

/// Computes the hashes of the documents for one set of served groups.
#[derive(Debug)]
pub struct DocumentHasher {
    /// A digest of the inputs that all documents have in common.
    common: String,
}

impl DocumentHasher {
    /// `renderer` must change whenever the same inputs give another text, as after an edit to a
    /// built-in type. Only the names of such types are hashed.
    #[must_use]
    pub fn new(groups: &[Group], release: Release, renderer: &str) -> Self {
        // Any document can depend on any built-in resource, because a type lists the kinds that it
        // is served as, also where it is only nested in another type.
        let mut built_in = Vec::new();
        for group in groups {
            for version in &group.versions {
                let resources = version.resources.iter().filter(|each| each.published.is_none());
                built_in.extend(resources.map(|each| (&group.name, &version.name, inputs(each))));
            }
        }
        Self { common: digest(&(renderer, release.to_string(), built_in)) }
    }

    /// The hash of a document. `resources` are those of its group version, if it describes one.
    #[must_use]
    pub fn hash(&self, key: &Key, resources: &[Resource]) -> String {
        let custom = resources.iter().filter_map(|resource| {
            Some((inputs(resource), resource.published.as_ref()?.fingerprint()))
        });
        digest(&(&self.common, key.to_string(), Vec::from_iter(custom)))
    }
}

fn digest(inputs: &impl Serialize) -> String {
    sha512_hex(&serde_json::to_vec(inputs).unwrap_or_default())
}

/// The pattern names every field, so that a new one cannot be forgotten.
fn inputs(resource: &Resource) -> impl Serialize {
    let Resource {
        plural,
        kind,
        list_kind,
        namespaced,
        type_def,
        returns_deleted_object,
        subresources,
        verbs: _,
        published: _,
        // Only discovery shows these.
        singular: _,
        short_names: _,
        categories: _,
        storage: _,
    } = resource;
    let names = [plural, kind, list_kind, &type_def.name, &type_def.openapi_name];
    let routes = Verb::ALL.map(|verb| resource.offers(verb));
    let subresources = Vec::from_iter(subresources.iter().map(subresource_inputs));
    (names, namespaced, returns_deleted_object, routes, subresources)
}

fn subresource_inputs(subresource: &Subresource) -> impl Serialize {
    let Subresource { name, kind, foreign, verbs, serves } = subresource;
    let content = match serves {
        Serves::Object(type_def) => type_def.openapi_name.clone(),
        Serves::Text(_) | Serves::Connection { .. } => format!("{serves:?}"),
    };
    let foreign = foreign.as_ref().map(GroupVersion::to_string);
    (name, kind, foreign, Vec::from_iter(verbs.iter().map(|verb| verb.as_str())), content)
}
