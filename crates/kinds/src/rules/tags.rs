//! Runs the validation tags of a kind, which are in `crates/openapi/data/tags`.
//!
//! A tag's *twin* is a handwritten rule that reports the same error. Alpha and beta tags need one.

use std::collections::BTreeSet;

use api::schema::TypeDef;
use openapi::recorded;
use serde_json::Value;
use validation::field::{Error, ErrorList, ErrorType, Level};
use validation::flowcontrol::Context;
use validation::lifecycle::{Identifier, Lifecycle};
use validation::rules::{Request, Validator};

use super::{functions, own_tags};
use crate::BuiltInKind;
use crate::common::checks::FORBIDDEN_WHOLE;

impl BuiltInKind {
    /// Runs the kind's validation tags, and merges their errors into the `handwritten` errors.
    pub(super) fn add_tag_errors(
        &self,
        handwritten: ErrorList,
        (subresource, object, old): (&str, &Value, Option<&Value>),
        context: Context<'_>,
    ) -> ErrorList {
        let type_def = &self.type_def;
        let (validator, options) =
            self.tags.get_or_init(|| (compile(type_def), recorded::tag_options(&self.features)));
        let identifier = Identifier { kind: &type_def.name, subresource, is_update: old.is_some() };
        // A subresource needs no tags of its own, because unchanged fields are not validated again.
        let request = Request { object, old, subresource: "", options };

        let forbidden = handwritten.iter().filter(|error| error.origin == FORBIDDEN_WHOLE);
        let forbidden: BTreeSet<_> = forbidden.map(|error| error.field.clone()).collect();
        let untagged = self.row.tags_since.filter(|(change, _)| !self.features.has(*change));
        let is_skipped = |field: &str| {
            untagged.is_some_and(|(_, path)| field.starts_with(path))
                || field.match_indices('.').any(|(end, _)| forbidden.contains(&field[..end]))
        };

        combine(handwritten, identifier, context, || {
            validator
                .validate(request)
                .into_iter()
                .filter(|error| !is_skipped(&error.field))
                .collect()
        })
    }
}

#[expect(clippy::expect_used, reason = "a test compiles the tags of every kind")]
pub(super) fn compile(type_def: &TypeDef) -> Validator {
    Validator::of_built_in(type_def, functions::register(own_tags::all())).expect("valid tags")
}

/// Merges the errors from `run_tags` into the `handwritten` errors. A tag's stage (alpha, beta or
/// stable) decides whether its error is returned, or only compared with the error of its twin.
pub(super) fn combine(
    handwritten: ErrorList,
    identifier: Identifier<'_>,
    context: Context<'_>,
    run_tags: impl FnOnce() -> ErrorList,
) -> ErrorList {
    let lifecycle = Lifecycle {
        compare: true,
        enforce_beta: context.gates.declarative_beta,
        normalizations: &[],
        ancestors_match: true,
        identifier,
        observer: context.observer,
    };

    let mut stable = Vec::new();
    let errors = lifecycle.combine_by_field(handwritten, || {
        let errors = run_tags();
        stable.extend(errors.iter().filter(|error| error.level == Level::Standard).cloned());
        // The twin of an alpha or beta tag may be an `own:` tag, which is stable. Keep only the
        // stable error in that case.
        let twins = TwinErrors::of(&stable);
        errors
            .into_iter()
            .filter(|error| error.level == Level::Standard || !twins.has(error))
            .collect()
    });

    if stable.is_empty() || errors.is_truncated() {
        return errors;
    }

    // Kubernetes deletes the handwritten twin once a tag is stable. This server keeps the twin for
    // earlier releases, so the twin's error is dropped here.
    let twins = TwinErrors::of(&stable);
    let of_beta = errors.iter().filter(|error| error.level == Level::Beta).count();
    let first_of_tags = errors.iter().len().saturating_sub(stable.len() + of_beta);
    let kept = errors
        .into_iter()
        .enumerate()
        .filter(|(index, error)| *index >= first_of_tags || !twins.has(error));
    kept.map(|(_, error)| error).collect()
}

/// A set of errors, indexed to tell whether another error reports the same problem as one of them.
struct TwinErrors<'a>(BTreeSet<(ErrorType, &'a str, &'a str)>);

impl<'a> TwinErrors<'a> {
    fn of(errors: &'a [Error]) -> Self {
        Self(errors.iter().flat_map(twin_keys).collect())
    }

    fn has(&self, error: &Error) -> bool {
        twin_keys(error).iter().any(|key| self.0.contains(key))
    }
}

/// The keys by which errors are matched. Matching errors have the same type and field. `Invalid`
/// errors must also share their detail or origin, because a field can be invalid in several ways.
fn twin_keys(error: &Error) -> [(ErrorType, &str, &str); 2] {
    let reasons = match (error.error_type, error.origin) {
        (ErrorType::Invalid, "") => [error.detail.as_str(); 2],
        (ErrorType::Invalid, origin) => [error.detail.as_str(), origin],
        _ => [""; 2],
    };
    reasons.map(|reason| (error.error_type, error.field.as_str(), reason))
}

#[cfg(test)]
mod stages;
#[cfg(test)]
mod violations;

#[cfg(test)]
mod tests {
    use validation::rules::describe;

    use super::*;
    use crate::common::testing::{built_in, validate};

    #[test]
    fn lease_durations_and_transitions_have_a_minimum() {
        let lease = serde_json::json!({"metadata": {"name": "a", "namespace": "b"},
            "spec": {"leaseDurationSeconds": 0, "leaseTransitions": -1}});
        let errors = validate(&built_in("coordination.k8s.io", "Lease"), "", &lease, None);
        assert_eq!(
            errors.iter().map(ToString::to_string).collect::<Vec<_>>(),
            [
                "spec.leaseDurationSeconds: Invalid value: 0: must be greater than 0",
                "spec.leaseTransitions: Invalid value: -1: must be greater than or equal to 0",
            ]
        );
    }

    #[test]
    fn the_tags_of_every_kind_are_enforced_and_use_only_known_options() {
        let mut wrong = Vec::new();
        let of_release = |release| {
            recorded::group_versions().iter().flat_map(move |each| each.resources(release))
        };
        for version in features::Release::all().flat_map(of_release) {
            let name = &version.type_def.openapi_name;
            let custom = functions::register(own_tags::all());
            if let Err(error) = Validator::new(&version.type_def, custom)
                && !error.is_only_about_apf_tags()
            {
                wrong.push(format!("{name}: {error}"));
            }
            for rule in describe(&version.type_def) {
                for tag in rule.tag.chain().filter(|tag| tag.name.ends_with("abled")) {
                    let option = tag.arguments[0].value.to_string().replace('"', "");
                    assert!(
                        recorded::tag_options(&features::Features::default()).contains_key(&option),
                        "{name}: no option {option}"
                    );
                }
            }
        }
        assert_eq!(wrong, [""; 0]);
    }
}
