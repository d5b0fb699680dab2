//! `DeleteOptions`, and the checks that the options of all verbs share.

use api::meta;
use api::status::{GroupResource, Status};
use serde::Deserialize as _;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};

const DRY_RUN_ALL: &str = "All";

/// The `propagationPolicy` of a deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub enum Propagation {
    /// Dependents are deleted after the owner.
    Background,
    /// Dependents are deleted first.
    Foreground,
    /// Dependents are kept.
    Orphan,
}

/// The options of a deletion.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeleteOptions {
    /// Runs every step but deletes nothing.
    pub dry_run: bool,
    /// The uid that the object must have.
    pub uid: Option<String>,
    /// The resource version that the object must have.
    pub resource_version: Option<String>,
    /// The propagation policy, if given.
    pub propagation: Option<Propagation>,
    /// The grace period, if given.
    pub grace_period_seconds: Option<i64>,
    /// Whether to delete the object only if it cannot be decoded from storage. This is the API's
    /// `ignoreStoreReadErrorWithClusterBreakingPotential`.
    pub only_unreadable: bool,
    /// The deprecated `orphanDependents`, if given.
    pub orphans_asked: Option<bool>,
}

impl DeleteOptions {
    /// Parses the options in a request body; `null` gives the defaults.
    ///
    /// # Errors
    ///
    /// Returns a 400 if the body is not DeleteOptions, or any error from [`Self::check`].
    pub fn read(value: Value) -> Result<Self, Status> {
        let options = Option::<meta::DeleteOptions>::deserialize(value)
            .map_err(|error| Status::bad_request(error.to_string()))?;
        Self::check(options.unwrap_or_default())
    }

    /// Validates the options.
    ///
    /// # Errors
    ///
    /// 422 for invalid options.
    pub fn check(options: meta::DeleteOptions) -> Result<Self, Status> {
        let mut errors = ErrorList::default();
        let path = Path::new("propagationPolicy");
        let policy = options.propagation_policy.as_deref();
        if let (Some(policy), Some(_)) = (policy, options.orphan_dependents) {
            let detail = "orphanDependents and deletionPropagation cannot be both set";
            errors.push(Error::invalid(&path, validation::field::Shown::json(&policy), detail));
        }

        let propagation = match policy {
            None => options
                .orphan_dependents
                .map(|orphan| if orphan { Propagation::Orphan } else { Propagation::Background }),
            Some("Background") => Some(Propagation::Background),
            Some("Foreground") => Some(Propagation::Foreground),
            Some("Orphan") => Some(Propagation::Orphan),
            Some(other) => {
                errors.push(Error::not_supported(
                    &path,
                    validation::field::Shown::json(&other),
                    &["Foreground", "Background", "Orphan", "nil"],
                ));
                None
            }
        };

        let dry_run: Vec<&str> = options.dry_run.iter().map(String::as_str).collect();
        errors.extend(wrong_dry_run(&dry_run));
        errors.extend(unsafe_delete_conflicts(&options));
        invalid("DeleteOptions", &errors)?;

        let preconditions = options.preconditions.unwrap_or_default();
        Ok(Self {
            dry_run: !options.dry_run.is_empty(),
            uid: preconditions.uid,
            resource_version: preconditions.resource_version,
            propagation,
            grace_period_seconds: options.grace_period_seconds,
            only_unreadable: options.ignore_store_read_error_with_cluster_breaking_potential
                == Some(true),
            orphans_asked: options.orphan_dependents,
        })
    }

    /// Validates the options for a deletecollection.
    ///
    /// # Errors
    ///
    /// 422 for an option that only single deletions allow.
    pub fn for_many(self) -> Result<Self, Status> {
        let why = "is not allowed with DELETECOLLECTION, try again after removing the option";
        let error = self.only_unreadable.then(|| unsafe_delete_error(why));
        invalid("DeleteOptions", &error.into_iter().collect())?;
        Ok(self)
    }
}

fn unsafe_delete_error(why: impl Into<validation::field::Detail>) -> Error {
    let path = Path::new("ignoreStoreReadErrorWithClusterBreakingPotential");
    Error::invalid(&path, validation::field::Shown::json(&true), why)
}

/// Errors for options that conflict with the deletion of an undecodable object.
fn unsafe_delete_conflicts(options: &meta::DeleteOptions) -> Vec<Error> {
    if options.ignore_store_read_error_with_cluster_breaking_potential != Some(true) {
        return Vec::new();
    }
    let given = [
        ("propagationPolicy", options.propagation_policy.is_some()),
        ("orphanDependents", options.orphan_dependents.is_some()),
        ("gracePeriodSeconds", options.grace_period_seconds.is_some()),
        ("preconditions", options.preconditions.is_some()),
    ];
    let conflicts = given.into_iter().filter(|(_, is_given)| *is_given);
    conflicts
        .map(|(name, _)| unsafe_delete_error(format!("cannot be set together with .{name}")))
        .collect()
}

/// Returns a field error if any `dryRun` value is not `All`.
pub fn wrong_dry_run(values: &[&str]) -> Option<Error> {
    let wrong = values.iter().any(|value| *value != DRY_RUN_ALL);
    wrong.then(|| {
        let bad_value = validation::field::Shown::json(&values);
        Error::not_supported(&Path::new("dryRun"), bad_value, &[DRY_RUN_ALL])
    })
}

/// Fails with a 422 Invalid if `errors` is not empty. `kind` names the options type, such as
/// `DeleteOptions`.
pub fn invalid(kind: &'static str, errors: &ErrorList) -> Result<(), Status> {
    match errors.aggregate() {
        None => Ok(()),
        Some(aggregate) => {
            let kind = GroupResource { group: "meta.k8s.io", resource: kind };
            Err(Status::invalid(kind, "", &aggregate, errors.causes()))
        }
    }
}
