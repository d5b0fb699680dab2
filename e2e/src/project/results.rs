//! Reads the output of `go test -v`, with Ginkgo's summaries.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use crate::normalise::compile;

static COLOURS: LazyLock<Regex> = LazyLock::new(|| compile(r"\x1b\[[0-9;]*m"));
static TEST: LazyLock<Regex> = LazyLock::new(|| compile(r"^\s*--- (PASS|FAIL): (\S+)"));
static PACKAGE: LazyLock<Regex> = LazyLock::new(|| compile(r"^(ok  |FAIL)\t(\S+)"));
static FAILED_SPEC: LazyLock<Regex> =
    LazyLock::new(|| compile(r"^\s*\[(FAIL|PANICKED!|TIMEDOUT)\] (.*\[.*)"));
static SPECS: LazyLock<Regex> = LazyLock::new(|| compile(r"-- (\d+) Passed \|"));

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TestResult {
    Passed,
    Failed,
}

/// Returns each test's result by name, and the number of Ginkgo specs that passed. Ginkgo names
/// only the specs that fail.
pub(super) fn read(output: &str) -> (BTreeMap<String, TestResult>, usize) {
    let mut verdicts = BTreeMap::new();
    let mut of_package = Vec::new();
    let mut specs = 0;
    for line in COLOURS.replace_all(output, "").lines() {
        if let Some(found) = TEST.captures(line).or_else(|| FAILED_SPEC.captures(line)) {
            let verdict = if &found[1] == "PASS" { TestResult::Passed } else { TestResult::Failed };
            of_package.push((found[2].to_owned(), verdict));
        } else if let Some(found) = PACKAGE.captures(line) {
            let package = &found[2];
            verdicts.extend(
                of_package.drain(..).map(|(name, verdict)| (format!("{package} {name}"), verdict)),
            );
            if &found[1] == "FAIL" {
                verdicts.insert(package.to_owned(), TestResult::Failed);
            }
        } else if let Some(found) = SPECS.captures(line) {
            specs += found[1].parse().unwrap_or(0);
        }
    }
    verdicts.extend(of_package);
    (verdicts, specs)
}

#[cfg(test)]
mod tests {
    use super::TestResult::{Failed, Passed};

    #[test]
    fn tests_of_equal_names_are_told_apart_by_their_packages() {
        let output = "--- PASS: TestA (0s)\nok  \ta\t1s\n  \x1b[31m[FAIL]\x1b[0m Lamp [It] shines\n\
                      FAIL! -- 7 Passed | 1 Failed\n--- FAIL: TestA (0s)\nFAIL\nFAIL\tb\t1s\n";
        let expected = [
            ("a TestA", Passed),
            ("b", Failed),
            ("b Lamp [It] shines", Failed),
            ("b TestA", Failed),
        ];
        assert_eq!(
            super::read(output),
            (expected.map(|(name, verdict)| (name.to_owned(), verdict)).into(), 7)
        );
    }
}
