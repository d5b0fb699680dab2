//! Runs validation tags on objects that are not validated by a `BuiltInKind`: custom resources,
//! Scales and access reviews.

use std::sync::OnceLock;

use api::json::Fields;
use features::{Features, PerRelease};
use openapi::recorded::{tag_options, type_in};
use serde_json::Value;
use validation::field::{Error, ErrorList};
use validation::flowcontrol::Context;
use validation::lifecycle::Identifier;
use validation::rules::{Request, Validator};

use super::tags;

/// The part of a custom resource, Scale or access review that has validation tags.
#[derive(Debug, Clone, Copy)]
pub enum TaggedPart {
    /// The `metadata` of a custom resource.
    Metadata,
    /// The `spec` of a Scale.
    Scale,
    /// The `spec` of a SubjectAccessReview or LocalSubjectAccessReview.
    AccessReview,
    /// The `spec` of a SelfSubjectAccessReview.
    SelfAccessReview,
}

/// The field name and OpenAPI type of each [`TaggedPart`], in the order of the variants.
const PARTS: [(&str, &str); 4] = [
    ("metadata", "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"),
    ("spec", "io.k8s.api.autoscaling.v1.ScaleSpec"),
    ("spec", "io.k8s.api.authorization.v1.SubjectAccessReviewSpec"),
    ("spec", "io.k8s.api.authorization.v1.SelfSubjectAccessReviewSpec"),
];

impl TaggedPart {
    /// Runs this part's validation tags, and merges their errors into the `handwritten` errors.
    #[must_use]
    pub fn add_tag_errors(
        self,
        handwritten: ErrorList,
        (object, old): (&Value, Option<&Value>),
        features: Features,
        context: Context<'_>,
    ) -> ErrorList {
        static VALIDATORS: PerRelease<[OnceLock<Option<Validator>>; PARTS.len()]> =
            PerRelease::new(|_| Default::default());

        let (field, type_name) = PARTS[self as usize];
        let release = features.release();
        let compile = || type_in(type_name, release).map(|type_def| tags::compile(type_def));
        let Some(validator) = VALIDATORS.get(release)[self as usize].get_or_init(compile) else {
            return handwritten;
        };

        let request = Request {
            object: object.member(field),
            old: old.map(|old| old.member(field)),
            subresource: "",
            options: &tag_options(&features),
        };
        let from_top = |error: Error| match error.field.as_str() {
            "<nil>" => Error { field: field.to_owned(), ..error },
            inside => Error { field: format!("{field}.{inside}"), ..error },
        };
        let identifier =
            Identifier { kind: object.text("kind"), subresource: "", is_update: old.is_some() };
        tags::combine(handwritten, identifier, context, || {
            validator.validate(request).into_iter().map(from_top).collect()
        })
    }
}
