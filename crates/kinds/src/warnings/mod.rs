//! What clients are told of objects that are right all the same: fields and annotations that do
//! nothing any more, and such as hardly mean what they say. Texts and order are kube-apiserver's.

mod address;
pub(crate) mod by_kind;
mod certificate;
mod container;
mod networking;
mod node_label;
mod overlap;
mod pod;
mod service;
mod storage;

use api::json::Fields;
use serde_json::Value;
use validation::field::Path;
use validation::format::{Unit, dns_label};

/// What the maker of a new object is told; with an old one, whoever changed that.
#[must_use]
pub fn of(group: &str, kind: &str, object: &Value, old: Option<&Value>) -> Vec<String> {
    let mut warnings = Warnings::default();
    if let Some(kind) = crate::registry::find(group, kind) {
        (kind.warnings)(object, old, &mut warnings);
    }
    warnings.0
}

/// What the maker of a new object is told before it is looked at, right or not.
#[must_use]
pub fn before_creation(group: &str, kind: &str, object: &Value) -> Vec<String> {
    let mut warnings = Warnings::default();
    if (group, kind) == ("", "Pod") {
        pod::of_old_app_armor(object, &mut warnings);
    }
    warnings.0
}

const POD_NAMES: &str = "Pod names and hostnames";
/// How many completions, and how many pods at a time, an indexed job may have so that all of its
/// failures can be told apart.
const COMPLETIONS_MAX: i64 = 100_000;
const PARALLELISM_MAX: i64 = 10_000;

/// More than an answer has room for.
const WARNINGS_MAX: usize = 100;

/// The warnings so far.
#[derive(Debug, Default)]
pub(crate) struct Warnings(Vec<String>);

impl Warnings {
    /// Something about a field.
    fn at(&mut self, path: &Path, what: impl std::fmt::Display) {
        if !self.is_full() {
            self.0.push(format!("{path}: {what}"));
        }
    }

    fn say(&mut self, text: impl Into<String>) {
        if !self.is_full() {
            self.0.push(text.into());
        }
    }

    fn is_full(&self) -> bool {
        self.0.len() >= WARNINGS_MAX
    }

    /// Names that are made into those of pods should be labels.
    fn name(&mut self, object: &Value, used_in: &str) {
        let wrong = dns_label(object.member("metadata").text("name"), Unit::Bytes);
        if !wrong.is_empty() {
            self.say(format!(
                "metadata.name: this is used in {used_in}, which can result in surprising \
                 behavior; a DNS label is recommended: [{}]",
                wrong.join(" ")
            ));
        }
    }
}

/// Whether the object is new, or something else is wanted of it than before.
fn is_changed(object: &Value, old: Option<&Value>) -> bool {
    let generation = |object: &Value| object.member("metadata").int("generation");
    old.is_none_or(|old| generation(object) != generation(old))
}

fn of_spec_template(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if is_changed(object, old) {
        let template = object.member("spec").member("template");
        pod::of_template(template, &Path::new("spec").child("template"), warnings);
    }
}

fn of_job(spec: &Value, path: &Path, warnings: &mut Warnings) {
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
    pod::of_template(spec.member("template"), &path.child("template"), warnings);
}

fn of_cron_job(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        warnings.name(object, POD_NAMES);
    }
    let spec = object.member("spec");
    if is_changed(object, old) {
        let path = Path::new("spec").child("jobTemplate").child("spec");
        of_job(spec.member("jobTemplate").member("spec"), &path, warnings);
    }
    if old.is_some() && spec.text("schedule").contains("TZ") {
        warnings.say(
            "cannot use TZ or CRON_TZ in spec.spec.schedule, use timeZone instead, see \
             https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details",
        );
    }
}
