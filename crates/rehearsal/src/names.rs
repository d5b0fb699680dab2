//! `spec.resourceNames`. It is a separate struct, because a new field in the public
//! [`FaultSpec`](crate::FaultSpec) would break programs that build it with a struct literal. The
//! served schema has the fields of both structs.

use std::sync::Arc;

use api::Schema;
use api::schema::{Described as _, Shape, TypeDef, TypeRef};
use serde::{Deserialize, Serialize};

use crate::Fault;

/// The objects that a Fault is about.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "test.apiserver.rehearsal.v1alpha1")]
pub(crate) struct Names {
    /// Only requests for objects of these names match. As in RBAC, a create has no name, and a list
    /// or watch has one if it selects `metadata.name`.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "api::decode::null_as_empty"
    )]
    #[k8s(list_type = "atomic", validate(optional, maxItems = 32))]
    pub(crate) resource_names: Vec<String>,
}

impl Names {
    pub(crate) fn admit(&self, name: &str) -> bool {
        self.resource_names.is_empty() || self.resource_names.iter().any(|it| it == name)
    }
}

/// The type of a Fault as it is served.
pub(crate) fn served_type() -> Option<TypeDef> {
    let mut fault = TypeDef::clone(Fault::type_def()?);
    let field = fault.fields.iter_mut().find(|field| field.name == "spec")?;
    let Shape::Struct(spec) = &field.shape else { return None };
    let mut spec = TypeDef::clone(spec);
    spec.fields.extend_from_slice(&Names::type_def()?.fields);
    field.shape = Shape::Struct(TypeRef::Owned(Arc::new(spec)));
    Some(fault)
}
