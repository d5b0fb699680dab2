//! `DeleteOptions`, and the checks that the options of all verbs share.

use api::meta;
use api::status::{GroupResource, Status};
use serde::Deserialize as _;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};

const DRY_RUN_ALL: &str = "All";

/// How finalizers change when deletion is asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub enum Propagation {
    /// Dependents go afterwards.
    Background,
    /// Dependents go first.
    Foreground,
    /// Dependents stay.
    Orphan,
}

/// The options of a deletion.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeleteOptions {
    /// Everything is done but for deleting.
    pub dry_run: bool,
    /// The uid that the object must have.
    pub uid: Option<String>,
    /// The resource version that the object must have.
    pub resource_version: Option<String>,
    /// What becomes of dependents, if it was said.
    pub propagation: Option<Propagation>,
    /// How many seconds the object may take to end, if it was said.
    pub grace_period_seconds: Option<i64>,
    /// Only an object that cannot be read is to go.
    pub only_unreadable: bool,
    /// Whether dependents are to stay, if it was said in the older way.
    pub orphans_asked: Option<bool>,
}

impl DeleteOptions {
    /// The options that stand in a body; `null` stands for none.
    ///
    /// # Errors
    ///
    /// 400 for what are no options, and those of [`Self::check`].
    pub fn read(value: Value) -> Result<Self, Status> {
        let asked = Option::<meta::DeleteOptions>::deserialize(value)
            .map_err(|error| Status::bad_request(error.to_string()))?;
        Self::check(asked.unwrap_or_default())
    }

    /// The options, if they make sense.
    ///
    /// # Errors
    ///
    /// 422 about the options.
    pub fn check(asked: meta::DeleteOptions) -> Result<Self, Status> {
        let mut errors = ErrorList::default();
        let path = Path::new("propagationPolicy");
        let policy = asked.propagation_policy.as_deref();
        if let (Some(policy), Some(_)) = (policy, asked.orphan_dependents) {
            let detail = "orphanDependents and deletionPropagation cannot be both set";
            errors.push(Error::invalid(&path, validation::field::Shown::json(&policy), detail));
        }
        let propagation = match policy {
            None => asked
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
        let dry_run: Vec<&str> = asked.dry_run.iter().map(String::as_str).collect();
        errors.extend(wrong_dry_run(&dry_run));
        errors.extend(wrong_company(&asked));
        invalid("DeleteOptions", &errors)?;
        let preconditions = asked.preconditions.unwrap_or_default();
        Ok(Self {
            dry_run: !asked.dry_run.is_empty(),
            uid: preconditions.uid,
            resource_version: preconditions.resource_version,
            propagation,
            grace_period_seconds: asked.grace_period_seconds,
            only_unreadable: asked.ignore_store_read_error_with_cluster_breaking_potential
                == Some(true),
            orphans_asked: asked.orphan_dependents,
        })
    }

    /// The options of a deletion of many.
    ///
    /// # Errors
    ///
    /// 422 for what must be asked for one by one.
    pub fn for_many(self) -> Result<Self, Status> {
        let refusal = "is not allowed with DELETECOLLECTION, try again after removing the option";
        let error = self.only_unreadable.then(|| of_unreadable(refusal));
        invalid("DeleteOptions", &error.into_iter().collect())?;
        Ok(self)
    }
}

fn of_unreadable(why: &str) -> Error {
    let path = Path::new("ignoreStoreReadErrorWithClusterBreakingPotential");
    Error::invalid(&path, validation::field::Shown::json(&true), why)
}

/// What cannot be asked of an object that nobody can read.
fn wrong_company(asked: &meta::DeleteOptions) -> Vec<Error> {
    if asked.ignore_store_read_error_with_cluster_breaking_potential != Some(true) {
        return Vec::new();
    }
    let given = [
        ("propagationPolicy", asked.propagation_policy.is_some()),
        ("orphanDependents", asked.orphan_dependents.is_some()),
        ("gracePeriodSeconds", asked.grace_period_seconds.is_some()),
        ("preconditions", asked.preconditions.is_some()),
    ];
    let company = given.into_iter().filter(|(_, is_given)| *is_given);
    company
        .map(|(name, _)| of_unreadable(&format!("cannot be set together with .{name}")))
        .collect()
}

/// The error for `dryRun` values other than `All`.
pub fn wrong_dry_run(values: &[&str]) -> Option<Error> {
    let wrong = values.iter().any(|value| *value != DRY_RUN_ALL);
    wrong.then(|| {
        let shown = validation::field::Shown::json(&values);
        Error::not_supported(&Path::new("dryRun"), shown, &[DRY_RUN_ALL])
    })
}

/// The 422 for errors in options of this kind, if there are any.
pub fn invalid(kind: &'static str, errors: &ErrorList) -> Result<(), Status> {
    match errors.aggregate() {
        None => Ok(()),
        Some(aggregate) => {
            let kind = GroupResource { group: "meta.k8s.io", resource: kind };
            Err(Status::invalid(kind, "", &aggregate, errors.causes()))
        }
    }
}
