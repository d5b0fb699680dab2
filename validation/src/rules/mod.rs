//! Declarative validation: the engine that runs validation tags.
//! Upstream: `k8s.io/apimachinery/pkg/api/validate`.
//!
//! Build a [`Validator`] once per type, and use it for all objects of that type. It can be built
//! from a `TypeDef`, or from a `Model` that describes types known only at run time. Objects must be
//! in canonical form, as returned by `api::decode`.

mod apply;
mod built_in;
mod custom;
mod describe;
mod engine;
mod formats;
mod plan;
mod structs;
mod type_def;
mod unions;
mod update;
mod value;

use std::collections::BTreeMap;

use api::schema::TypeDef;
use serde_json::Value;
use validation_tags::model::{Model, Type, TypeId};
use validation_tags::{CheckError, Rule, Tag};

use crate::field::{Error, ErrorList, PathRef};

pub use custom::{CustomRule, CustomRules, CustomTag};
pub use describe::{DescribedRule, describe};

use engine::{RuleEngine, ValueNode};
use plan::{ItemIdentity, ValidationPlan};
use value::NonNil;

/// The input of one validation.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The object to validate, as returned by `api::decode` and with defaults applied.
    pub object: &'a Value,
    /// The currently stored object for an update, or `None` for a create.
    pub old: Option<&'a Value>,
    /// The subresource, such as `status`; empty for the object itself.
    pub subresource: &'a str,
    /// Named switches, such as feature gates, that the `ifEnabled` and `ifDisabled` tags refer to.
    pub options: &'a BTreeMap<String, bool>,
}

/// The compiled validation tags of one type.
#[derive(Debug)]
pub struct Validator {
    plan: ValidationPlan,
    root: TypeId,
    custom: CustomRules,
    subresources: Vec<String>,
}

impl Validator {
    /// Compiles the tags of `type_def`.
    ///
    /// # Errors
    ///
    /// Fails if a tag is on a field or type that it cannot apply to. The derive macro catches most
    /// such mistakes at compile time, but not all, because it sees only one struct at a time.
    pub fn new(type_def: &TypeDef, custom: CustomRules) -> Result<Self, CheckError> {
        Self::of_model(&type_def::model(type_def), TypeId(0), custom)
    }

    /// Compiles the tags of the type `root` in `model`.
    ///
    /// # Errors
    ///
    /// Fails if a tag is on a field or type that it cannot apply to, as [`Self::new`] does.
    pub fn of_model(
        model: &Model<Tag>,
        root: TypeId,
        custom: CustomRules,
    ) -> Result<Self, CheckError> {
        let model = validation_tags::internal::check_for_engine(model, &|name| {
            custom.has_function_or_tag(name)
        })?;
        let subresources = model.get(root).map(|named| subresources(&named.rules));
        let subresources = subresources.unwrap_or_default();
        Ok(Self { plan: ValidationPlan::new(model), root, custom, subresources })
    }

    /// The subresources that this validator supports, as paths such as `/status`. `/` is the object
    /// itself.
    #[must_use]
    pub fn subresources(&self) -> &[String] {
        &self.subresources
    }

    /// Validates an object. The result includes the errors of alpha and beta tags; the caller
    /// decides whether to enforce them.
    #[must_use]
    pub fn validate(&self, request: Request<'_>) -> ErrorList {
        let Some((named, plan)) = self.plan.get(self.root) else { return ErrorList::default() };
        if !plan.is_validated {
            return ErrorList::default();
        }

        let mut names = self.subresources.iter().filter_map(|path| path.strip_prefix('/'));
        if !names.any(|name| name == request.subresource) {
            let name = &named.name;
            let subresource = request.subresource;
            let detail = format!("no validation found for *{name}, subresource: /{subresource}");
            return [Error::internal(&PathRef::nil(), detail)].into_iter().collect();
        }

        let engine = RuleEngine {
            plan: &self.plan,
            custom: &self.custom,
            options: request.options,
            is_update: request.old.is_some(),
        };
        let node = ValueNode {
            path: &PathRef::nil(),
            value_type: &Type::Named(self.root),
            new: Some(NonNil::new(request.object)),
            old: request.old.map(NonNil::new),
            identity: &ItemIdentity::None,
            function: None,
        };

        engine.check_type(self.root, &node).into_iter().collect()
    }
}

fn subresources(rules: &[Rule]) -> Vec<String> {
    let mut paths = vec!["/".to_owned()];
    for rule in rules {
        match rule.without_level() {
            Rule::IsSubresource(path) => paths[0].clone_from(path),
            Rule::SupportsSubresource(path) => paths.push(path.clone()),
            _ => {}
        }
    }
    paths
}

#[cfg(test)]
mod derived_tests;
#[cfg(test)]
mod tests;
