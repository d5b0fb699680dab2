//! The results as text.

use std::collections::BTreeMap;
use std::fmt;

use super::check::{Area, Check, CheckResult};

// Without `--verbose`, a failed check shows only its first failure, cut to these limits.
const SHOWN_LINES_OF_A_PART: usize = 8;
const SHOWN_CHARACTERS: usize = 240;

/// The results of all checks.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) subject: String,
    pub(super) is_finished: bool,
    checks: Vec<Check>,
}

#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Counts {
    pub(super) passed: usize,
    pub(super) failed: usize,
    pub(super) skipped: usize,
}

impl Counts {
    pub(super) fn of(checks: &[Check]) -> Self {
        let mut counts = Self::default();
        for check in checks {
            match check.verdict {
                CheckResult::Passed => counts.passed += 1,
                CheckResult::Failed(_) => counts.failed += 1,
                CheckResult::Skipped(_) => counts.skipped += 1,
            }
        }
        counts
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} passed, {} failed, {} skipped", self.passed, self.failed, self.skipped)
    }
}

impl Report {
    /// Inserts a check in sorted order, so that the report does not depend on which server was
    /// faster.
    pub(super) fn add(&mut self, check: Check) {
        let place =
            self.checks.partition_point(|it| (it.area, &it.name) <= (check.area, &check.name));
        self.checks.insert(place, check);
    }

    pub(super) fn counts(&self) -> Counts {
        Counts::of(&self.checks)
    }

    /// Whether no check failed, and at least one passed.
    pub(super) fn is_success(&self) -> bool {
        matches!(self.counts(), Counts { failed: 0, passed: 1.., .. })
    }

    /// The reasons for skips, the names of the failed checks, and a table by area.
    pub(super) fn text(&self, verbose: bool) -> String {
        let failed =
            self.checks.iter().filter(|check| matches!(check.verdict, CheckResult::Failed(_)));
        let failed = failed.flat_map(|check| ["Failed ", check.name.as_str(), "\n"]).collect();
        let parts = [self.skips(verbose), failed, self.table(), self.counts().to_string()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn areas(&self) -> impl Iterator<Item = (Area, &[Check])> {
        self.checks.chunk_by(|a, b| a.area == b.area).map(|checks| (checks[0].area, checks))
    }

    fn table(&self) -> String {
        let mut out = format!("{:<24}{:>7}{:>8}{:>9}\n", "area", "passed", "failed", "skipped");
        for (area, checks) in self.areas() {
            let Counts { passed, failed, skipped } = Counts::of(checks);
            out += &format!("{area:<24}{passed:>7}{failed:>8}{skipped:>9}\n");
        }
        out
    }

    fn skips(&self, verbose: bool) -> String {
        let mut by_reason = BTreeMap::<&str, Vec<&str>>::new();
        for check in &self.checks {
            if let CheckResult::Skipped(reason) = &check.verdict {
                by_reason.entry(reason).or_default().push(&check.name);
            }
        }
        let mut out = String::new();
        for (reason, names) in by_reason {
            let which = match names.as_slice() {
                [name] => (*name).to_owned(),
                _ if verbose => names.join(", "),
                _ => format!("{} checks", names.len()),
            };
            out += &format!("Skipped {which}: {reason}\n");
        }
        out
    }
}

/// The text to print for a failed check; `None` if the check did not fail.
pub(super) fn failure_text(check: &Check, verbose: bool) -> Option<String> {
    let CheckResult::Failed(failures) = &check.verdict else { return None };
    let all: Vec<_> = failures.iter().map(ToString::to_string).collect();
    let first = shortened(all.first()?);
    let mut details = all.join("\n");
    if !verbose && first != details {
        details = first + "  --verbose shows all of it.\n";
    }
    Some(format!("FAILED {} ({})\n{details}", check.name, check.area))
}

/// Truncates long lines, and limits the number of lines of a failure's request, expected and actual
/// parts.
fn shortened(failure: &str) -> String {
    let mut out = String::new();
    let mut lines_in_part = 0;
    for line in failure.lines() {
        let continues_part = line.starts_with("   ");
        lines_in_part = if continues_part { lines_in_part + 1 } else { 0 };
        if lines_in_part < SHOWN_LINES_OF_A_PART {
            let mut characters = line.chars();
            out.extend(characters.by_ref().take(SHOWN_CHARACTERS));
            out += if characters.next().is_some() { "…\n" } else { "\n" };
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::super::check::Failure;
    use super::super::junit;
    use super::*;

    fn report(checks: Vec<(Area, &str, CheckResult)>) -> Report {
        let mut report = Report { subject: "a <server>".to_owned(), ..Report::default() };
        for (area, name, verdict) in checks {
            report.add(Check::run(area, name.into(), || verdict));
        }
        report
    }

    fn mixed() -> Report {
        let failure = Failure::new("GET /x\nAccept: \"a\"", "/status = 429", "/status = 200\u{1}");
        report(vec![
            (Area::Kubectl, "k/a", CheckResult::Skipped("needs kubectl".to_owned())),
            (Area::Watches, "w/a", CheckResult::Passed),
            (Area::Kubectl, "k/b", CheckResult::Skipped("needs kubectl".to_owned())),
            (Area::Watches, "w/b", CheckResult::Failed(vec![failure])),
        ])
    }

    #[test]
    fn the_text_has_failures_reasons_and_a_row_for_each_area() {
        let expected = "\
Skipped 2 checks: needs kubectl

Failed w/b

area                     passed  failed  skipped
watches                       1       1        0
kubectl                       0       0        2

1 passed, 1 failed, 2 skipped";
        assert_eq!(mixed().text(false), expected);
        assert!(mixed().text(true).contains("Skipped k/a, k/b: needs kubectl"));
    }

    #[test]
    fn a_long_failure_keeps_all_three_parts() {
        let failure = Failure::new("line\n".repeat(100), "x".repeat(1000), "y");
        let check = Check::run(Area::Kinds, "a".into(), || CheckResult::Failed(vec![failure]));
        let text = failure_text(&check, false).unwrap();
        assert!(text.len() < 700 && text.contains("x…\n  actual:   y\n  --verbose"), "{text}");
        assert!(failure_text(&check, true).unwrap().len() > 2000);
    }

    #[test]
    fn a_run_succeeds_only_if_something_passed_and_nothing_failed() {
        assert!(!mixed().is_success());
        assert!(!report(vec![(Area::Kinds, "a", CheckResult::Skipped("why".into()))]).is_success());
        assert!(report(vec![(Area::Kinds, "a", CheckResult::Passed)]).is_success());
    }

    #[test]
    fn junit_has_a_suite_for_each_area_and_escapes_text() {
        let xml = String::from_utf8(junit::document(&mixed()).unwrap()).unwrap();
        for part in [
            r#"<testsuites name="a &lt;server&gt;">"#,
            r#"<testsuite name="watches" tests="2" failures="1" errors="0" skipped="0" time="#,
            r#"<skipped message="needs kubectl">"#,
            "Accept: &quot;a&quot;",
            "/status = 200\u{fffd}\n</failure>",
        ] {
            assert!(xml.contains(part), "{part} in {xml}");
        }
    }
}
