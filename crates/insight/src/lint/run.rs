//! Runs every check.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use features::Release;

use super::prober::Prober;
use super::report::SCHEMA;
use super::{
    Finding, Policy, Report, Rule, Severity, TooLarge, gaps, levels, objects, protection, reach,
    ties, values,
};
use crate::{Configuration, Entry};

/// Lints `configuration` for the Kubernetes version `release`. `before` is the configuration before
/// the change, and is used to report levels that lose seats. Its own findings are only notes.
///
/// # Errors
///
/// [`TooLarge`]
pub fn lint(
    release: Release,
    configuration: &Configuration,
    before: &Configuration,
    policy: &Policy,
) -> Result<Report, TooLarge> {
    let mut findings = check_configuration(release, configuration, before)?;
    excuse_findings_of_base(release, configuration, before, &mut findings);
    let expectations = policy.expectations.iter();
    let expectations = expectations.map(|it| it.check(configuration, &mut findings)).collect();

    findings.retain_mut(|finding| {
        let Some(severity) = policy.severity(finding.rule, finding.severity) else { return false };
        finding.severity = severity;
        true
    });
    findings.sort_by(|a, b| (&a.file, a.line, a.rule).cmp(&(&b.file, b.line, b.rule)));

    Ok(Report { findings, expectations, levels: levels::seats_per_level(configuration, before) })
}

fn check_configuration(
    release: Release,
    configuration: &Configuration,
    before: &Configuration,
) -> Result<Vec<Finding>, TooLarge> {
    let prober = Prober::new(configuration);
    let mut findings = objects::check_objects(&prober, release);
    findings.extend(protection::check_vital_traffic(&prober, release));
    let mut ties = ties::PrecedenceTieFinder::new(&prober);
    let mut used_levels = BTreeSet::new();

    for schema in prober.schemas() {
        let is_reached =
            schema.is_built_in() || reach::check_reachable(&prober, schema, &mut findings);
        if is_reached {
            used_levels.insert(schema.level());
        }
        if !schema.is_built_in() {
            values::check_unmatchable_values(&prober, schema, &mut findings);
            gaps::check_coverage(&prober, schema, &mut findings);
            findings.extend(protection::check_schema(&prober, schema));
        }
        findings.extend(ties.check(schema));
        if prober.is_over_budget() {
            return Err(TooLarge(schema.name().to_owned()));
        }
    }

    findings.extend(levels::check_levels(configuration, before, &used_levels));
    Ok(findings)
}

/// Makes a finding a note if the manifests neither define its object nor cause it, because their
/// author cannot fix it. They do cause an error that is only a note without them.
fn excuse_findings_of_base(
    release: Release,
    configuration: &Configuration,
    base: &Configuration,
    findings: &mut [Finding],
) {
    let foreign = findings.iter_mut().filter(|finding| match finding.kind {
        SCHEMA => is_shared(&finding.name, &configuration.objects.schemas, &base.objects.schemas),
        _ => is_shared(&finding.name, &configuration.objects.levels, &base.objects.levels),
    });
    let foreign = Vec::from_iter(foreign);
    if foreign.is_empty() || std::ptr::eq(configuration, base) {
        return;
    }

    let of_base = check_configuration(release, base, base).unwrap_or_default();
    let known: BTreeSet<_> = of_base.iter().map(identity).collect();
    for finding in foreign {
        if known.contains(&identity(finding)) {
            finding.severity = Severity::Note;
            finding.is_of_base = true;
        }
    }
}

/// Whether `objects` have the base's own object of this name, and not one from a manifest.
fn is_shared<T>(
    name: &str,
    objects: &BTreeMap<String, Entry<T>>,
    base: &BTreeMap<String, Entry<T>>,
) -> bool {
    let both = objects.get(name).zip(base.get(name));
    both.is_some_and(|(own, base)| Arc::ptr_eq(&own.object, &base.object))
}

fn identity(finding: &Finding) -> (Rule, Severity, &'static str, String, String) {
    (finding.rule, finding.severity, finding.kind, finding.name.clone(), finding.field.clone())
}
