//! One object, validated as the server would validate a request that creates it.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use api::decode::{Decoded, Mismatch, Tree};
use api::json::Fields;
use api::loggable;
use api::status::Cause;
use codec::body::{BODY_BYTES_MAX, too_large};
use features::Features;
use serde_json::{Value, json};
use validation::field::ErrorList;
use validation::flowcontrol::{Context, Gates};
use validation::format::{Unit, dns_label};
use validation::lifecycle::Silent;

use super::report::Problem;
use super::{releases, values};
use registry::objects::metadata;
use registry::resources::Resource;
use registry::write::{check_size_of_new, generated_start};

/// Our own value of `Problem::reason`, for an object that a request or etcd cannot hold.
pub(super) const TOO_LARGE: &str = "TooLarge";

/// A placeholder for the random suffix of a generated name.
const SUFFIX: &str = "xxxxx";

/// Returns the object, defaulted and prepared as for a create (`None` if it cannot be decoded), and
/// its findings.
pub(in crate::subcommands) fn validate(
    resource: &Resource,
    mut tree: Tree,
    features: &Features,
) -> (Option<Value>, Vec<Problem>) {
    let malformed = values::malformed(resource.type_def(), &mut tree);
    let written = tree.clone();
    let written = LazyCell::new(|| written.into_value());
    let Decoded { value: mut object, problems } = match resource.decode(tree) {
        Ok(decoded) => decoded,
        Err(why) if malformed.iter().any(|(_, mismatch)| why.is_caused_by(mismatch)) => {
            let problems =
                malformed.into_iter().map(|(field, why)| of_mismatch(field, &why, &written));
            return (None, problems.collect());
        }
        Err(why) => {
            let loggable = why.without_values(resource.type_def(), &written);
            let problem = Problem::printed_as(why.to_string(), loggable);
            let hidden_path = why.path(resource.type_def(), &written);
            return (None, vec![Problem { hidden_path, ..problem }]);
        }
    };

    let body_bytes = codec::json::to_vec(&object).len();
    resource.apply_defaults(&mut object);
    prepare(resource, &mut object);
    let dropped = resource.strategy.dropped_fields(&object).into_iter();
    let dropped = dropped.map(|(field, gate)| releases::dropped(field, gate, features.release()));
    resource.strategy.prepare_create(&mut object);

    let gates = Gates { declarative_beta: features.enforces_beta_tags() };
    let mut errors =
        resource.strategy.validate_create(&object, Context { gates, observer: &Silent });
    check_namespace(&object, &mut errors);
    let invalid = of_causes(errors.causes(), &object);
    let size = if body_bytes > BODY_BYTES_MAX {
        Err(too_large())
    } else {
        check_size_of_new(resource, &object)
    };
    let oversized = size
        .err()
        .map(|status| Problem { reason: TOO_LARGE.to_owned(), ..Problem::whole(status.message) });

    let strict = problems.into_iter().map(|problem| {
        let shown = loggable::shown_problem(&problem, &written);
        Problem::printed_as(with_successor(resource, problem), with_successor(resource, shown))
    });
    let problems = strict.chain(dropped).chain(invalid).chain(oversized).collect();
    (Some(object), problems)
}

fn of_mismatch(field: String, mismatch: &Mismatch, object: &Value) -> Problem {
    let loggable = (loggable::shown_path(&field, object), loggable::expectation(mismatch));
    Problem { field, loggable: Some(loggable), ..Problem::whole(mismatch.to_string()) }
}

/// If a message quotes a part of a URL, all errors of that list or map take the log's wording,
/// because a comma may have split the URL's password into several items or keys.
fn of_causes(causes: Vec<Cause>, object: &Value) -> Vec<Problem> {
    // Each look-up can read all keys of the object. Without it, a path is judged by its text.
    const LOOK_UPS_MAX: usize = 100;
    let object = if causes.len() <= LOOK_UPS_MAX { object } else { &Value::Null };
    let with_url = causes.iter().filter(|cause| loggable::may_hold_password(&cause.message));
    let split: BTreeSet<_> = with_url.map(|cause| collection_of(&cause.field).to_owned()).collect();

    let of_cause = |Cause { reason, message, field, rule, is_private }| {
        let loggable = (is_private || split.contains(collection_of(&field))).then(|| {
            (loggable::shown_path(&field, object), loggable::reason_and_rule(&reason, &rule))
        });
        Problem { reason, field, loggable, ..Problem::whole(message) }
    };
    causes.into_iter().map(of_cause).collect()
}

/// The path of a list or map, given that of an item. Any other path stays as it is.
fn collection_of(field: &str) -> &str {
    field.strip_suffix(']').and_then(|rest| rest.rsplit_once('[')).map_or(field, |(path, _)| path)
}

/// No namespace can have an invalid name, so a server always rejects the object with a 404.
fn check_namespace(object: &Value, errors: &mut ErrorList) {
    const FIELD: &str = "metadata.namespace";
    let namespace = metadata::text(object, "namespace");
    if !namespace.is_empty() && errors.iter().all(|error| error.field.as_str() != FIELD) {
        errors.push_invalid(&FIELD, namespace, dns_label(namespace, Unit::Characters));
    }
}

/// Adds a field's new name to the "unknown field" error, for a field that old guides still show.
pub(in crate::subcommands) fn with_successor(resource: &Resource, problem: String) -> String {
    let is_renamed = resource.kind.kind == "PriorityLevelConfiguration"
        && problem == r#"unknown field "spec.limited.assuredConcurrencyShares""#;
    if is_renamed {
        problem + " (since v1beta3 it is called nominalConcurrencyShares)"
    } else {
        problem
    }
}

/// Prepares a new object for validation, as the server does on create.
fn prepare(resource: &Resource, object: &mut Value) {
    for member in metadata::SERVER_OWNED {
        metadata::set(object, member, Value::Null);
    }
    metadata::set(object, "generation", json!(1));
    metadata::drop_repeated_owners(object, "");

    if !resource.described.namespaced {
        metadata::set(object, "namespace", Value::Null);
    } else if metadata::text(object, "namespace").is_empty() {
        metadata::set(object, "namespace", json!("default"));
    }

    let prefix = metadata::text(object, "generateName");
    if metadata::text(object, "name").is_empty() && !prefix.is_empty() {
        let name = generated_start(prefix) + SUFFIX;
        metadata::set(object, "name", json!(name));
    }

    if resource.has_status
        && !resource.traits.keeps_status_on_create
        && let Value::Object(fields) = object
    {
        fields.shift_remove("status");
        fields
            .extend(resource.zero().get("status").map(|zero| ("status".to_owned(), zero.clone())));
    }

    // As the ServiceAccount plugin does, without which a projected token would be invalid.
    if resource.is_typed() && resource.kind.kind == "Pod" {
        object.ensure("spec").set_default("serviceAccountName", "default");
    }
}
