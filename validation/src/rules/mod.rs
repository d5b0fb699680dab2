//! Declarative validation: the engine that runs validation tags.
//! Upstream: `k8s.io/apimachinery/pkg/api/validate`.
//!
//! Build a [`Validator`] once per type, and use it for all objects of that type. Objects must be
//! in canonical form, as returned by `api::decode`.

mod apply;
mod custom;
mod describe;
mod engine;
mod formats;
mod layout;
mod plan;
mod structs;
mod type_def;
mod unenforceable;
mod unions;
mod update;
mod value;

use std::collections::BTreeMap;

use api::schema::TypeDef;
use serde_json::Value;
use validation_tags::model::{Model, Type, TypeId};
use validation_tags::{CheckError, Rule, Strictness, Tag};

use crate::field::{Error, ErrorList, PathRef};

pub use custom::{CustomRule, CustomRules, CustomTag};
pub use describe::{DescribedRule, describe};
pub use unenforceable::UnenforceableTag;

use engine::{RuleEngine, ValueNode};
use layout::JsonLayout;
use plan::{ItemIdentity, ValidationPlan};
use type_def::ConvertedType;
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

/// Why the tags of a type cannot be compiled.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TagError {
    /// A tag is unknown, or is on a field or type that it cannot apply to.
    #[error(transparent)]
    Invalid(#[from] CheckError),
    /// These tags would do nothing, or would reject valid objects.
    #[error("{}", Vec::from_iter(.0.iter().map(ToString::to_string)).join("\n"))]
    Unenforceable(Vec<UnenforceableTag>),
}

impl TagError {
    /// Whether the only fault is that the type has `apf::` tags, which the server runs separately.
    #[must_use]
    pub fn is_only_about_apf_tags(&self) -> bool {
        matches!(self, Self::Unenforceable(tags) if tags.iter().all(|it| it.tag.is_apf()))
    }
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
    /// Fails if a tag is misplaced, or cannot be enforced as it is written, such as a union member
    /// below `ifEnabled`, a tag on a field that serde skips, or an `apf::` tag of a flow control
    /// type. The derive macro catches many mistakes at compile time, but not all, because it sees
    /// only one struct at a time.
    pub fn new(type_def: &TypeDef, custom: CustomRules) -> Result<Self, TagError> {
        let ConvertedType { model, layout, mut unenforceable } = type_def::convert(type_def);
        let validator = Self::of_checked(check(&model, &custom)?, layout, TypeId(0), custom);

        unenforceable.extend(unenforceable::find(&model, &validator.plan, validator.root));
        if unenforceable.is_empty() {
            Ok(validator)
        } else {
            Err(TagError::Unenforceable(unenforceable))
        }
    }

    /// Like [`Self::new`], but does not search for tags that cannot be enforced. Tests do that for
    /// the server's own types, and its users could not change them. The caller runs the `apf::` tags.
    pub fn of_built_in(type_def: &TypeDef, custom: CustomRules) -> Result<Self, CheckError> {
        let ConvertedType { model, layout, .. } = type_def::convert(type_def);
        Ok(Self::of_checked(check(&model, &custom)?, layout, TypeId(0), custom))
    }

    fn of_checked(
        model: Model<Rule>,
        layout: JsonLayout,
        root: TypeId,
        custom: CustomRules,
    ) -> Self {
        let subresources = model.get(root).map(|named| subresources(&named.rules));
        let subresources = subresources.unwrap_or_default();
        let plan = ValidationPlan::new(model, layout);
        Self { plan, root, custom, subresources }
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

fn check(model: &Model<Tag>, custom: &CustomRules) -> Result<Model<Rule>, CheckError> {
    validation_tags::check(model, &|name| custom.has_function_or_tag(name), Strictness::Lenient)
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
mod combination_tests;
#[cfg(test)]
mod derived_tests;
#[cfg(test)]
mod rust_type_tests;
#[cfg(test)]
mod tests;
