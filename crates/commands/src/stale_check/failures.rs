//! Which tests failed, from the output of go, gotestsum, Ginkgo, pytest, unittest and cargo.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

static COLOUR: LazyLock<Regex> = LazyLock::new(|| pattern(r"\x1b\[[0-9;]*[A-Za-z]"));
static GO: LazyLock<Regex> = LazyLock::new(|| pattern(r"--- FAIL: (\S+) \([0-9.]+s\)"));
static PACKAGE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(?:ok  |FAIL)\t(\S+)"));
static SPEC: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"^\[(?:FAIL|Fail|PANICKED!|Panic!|ABORTED|TIMEDOUT|Timeout\.\.\.)\] (.+)")
});
static OTHERS: LazyLock<[Regex; 4]> = LazyLock::new(|| {
    [
        r"^=== FAIL: \S+ (\S+) \([0-9.]+s\)",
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

/// Collects the failed tests from a suite's output, line by line.
#[derive(Default)]
pub(super) struct Failures {
    tests: BTreeSet<String>,
    /// For each Go package, whether all of its results came from Go's test cache.
    is_cached: BTreeMap<String, bool>,
    /// The state of each package, because `go test -json` interleaves the lines of packages.
    progress: BTreeMap<String, PackageState>,
}

/// What one Go package has printed so far.
#[derive(Default)]
struct PackageState {
    /// Whether Ginkgo's summary is being read. Outside it, `[FAIL]` labels an error, not a spec.
    is_in_summary: bool,
    /// Whether the next failed Go test only wraps the failed Ginkgo specs, and so is not listed.
    follows_specs: bool,
    has_failed_test: bool,
}

impl Failures {
    pub(super) fn read(&mut self, line: &str) {
        // `go test -json` wraps each line.
        let event =
            line.starts_with('{').then(|| serde_json::from_str::<Value>(line).ok()).flatten();
        let field = |name: &str| event.as_ref().and_then(|event| event[name].as_str());
        let line = COLOUR.replace_all(field("Output").unwrap_or(line), "");
        let line = line.trim();

        let progress =
            self.progress.entry(field("Package").unwrap_or_default().into()).or_default();
        let name = |pattern: &Regex| Some(pattern.captures(line)?.get(1)?.as_str().to_owned());

        if let Some(package) = name(&PACKAGE) {
            // A package that fails without a failed test did not build, crashed or timed out.
            if !std::mem::take(progress).has_failed_test && line.starts_with("FAIL") {
                self.tests.insert(format!("{package} (the package)"));
            }
            *self.is_cached.entry(package).or_insert(true) &= line.contains("\t(cached)");
        } else if line.starts_with("Ginkgo ran ") {
            *progress = PackageState::default();
        } else if line.starts_with("Summarizing ") && line.contains(" Failure") {
            progress.is_in_summary = true;
            progress.follows_specs = true;
        } else if progress.is_in_summary && line.starts_with("Ran ") {
            progress.is_in_summary = false;
        } else if let Some(spec) = name(&SPEC).filter(|_| progress.is_in_summary) {
            self.tests.insert(spec);
        } else if let Some(test) = name(&GO) {
            progress.has_failed_test = true;
            if !std::mem::take(&mut progress.follows_specs) {
                self.tests.insert(test);
            }
        } else {
            self.tests.extend(OTHERS.iter().find_map(name));
        }
    }

    /// The number of Go packages whose tests did not run, because their results were cached.
    pub(super) fn cached_packages(&self) -> usize {
        self.is_cached.values().filter(|is_cached| **is_cached).count()
    }

    /// The failed tests. A Go test is left out if one of its subtests is listed.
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
            (
                "--- FAIL: TestA (0.10s)\nFAIL\ta/b\t1s\npanic: x\nFAIL\ta\t1s\nFAIL\ta/c [build failed]",
                "TestA|a (the package)|a/c (the package)",
            ),
            (
                r#"{"Package":"a","Output":"Summarizing 1 Failure:\n"}
{"Package":"b","Output":"--- FAIL: TestB (1.00s)\n"}
{"Package":"c","Output":"FAIL\tc\t1s\n"}
{"Package":"a","Output":"  [FAIL] Pool\n"}
{"Package":"a","Output":"--- FAIL: TestAPIs (1.00s)\n"}"#,
                "Pool|TestB|c (the package)",
            ),
            ("Summarizing 1 Failure:\nGinkgo ran 1 suite\n--- FAIL: TestA (0s)", "TestA"),
            ("Summarizing 1 Failure:\n=== FAIL: pool TestA (0s)", "TestA"),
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
            for line in output.split('\n') {
                failures.read(line);
            }
            assert_eq!(Vec::from_iter(failures.tests()).join("|"), expected, "{output}");
        }
    }
}
