//! The results as text.

use std::collections::BTreeMap;

use super::check::{Area, Check, Verdict};
use super::junit;

/// Without `--verbose`, the report shows this many failed checks, each with its first failure.
const SHOWN_CHECKS: usize = 5;
const SHOWN_LINES_OF_A_PART: usize = 8;
const SHOWN_CHARACTERS: usize = 240;

/// The results of all checks.
#[derive(Debug)]
pub struct Report {
    subject: String,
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
                Verdict::Passed => counts.passed += 1,
                Verdict::Failed(_) => counts.failed += 1,
                Verdict::Skipped(_) => counts.skipped += 1,
            }
        }
        counts
    }
}

impl Report {
    pub(super) fn new(subject: String, mut checks: Vec<Check>) -> Self {
        checks.sort_by_key(|check| check.area);
        Self { subject, checks }
    }

    /// Whether no check failed, and at least one passed.
    #[must_use]
    pub fn is_success(&self) -> bool {
        let counts = Counts::of(&self.checks);
        counts.failed == 0 && counts.passed > 0
    }

    /// The failures, the reasons for skips, and a table by area.
    #[must_use]
    pub fn text(&self, verbose: bool) -> String {
        let Counts { passed, failed, skipped } = Counts::of(&self.checks);
        let total = format!("{passed} passed, {failed} failed, {skipped} skipped");
        let parts = [self.failures(verbose), self.skips(verbose), self.table(), total];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
    }

    /// The results as JUnit XML, with one test suite for each area.
    #[must_use]
    pub fn junit(&self) -> String {
        junit::document(&self.subject, self.areas())
    }

    fn areas(&self) -> impl Iterator<Item = (Area, &[Check])> {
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

    fn failures(&self, verbose: bool) -> String {
        let mut shown = Vec::new();
        let mut is_shortened = false;
        for check in &self.checks {
            let Verdict::Failed(failures) = &check.verdict else { continue };
            if !verbose && shown.len() == SHOWN_CHECKS {
                is_shortened = true;
                break;
            }
            let mut details: Vec<_> = failures.iter().map(ToString::to_string).collect();
            if !verbose {
                let first: Vec<_> = details.first().map(|all| shortened(all)).into_iter().collect();
                is_shortened |= first != details;
                details = first;
            }
            shown.push(format!("FAILED {} ({})\n{}", check.name, check.area, details.join("\n")));
        }
        if is_shortened {
            shown.push("--verbose shows every failure in full.\n".to_owned());
        }
        shown.join("\n")
    }

    fn skips(&self, verbose: bool) -> String {
        let mut by_reason = BTreeMap::<&str, Vec<&str>>::new();
        for check in &self.checks {
            if let Verdict::Skipped(reason) = &check.verdict {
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

/// Cuts long lines, and each of the three parts of a failure if it has many lines.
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
    use super::*;

    fn report(checks: Vec<(Area, &str, Verdict)>) -> Report {
        let check =
            |(area, name, verdict): (_, &str, _)| Check::not_run(area, name.into(), verdict);
        Report::new("a <server>".to_owned(), checks.into_iter().map(check).collect())
    }

    fn mixed() -> Report {
        let failure = Failure::new("GET /x\nAccept: \"a\"", "/status = 429", "/status = 200\u{1}");
        report(vec![
            (Area::Kubectl, "k/a", Verdict::Skipped("needs kubectl".to_owned())),
            (Area::Watches, "w/a", Verdict::Passed),
            (Area::Kubectl, "k/b", Verdict::Skipped("needs kubectl".to_owned())),
            (Area::Watches, "w/b", Verdict::Failed(vec![failure])),
        ])
    }

    #[test]
    fn the_text_has_failures_reasons_and_a_row_for_each_area() {
        let expected = "\
FAILED w/b (watches)
  request:  GET /x
            Accept: \"a\"
  expected: /status = 429
  actual:   /status = 200\u{1}

Skipped 2 checks: needs kubectl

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
        let report = report(vec![(Area::Kinds, "a", Verdict::Failed(vec![failure]))]);
        let text = report.text(false);
        assert!(text.len() < 700 && text.contains("x…\n  actual:   y\n\n--verbose"), "{text}");
        assert!(report.text(true).len() > 2000);
    }

    #[test]
    fn a_run_succeeds_only_if_something_passed_and_nothing_failed() {
        assert!(!mixed().is_success());
        assert!(!report(vec![(Area::Kinds, "a", Verdict::Skipped("why".into()))]).is_success());
        assert!(report(vec![(Area::Kinds, "a", Verdict::Passed)]).is_success());
    }

    #[test]
    fn junit_has_a_suite_for_each_area_and_escapes_text() {
        let xml = mixed().junit();
        for part in [
            r#"<testsuites name="a &lt;server&gt;">"#,
            r#"<testsuite name="watches" tests="2" failures="1" skipped="0" time="0.000">"#,
            r#"<skipped message="needs kubectl"/>"#,
            "Accept: &quot;a&quot;",
            "/status = 200\u{fffd}\n</failure>",
        ] {
            assert!(xml.contains(part), "{part} in {xml}");
        }
    }
}
