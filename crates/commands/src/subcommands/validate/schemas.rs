//! The resources that objects are validated by: built-in ones, and those of CRDs in the input.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::quote::go_quote;
use kinds::definition::{self, TakenNames};
use registry::resources::custom::Compiled;
use registry::resources::{Resource, Resources};
use serde_json::Value;
use system::manifests::objects::Object;

use super::releases::EVERY_VERSION;

/// Why an object has no resource.
pub(super) enum NoSchema {
    /// It may be a custom resource whose CRD was not given.
    Missing(String),
    /// The cause is not a missing CRD, so `--ignore-missing-schemas` does not skip the object.
    Wrong(String),
}

/// The resources of one release.
pub(super) struct Schemas {
    pub(super) built_in: Resources,
    /// The served versions by group and kind; `None` if the CRD is invalid.
    custom: BTreeMap<(String, String), Option<Vec<Arc<Resource>>>>,
}

pub(super) const CRD_KIND: &str = "CustomResourceDefinition";

pub(super) fn is_crd(object: &Object) -> bool {
    (object.group(), object.kind()) == ("apiextensions.k8s.io", CRD_KIND)
}

/// The group and the kind that a CRD defines.
pub(super) fn defined_kind(crd: &Object) -> Option<(String, String)> {
    let spec = crd.tree.member("spec")?;
    let kind = spec.member("names")?.text_member("kind")?;
    Some((spec.text_member("group")?.to_owned(), kind.to_owned()))
}

impl Schemas {
    pub(super) fn new(built_in: Resources) -> Self {
        Self { built_in, custom: BTreeMap::new() }
    }

    /// Adds a CRD as it would be stored, or `None` for an invalid one. It replaces an earlier one.
    pub(super) fn define(&mut self, group_kind: (String, String), stored: Option<&Value>) {
        let named = stored.and_then(|crd| definition::with_names(crd, &TakenNames::default(), ""));
        let release = self.built_in.features().release();
        let compiled = named.as_ref().or(stored).and_then(|crd| Compiled::new(crd, release).ok());
        self.custom.insert(group_kind, compiled.map(|crd| crd.serve(false).served));
    }

    pub(super) fn find(&self, object: &Object) -> Result<&Resource, NoSchema> {
        let api_version = object.api_version();
        let group = object.group();
        let kind = object.kind();
        if let Some(resource) = self.built_in.of_kind(api_version, kind)
            && !registry::resources::is_disabled(&self.built_in, group, &resource.described.plural)
        {
            return Ok(resource);
        }

        let no_match =
            format!("no matches for kind {} in version {}", go_quote(kind), go_quote(api_version));
        match self.custom.get(&(group.to_owned(), kind.to_owned())) {
            Some(Some(served)) => {
                let found = served.iter().find(|resource| resource.api_version() == api_version);
                let unserved = || format!("{no_match}: its CRD does not serve that version");
                found.map(AsRef::as_ref).ok_or_else(|| NoSchema::Wrong(unserved()))
            }
            Some(None) => Err(NoSchema::Wrong(format!("{no_match}: its CRD is invalid"))),
            // A CRD's group must contain a dot, so `extensions/v1beta1` cannot be a missing CRD.
            None if self.built_in.has_group(group) || !group.contains('.') => {
                Err(NoSchema::Wrong(match super::releases::convert_hint(object, &self.built_in) {
                    Some(hint) => format!("{no_match}: {hint}"),
                    None => no_match,
                }))
            }
            None => Err(match intended_group(group, kind) {
                Some(real) => {
                    NoSchema::Wrong(format!("{no_match}: its group is {}", go_quote(real)))
                }
                None => NoSchema::Missing(no_match),
            }),
        }
    }
}

/// The group of a built-in kind, if `group` is its first label plus `.k8s.io`, as `rbac.k8s.io` is.
/// Any other group may belong to a CRD whose kind has the same name.
fn intended_group(group: &str, kind: &str) -> Option<&'static str> {
    let label = group.strip_suffix(".k8s.io")?;
    let namesakes = EVERY_VERSION.iter().filter(|resource| resource.kind.kind == kind);
    let mut groups = namesakes.map(|resource| &*resource.kind.group);
    groups.find(|real| *real != group && real.split('.').next() == Some(label))
}
