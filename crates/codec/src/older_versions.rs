//! Derives the types of older API versions from the v1 types.

use std::sync::Arc;

use api::flowcontrol::{GROUP, v1};
use api::schema::{Field, List, Presence, Shape, TypeDef, TypeRef};
use features::{Release, ResourceHistory};
use openapi::recorded;
use openapi::resource::{GroupVersion, Resource, Serves};

/// The prefix of the OpenAPI names of flowcontrol's v1 types.
const PACKAGE: &str = "io.k8s.api.flowcontrol.v1.";
/// The only type whose fields differ between the flowcontrol versions.
const LIMITED: &str = "LimitedPriorityLevelConfiguration";
const NOMINAL: &str = "nominalConcurrencyShares";
const ASSURED: &str = "assuredConcurrencyShares";
/// The versions before v1, newest first, and what each calls the field [`NOMINAL`].
const VERSIONS: [(&str, &str); 3] =
    [("v1beta3", NOMINAL), ("v1beta2", ASSURED), ("v1beta1", ASSURED)];

/// The resources of flowcontrol's beta versions, newest version first.
pub fn flow_control() -> Vec<(GroupVersion, Resource)> {
    let current = recorded::group_versions().iter().find(|recorded| {
        let key = recorded.group_version();
        key.group == GROUP && key.version == v1::VERSION
    });
    let current = current.map(|version| version.resources(Release::default())).unwrap_or_default();

    let all = VERSIONS.into_iter().flat_map(|(version, shares)| {
        let older = BetaVersion { package: format!("io.k8s.api.flowcontrol.{version}."), shares };
        let key = GroupVersion::new(GROUP, version);
        current
            .iter()
            .map(move |resource| (key.clone(), older.resource(resource)))
            .collect::<Vec<_>>()
    });
    all.collect()
}

/// Copies of a `v1` resource for each beta version that has the same fields, in any release.
pub fn aliases<'a>(
    key: &'a GroupVersion,
    current: &'a Resource,
) -> impl Iterator<Item = (GroupVersion, Resource)> + 'a {
    let rows = ResourceHistory::aliases()
        .filter(|row| row.group == key.group && row.resources.contains(&&*current.plural));
    rows.map(|row| {
        let openapi_name =
            current.type_def.openapi_name.replace(".v1.", &format!(".{}.", row.version));
        let type_def = TypeDef { openapi_name, ..TypeDef::clone(&current.type_def) };
        (GroupVersion::new(row.group, row.version), with_type(current, type_def))
    })
}

fn with_type(current: &Resource, type_def: TypeDef) -> Resource {
    let mut resource = Resource { type_def: Arc::new(type_def), ..current.clone() };
    for subresource in &mut resource.subresources {
        if matches!(subresource.serves, Serves::Object(_)) {
            subresource.serves = Serves::Object(Arc::clone(&resource.type_def));
        }
    }
    resource
}

/// A beta version of flowcontrol: its OpenAPI package, and its name for the shares field.
struct BetaVersion {
    package: String,
    shares: &'static str,
}

impl BetaVersion {
    fn resource(&self, current: &Resource) -> Resource {
        with_type(current, self.type_def(&current.type_def))
    }

    fn type_def(&self, current: &TypeDef) -> TypeDef {
        let own = current.openapi_name.strip_prefix(PACKAGE);
        let openapi_name = match own {
            Some(name) => format!("{}{name}", self.package),
            None => return current.clone(),
        };

        let fields = current.fields.iter().map(|field| {
            let field = Field { shape: self.shape(&field.shape), ..field.clone() };
            if current.name == LIMITED && field.name == NOMINAL {
                self.always_serialized_shares(field)
            } else {
                field
            }
        });
        TypeDef { openapi_name, fields: fields.collect(), ..current.clone() }
    }

    /// The shares field of a beta version, which is always serialized. It has no schema default,
    /// because defaulting also replaces 0, and in v1beta3 depends on an annotation.
    fn always_serialized_shares(&self, field: Field) -> Field {
        Field {
            name: self.shares.to_owned(),
            presence: Presence::Always,
            default: None,
            openapi_default: Some(0.into()),
            required: true,
            ..field
        }
    }

    fn shape(&self, current: &Shape) -> Shape {
        match current {
            Shape::Struct(of) if of.openapi_name.starts_with(PACKAGE) => {
                Shape::Struct(TypeRef::Owned(Arc::new(self.type_def(of))))
            }
            Shape::List(list) => {
                Shape::List(Box::new(List { item: self.shape(&list.item), ..(**list).clone() }))
            }
            Shape::Map(of) => Shape::Map(Box::new(self.shape(of))),
            other => other.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limited(version: &str) -> Vec<String> {
        let all = flow_control();
        let found = all.iter().find(|(key, resource)| {
            key.version == version && resource.kind == "PriorityLevelConfiguration"
        });
        let spec = found.unwrap().1.type_def.field("spec").unwrap().shape.clone();
        let Shape::Struct(spec) = spec else { panic!("no struct") };
        let Shape::Struct(limited) = &spec.field("limited").unwrap().shape else { panic!("none") };
        assert!(limited.openapi_name.contains(version));
        limited.fields.iter().map(|field| field.name.clone()).collect()
    }

    #[test]
    fn the_versions_are_those_that_are_converted() {
        use kinds::convert::{OLDER_VERSIONS, shares};
        assert_eq!(VERSIONS, OLDER_VERSIONS.map(|it| (it, shares(it).unwrap().member)));
    }

    #[test]
    fn shares_field_is_named_per_version() {
        assert_eq!(limited("v1beta3")[0], "nominalConcurrencyShares");
        assert_eq!(limited("v1beta2")[0], "assuredConcurrencyShares");
        assert_eq!(limited("v1beta1")[0], "assuredConcurrencyShares");
    }
}
