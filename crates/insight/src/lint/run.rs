//! Runs every check.

use std::collections::BTreeSet;

use features::Release;

use super::prober::Prober;
use super::{Policy, Report, TooLarge, gaps, levels, objects, protection, reach, ties, values};
use crate::Configuration;

/// Lints `configuration` for the Kubernetes version `release`. `before` is the configuration before
/// the change, and is used to report levels that lose seats.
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
