//! In every Kubernetes release, violates each recorded validation tag that can reject a value, and
//! checks that the tag reports an error at its stage (alpha, beta or stable). For an alpha or beta
//! tag, it also checks the equivalent handwritten rule (the tag's twin) in the kinds that have the
//! field. That check skips `OTHER_GROUPS`, the types of subresources, fields below an `opaqueType`
//! tag, and the cases that `tests/data/twins.json` lists as unreachable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use api::json::Fields;
use api::schema::tag::Tag;
use api::schema::{Field, Shape, TypeDef};
use features::{Change, Features, Gate, Release};
use openapi::recorded::{group_versions, tag_options};
use openapi::resource::Serves;
use serde_json::{Value, json};
use validation::field::{Error, Level};
use validation::flowcontrol::{Context, Gates};
use validation::lifecycle::Silent;
use validation::rules::{Request, Validator};

use super::violations::{self, Violation, argument, has_tag, holding, item_of, wrapped};
use crate::BuiltInKind;

/// API groups that are not validated by a [`BuiltInKind`]. Their handwritten twins are tested in
/// `e2e/tests/server/releases/tags.rs`.
const OTHER_GROUPS: [&str; 2] = ["authorization.k8s.io", "flowcontrol.apiserver.k8s.io"];

fn read(path: &str) -> String {
    std::fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Returns a tag file's lines for `release`, by type or field name. It does not use the server's
/// loader, because the loader is under test too.
fn lines_in(file: &str, release: Release) -> BTreeMap<String, String> {
    let mut lines = BTreeMap::new();
    for section in read(&format!("../openapi/data/tags/{file}")).split("\n[").skip(1) {
        let (version, body) = section.split_once("]\n").unwrap();
        if release.includes(version) {
            let pairs = body.lines().map(|line| line.split_once(' ').unwrap_or((line, "")));
            lines.extend(pairs.map(|(name, rest)| (name.to_owned(), rest.to_owned())));
        }
    }
    lines.retain(|_, rest| !rest.is_empty());
    lines
}

fn short_name(type_def: &TypeDef) -> String {
    type_def.openapi_name.replace("io.k8s.api.", "").replace("io.k8s.apimachinery.pkg.apis.", "")
}

/// A struct value that violates a tag of one of its fields, and the error that the tag reported.
struct TagFinding {
    label: String,
    features: Features,
    violation: Violation,
    error: Error,
}

/// The fields that lead from a kind to one of its nested structs, each with its parent type.
type FieldPath<'a> = Vec<(&'a TypeDef, &'a Field)>;

struct TagChecker {
    release: Release,
    /// The recorded tags, by type or field name. Entries are removed as they are checked.
    recorded: BTreeMap<String, String>,
    contradicted: BTreeMap<String, String>,
    /// The contents of `tests/data/twins.json`.
    twins: Value,
    findings: BTreeMap<String, Vec<TagFinding>>,
    wrong: Vec<String>,
}

impl TagChecker {
    fn stage(&self, name: &str, tag: &Tag) -> Level {
        match tag.name.as_str() {
            _ if !self.release.has(Change::EnforcedValidationTags)
                || self.contradicted.contains_key(name) =>
            {
                Level::Alpha
            }
            "alpha" => Level::Alpha,
            "beta" => Level::Beta,
            _ => Level::Standard,
        }
    }

    /// Turns on all feature gates, except the one that the tag's `ifDisabled` names.
    fn features_for(&self, tag: &Tag) -> Features {
        let off = tag.chain().find(|tag| tag.name == "ifDisabled").map(argument);
        let off = off.and_then(|name| Gate::named(&name));
        Gate::ALL
            .iter()
            .fold(Features::of(self.release), |all, gate| all.with(*gate, Some(*gate) != off))
    }

    fn run_tags_of(&mut self, owner: &TypeDef) {
        let type_name = short_name(owner);
        if let Some(line) = self.recorded.remove(&type_name) {
            assert_eq!(owner.rules, tags_in(&line), "{type_name}");
        }

        let validator = OnceLock::<Validator>::new();
        for field in &owner.fields {
            let name = format!("{type_name}.{}", field.name);
            let Some(line) = self.recorded.remove(&name) else { continue };
            for tag in tags_in(&line) {
                let leaf = &tag.chain().last().unwrap().name;
                let label = format!("{name} {leaf}");
                let Some(violation) = violations::in_struct(owner, field, &tag) else {
                    assert!(has_tag(field, leaf) || leaf == "enum", "{label}");
                    continue;
                };

                let features = self.features_for(&tag);
                let errors = validator.get_or_init(|| super::compile(owner)).validate(Request {
                    object: &violation.0,
                    old: violation.1.as_ref(),
                    subresource: "",
                    options: &tag_options(&features),
                });

                let stage = self.stage(&name, &tag);
                let is_expected = |error: &&Error| {
                    error.level == stage && violations::is_error_of(error, field, &tag)
                };
                let Some(error) = errors.iter().find(is_expected).cloned() else {
                    self.wrong.push(format!("{label} is not found as {stage:?}: {errors:?}"));
                    continue;
                };

                let finding = TagFinding { label, features, violation, error };
                self.findings.entry(type_name.clone()).or_default().push(finding);
            }
        }
    }

    fn run_kind(&mut self, group: &str, type_def: &Arc<TypeDef>, has_twins: bool) {
        let mut kinds: Vec<BuiltInKind> = Vec::new();
        for (owner, way) in structs_in(type_def) {
            self.run_tags_of(owner);
            if !has_twins || way.iter().any(|(_, field)| has_tag(field, "opaqueType")) {
                continue;
            }
            let findings = self.findings.get(&short_name(owner)).into_iter().flatten();
            for finding in findings.filter(|finding| finding.error.level != Level::Standard) {
                if kinds.iter().all(|kind| kind.features != finding.features) {
                    kinds.push(BuiltInKind::new(group, Arc::clone(type_def), finding.features));
                }
                let kind = kinds.iter().find(|kind| kind.features == finding.features).unwrap();
                let label = format!("{} in {}", finding.label, type_def.name);
                let is_excused =
                    [&finding.label, &label].iter().any(|it| self.twins["unreachable"].has(it));
                if !is_excused && let Some(problem) = self.twin_problem(kind, owner, &way, finding)
                {
                    self.wrong.push(format!("{label}: {problem}"));
                }
            }
        }
    }

    /// Checks that the handwritten twin rejects the violation. The tag's own error must take the
    /// twin's place only if the tag is beta and beta tags are enforced.
    fn twin_problem(
        &self,
        kind: &BuiltInKind,
        owner: &TypeDef,
        way: &FieldPath<'_>,
        finding: &TagFinding,
    ) -> Option<String> {
        let (object, old) = wrapped(finding.violation.clone(), |value| {
            let value = self.completed(&finding.label, value);
            let innermost = self.completed(&short_name(owner), value);
            way.iter().rfold(innermost, |inner, (parent, field)| {
                let value = json!({ &field.name: holding(&field.shape, inner) });
                self.completed(&short_name(parent), value)
            })
        });

        let path = path_of(way, &finding.error.field);
        let (subresource, old) = match path.starts_with("status") {
            true => ("status", old.or_else(|| Some(json!({})))),
            false => ("", old),
        };

        [false, true].into_iter().find_map(|declarative_beta| {
            let context = Context { gates: Gates { declarative_beta }, observer: &Silent };
            let errors = kind.validate(subresource, &object, old.as_ref(), context);
            let is_enforced = declarative_beta && finding.error.level == Level::Beta;
            let level = if is_enforced { Level::Beta } else { Level::Standard };
            let expected = (&path, finding.error.error_type, level);
            let found: Vec<_> =
                errors.iter().map(|it| (&it.field, it.error_type, it.level)).collect();
            (!found.contains(&expected)).then(|| format!("no {expected:?} in {found:?}"))
        })
    }

    /// Adds the fields that the handwritten rules need before they reach the violating field.
    fn completed(&self, name: &str, mut value: Value) -> Value {
        for (field, needed) in self.twins["needed"].entries(name) {
            if !value.has(field) {
                value[field] = needed.clone();
            }
        }
        value
    }
}

fn tags_in(line: &str) -> Vec<Tag> {
    line.replace(" +", "\n+").lines().map(|text| text.parse().unwrap()).collect()
}

/// Every struct type in a kind, with the shortest field path to it.
fn structs_in(kind: &TypeDef) -> Vec<(&TypeDef, FieldPath<'_>)> {
    let mut found = vec![(kind, FieldPath::new())];
    let mut seen = BTreeSet::new();
    let mut next = 0;
    while let Some((owner, way)) = found.get(next).cloned() {
        for field in &owner.fields {
            if let Shape::Struct(inner) = item_of(&field.shape)
                && seen.insert(&inner.openapi_name)
            {
                found.push((&**inner, [&way[..], &[(owner, field)]].concat()));
            }
        }
        next += 1;
    }
    found
}

fn path_of(way: &FieldPath<'_>, inside: &str) -> String {
    let steps = way.iter().map(|(_, field)| match field.shape {
        Shape::List(_) => format!("{}[0]", field.name),
        Shape::Map(_) => format!("{}[a]", field.name),
        _ => field.name.clone(),
    });
    steps.chain((inside != "<nil>").then(|| inside.to_owned())).collect::<Vec<_>>().join(".")
}

#[test]
fn every_recorded_tag_runs_at_its_stage() {
    let mut wrong = Vec::new();
    for release in Release::all() {
        let mut check = TagChecker {
            release,
            recorded: lines_in("recorded.txt", release),
            contradicted: lines_in("contradicted.txt", release),
            twins: read("tests/data/twins.json").parse().unwrap(),
            findings: BTreeMap::new(),
            wrong: Vec::new(),
        };

        for version in group_versions() {
            let group = version.group_version().group.as_str();
            for resource in version.resources(release) {
                check.run_kind(group, &resource.type_def, !OTHER_GROUPS.contains(&group));
                for subresource in &resource.subresources {
                    if let Serves::Object(type_def) = &subresource.serves {
                        check.run_kind(group, type_def, false);
                    }
                }
            }
        }

        assert!(!check.findings.is_empty(), "{release}");
        check.wrong.extend(check.recorded.keys().map(|name| format!("no kind has {name}")));
        wrong.extend(check.wrong.iter().map(|problem| format!("{release}: {problem}")));
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
