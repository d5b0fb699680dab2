//! Findings that depend on the Kubernetes release: dropped fields and kinds that are not served.
//! Also merges the findings of several releases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use features::{Availability, Features, Gate, Release};
use registry::resources::Resources;
use system::manifests::objects::Object;

use super::report::{Entry, Problem};
use crate::subcommands::convert;

/// Our own values of `Problem::reason`. A server never reports them as causes in a Status.
pub(super) const DROPPED: &str = "FieldDropped";
const NOT_SERVED: &str = "NotServed";

/// The built-in resources, whatever the flags enable.
pub(super) static EVERY_VERSION: LazyLock<Resources> =
    LazyLock::new(|| convert::every_version(Release::default()));

/// A field that is dropped because its gate is off. [`merge`] completes the message.
pub(super) fn dropped(field: String, gate: Gate, release: Release) -> Problem {
    let is_on = |release: &Release| Features::of(*release).on(gate);
    let why = match release.later().find(is_on) {
        _ if is_on(&release) => format!("gate {gate}, off by --feature-gates"),
        Some(first) => format!("gate {gate}, on from {first}"),
        None => format!("gate {gate}, off by default"),
    };
    Problem { reason: DROPPED.to_owned(), field, ..Problem::whole(why) }
}

/// Explains why `served` lacks an object's API version, or returns `None` if its kind is neither in
/// `served` nor served by default in the latest release. [`merge`] completes the message.
pub(super) fn not_served(object: &Object, served: &Resources) -> Option<Problem> {
    static LATEST: LazyLock<Resources> = LazyLock::new(|| {
        Resources::built_in(Features::of(Release::LATEST), &registry::RuntimeConfig::default())
    });

    let version = object.api_version().rsplit('/').next()?;
    // The kinds of `extensions` moved to other groups.
    let is_its_group = |group: &str| [group, "extensions"].contains(&object.group());
    let mut known = served.iter().chain(LATEST.iter());
    let current = known.find(|it| it.kind.kind == object.kind() && is_its_group(&it.kind.group))?;

    let availability = |features: &Features| {
        features.availability(object.group(), version, &current.described.plural)
    };
    let serves =
        |release: &Release| availability(&Features::of(*release)) == Availability::ByDefault;
    let first = served.features().release().later().find(serves);

    // Kubernetes has removed the beta versions of flow control. Only this server can serve them.
    let is_removed = object.group() == "flowcontrol.apiserver.k8s.io" && version != "v1";
    let why = match (availability(served.features()), first) {
        (Availability::Absent, Some(first)) => format!("{version} is served from {first}"),
        (Availability::Gated(gate), _) => format!("gate {gate} is off"),
        (Availability::OnRequest, _) if !is_removed => format!("{version} needs --runtime-config"),
        _ if LATEST.of_kind(object.api_version(), object.kind()).is_some() => {
            "off by --runtime-config".to_owned()
        }
        _ => {
            convert_hint(object, served).unwrap_or_else(|| format!("use {}", current.api_version()))
        }
    };
    Some(Problem { reason: NOT_SERVED.to_owned(), ..Problem::whole(why) })
}

/// The command that rewrites an object in a version that is `served`, if `convert` can do that.
pub(super) fn convert_hint(object: &Object, served: &Resources) -> Option<String> {
    let from = EVERY_VERSION.of_kind(object.api_version(), object.kind())?;
    let to = EVERY_VERSION.versions_of(from).find(|to| {
        to.api_version() != object.api_version()
            && served.of_kind(to.api_version(), object.kind()).is_some()
    })?;
    Some(format!("rewrite it with `apiserver convert --output-version={}`", to.api_version()))
}

/// Warns about the feature gates that are set, but that this server does not implement.
pub(super) fn gates_without_effect(releases: &[Features]) -> Option<Entry> {
    let ignored = |features: &Features| match features.without_effect() {
        Err(features::FlagError::WouldRestrict(gate, _)) => vec![gate],
        found => found.unwrap_or_default(),
    };
    let gates: BTreeSet<_> = releases.iter().flat_map(ignored).collect();
    let warnings = gates.iter().map(|gate| Problem::whole(format!("{gate} has no effect here")));
    let entry = Entry {
        file: "--feature-gates".to_owned(),
        warnings: warnings.collect(),
        ..Entry::default()
    };
    (!gates.is_empty()).then_some(entry)
}

/// Lists each finding once, with the releases that have it. An ordinary error names its releases
/// only if `are_named`, that is, if `--emulated-version` was given.
pub(super) fn merge(found: Vec<(Release, Vec<Problem>)>, are_named: bool) -> Vec<Problem> {
    let mut merged = Vec::<Problem>::new();
    let mut indexes = BTreeMap::new();
    for (release, problems) in found {
        // A server may report the same error twice, so each repeat is merged separately.
        let mut repeats = BTreeMap::new();
        for problem in problems {
            let key = (problem.field.clone(), problem.message.clone());
            let repeat = *repeats.entry(key.clone()).and_modify(|count| *count += 1).or_insert(0);
            let index = *indexes.entry((key, repeat)).or_insert(merged.len());
            if index == merged.len() {
                merged.push(problem);
            }
            merged[index].versions.push(release.to_string());
        }
    }

    for problem in &mut merged {
        let releases = problem.versions.join(", ");
        match problem.reason.as_str() {
            DROPPED => problem.message = format!("dropped by {releases} ({})", problem.message),
            NOT_SERVED => {
                problem.message = format!("not served by {releases} ({})", problem.message);
            }
            _ if are_named => problem.suffix = format!(" (rejected by {releases})"),
            _ => problem.versions.clear(),
        }
    }
    merged
}
