//! The names of failed tests in the output of go, gotestsum, Ginkgo, pytest, unittest and cargo.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

static COLOUR: LazyLock<Regex> = LazyLock::new(|| pattern(r"\x1b\[[0-9;]*[A-Za-z]"));
static GO: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?:--- FAIL:|^=== FAIL: \S+) (\S+) \([0-9.]+s\)"));
static SPEC: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^\[(?:FAIL|Fail|PANICKED!|Panic!|TIMEDOUT|Timeout\.\.\.)\] (.+)"));
static OTHERS: LazyLock<[Regex; 3]> = LazyLock::new(|| {
    [
        r"^(?:FAILED|ERROR) (\S+\.py(?:::[^\s\[]+(?:\[.*?\])?)?)(?: - |$)",
        r"^(?:FAIL|ERROR): \w+ \(([\w.]+)\)",
        r"^---- (\S+) stdout ----$",
    ]
    .map(pattern)
});

#[expect(clippy::expect_used, reason = "the patterns are constants")]
fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a valid pattern")
}

/// Reads the output line by line.
#[derive(Default)]
pub(super) struct Failures {
    tests: BTreeSet<String>,
    /// Ginkgo has the same labels before error messages, but names specs only in its summary.
    is_in_summary: bool,
    /// The next Go test that fails is the one that has run the failed specs.
    follows_specs: bool,
}

impl Failures {
    pub(super) fn read(&mut self, line: &str) {
        // `go test -json` wraps each line.
        let event =
            line.starts_with('{').then(|| serde_json::from_str::<Value>(line).ok()).flatten();
        let line = event.as_ref().and_then(|event| event["Output"].as_str()).unwrap_or(line);
        let line = COLOUR.replace_all(line, "");
        let line = line.trim();
        let name = |pattern: &Regex| Some(pattern.captures(line)?.get(1)?.as_str().to_owned());
        if line.starts_with("Summarizing ") && line.contains(" Failure") {
            (self.is_in_summary, self.follows_specs) = (true, true);
        } else if self.is_in_summary && line.starts_with("Ran ") {
            self.is_in_summary = false;
        } else if let Some(spec) = name(&SPEC).filter(|_| self.is_in_summary) {
            self.tests.insert(spec);
        } else if let Some(test) = name(&GO) {
            self.tests.extend(Some(test).filter(|_| !std::mem::take(&mut self.follows_specs)));
        } else {
            self.tests.extend(OTHERS.iter().find_map(name));
        }
    }

    /// Leaves out a Go test if one of its subtests is named.
    pub(super) fn tests(self) -> BTreeSet<String> {
        let is_parent = |test: &str| {
            let prefix = format!("{test}/");
            self.tests.range(prefix.clone()..).next().is_some_and(|it| it.starts_with(&prefix))
        };
        self.tests.iter().filter(|test| !is_parent(test)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_runner_has_its_failed_tests_named() {
        let ginkgo = "  [TIMEDOUT] A suite timeout occurred\n\x1b[38;5;9m\x1b[1mSummarizing 2 Failures:\x1b[0m\n  \
            \x1b[38;5;9m[FAIL]\x1b[0m \x1b[0mPool \x1b[1m[It] grows\x1b[0m\n  /a_test.go:7\n  \
            [PANICKED!] Pool [It] shrinks\n\nRan 3 of 3 Specs in 1 seconds\n--- FAIL: TestAPIs (1.00s)\n\
            --- FAIL: TestPlain (0.00s)";
        for (output, expected) in [
            (
                "--- FAIL: TestA (0.10s)\n    --- FAIL: TestA/b_c (0.00s)\n--- PASS: TestB (0.00s)",
                "TestA/b_c",
            ),
            (r#"{"Action":"output","Test":"TestA","Output":"--- FAIL: TestA (1.00s)\n"}"#, "TestA"),
            ("=== FAIL: internal/pool TestA (0.51s)\r", "TestA"),
            (ginkgo, "Pool [It] grows|Pool [It] shrinks|TestPlain"),
            (
                "FAILED t/a.py::test_b[x - y] - assert [1] == 2\nERROR t/a.py::T::test_c",
                "t/a.py::T::test_c|t/a.py::test_b[x - y]",
            ),
            ("FAIL: test_a (pool.Tests.test_a)", "pool.Tests.test_a"),
            ("---- pool::grows stdout ----", "pool::grows"),
            ("ERROR Reconciler error\nFAILED to connect\nFAIL\nok  \tpool\t1s", ""),
        ] {
            let mut failures = Failures::default();
            output.split('\n').for_each(|line| failures.read(line));
            assert_eq!(Vec::from_iter(failures.tests()).join("|"), expected, "{output}");
        }
    }
}
