//! Warnings of Jobs.

use api::json::Fields;
use serde_json::Value;
use validation::field::Path;

use crate::groups::core::pod;
use crate::groups::core::pod::workload::{POD_NAMES, is_changed};
use crate::kind::Warnings;

pub(super) fn job(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        warnings.name(object, POD_NAMES);
    }
    if is_changed(object, old) {
        job_spec_warnings(object.member("spec"), &Path::new("spec"), warnings);
    }
}

/// An Indexed Job above both this limit and `PARALLELISM_MAX` gets a warning that
/// `completedIndexes` may grow too large.
const COMPLETIONS_MAX: i64 = 100_000;
const PARALLELISM_MAX: i64 = 10_000;

pub(crate) fn job_spec_warnings(spec: &Value, path: &Path, warnings: &mut Warnings) {
    let many = |name: &str, max: i64| spec.int(name).is_some_and(|number| number > max);
    if spec.text("completionMode") == "Indexed"
        && many("completions", COMPLETIONS_MAX)
        && many("parallelism", PARALLELISM_MAX)
    {
        warnings.at(
            path,
            "In Indexed Jobs with a number of completions higher than 10^5 and a parallelism \
             higher than 10^4, Kubernetes might not be able to track completedIndexes when a big \
             number of indexes fail",
        );
    }
    pod::warnings::of_template(spec.member("template"), &path.child("template"), warnings);
}
