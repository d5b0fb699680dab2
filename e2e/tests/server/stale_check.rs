//! The exit codes, output and cleanup of `apiserver stale-check`, with shell scripts as the test
//! suites. `e2e/clients/envtest` tests it with a real controller.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, Stdio};

use e2e::os::{self, Signal};
use eventually::{skip_without, wait_for};
use tempfile::TempDir;

use crate::support::{server_binary, with_default_signals};
use crate::wait_for_exit;

/// A shell command that starts its own server, which receives one write.
const WRITE: &str = r#"echo '{apiVersion: v1, kind: Namespace, metadata: {name: a}}' |
    "$APISERVER_BINARY" run --load=- -- true"#;
const NOTHING_HELD: &str = "nothing was checked: --watch-lag=owned=300ms,builtin=300ms held no \
    event from a watch; add the resources that your controller watches, as in \
    --watch-lag=owned=300ms,builtin=300ms,widgets=300ms";
const IS_LAGGING: &str = r#"echo "$APISERVER_FLAGS" | grep -q watch-lag"#;

/// A project directory, and a directory for `HOME` and `TMPDIR` that must be left empty.
struct Project {
    root: TempDir,
    home: TempDir,
}

impl Project {
    fn new() -> Self {
        Self { root: tempfile::tempdir().unwrap(), home: tempfile::tempdir().unwrap() }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = with_default_signals(server_binary());
        command.arg("stale-check").args(arguments).current_dir(&self.root);
        command.env("HOME", self.home.path()).env("TMPDIR", self.home.path());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Waits for `child`, and asserts that the home directory is empty. Returns the exit code (or
    /// the negated signal number), standard output (the report) and standard error.
    fn finish(&self, child: Child) -> (i32, String, String) {
        let output = child.wait_with_output().unwrap();
        let left: Vec<_> = self.home.path().read_dir().unwrap().collect();
        assert!(left.is_empty(), "{left:?}");
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let code = output.status.code().unwrap_or_else(|| -output.status.signal().unwrap());
        (code, text(output.stdout), text(output.stderr))
    }

    fn check(&self, arguments: &[&str]) -> (i32, String, String) {
        self.finish(self.command(arguments).spawn().unwrap())
    }
}

#[test]
#[ignore = "slow: runs several whole checks"]
fn an_inconclusive_check_reports_the_reason() {
    let fails = "the command fails without lag (exit code 7)";
    for (script, expected, text, runs) in [
        ("true", 4, "nothing was checked: no server of ours", 1),
        ("exit 7", 3, fails, 1),
        (WRITE, 4, NOTHING_HELD, 2),
        (&format!("{WRITE}; exit 7"), 3, fails, 2),
    ] {
        let script = format!("echo output; {script}");
        let (code, report, output) = Project::new().check(&["--", "sh", "-c", &script]);
        assert_eq!((code, output.matches("output\n").count()), (expected, runs), "{output}");
        assert!(report.contains(text), "{report}");
    }
}

#[test]
fn kept_runs_give_the_same_report_and_are_never_replaced() {
    let project = Project::new();
    let script = format!(
        "{WRITE}; echo '--- FAIL: TestAlways (0s)'; {IS_LAGGING} && echo '--- FAIL: TestRacy (0s)'; exit 1"
    );
    let arguments = ["--keep", "it's kept", "--", "sh", "-c", &script];
    let (code, report, _) = project.check(&arguments);
    assert!(
        report.ends_with("  TestAlways\ntests that fail only with lag:\n  TestRacy\n"),
        "{report}"
    );
    let (refused, _, error) = project.check(&arguments);
    assert!(refused == 2 && error.contains("holds an earlier run"), "{error}");
    assert_eq!(project.check(&["--from", "it's kept"]), (code, report, String::new()));

    let record = project.root.path().join("it's kept/with-lag/a.jsonl");
    fs::write(&record, "{\"fact\":\n").unwrap();
    let (code, _, error) = project.check(&["--from", "it's kept"]);
    assert!(code == 2 && error.contains("a.jsonl, line 1: "), "{error}");
    fs::write(&record, "{\"fact\":").unwrap();
    assert_eq!(project.check(&["--from", "it's kept"]).0, 3, "a kill may cut a line short");
}

#[test]
fn a_failure_with_lag_alone_has_its_own_code_and_the_users_cluster_is_out_of_reach() {
    let project = Project::new();
    let script = format!(
        r#"{WRITE}; grep -q 127.0.0.1 "$KUBECONFIG" && echo "[$KUBE_HOST] $GOFLAGS ${{APISERVER_FLAGS%% *}}"; ! {IS_LAGGING}"#
    );
    let mut command = project.command(&["--", "sh", "-c", &script]);
    command.envs([("KUBECONFIG", "own"), ("KUBE_HOST", "own"), ("GOFLAGS", "-race")]);
    let (code, report, output) =
        project.finish(command.env("APISERVER_FLAGS", "-v=0").spawn().unwrap());

    assert!(code == 5 && report.contains("the command fails only with lag"), "{report}");
    assert_eq!(output.matches("[] -race -v=0\n").count(), 2, "{output}");
}

#[test]
fn a_makefile_gets_its_release_and_installs_nothing() {
    if skip_without("make") {
        return;
    }

    let project = Project::new();
    let makefile = "ENVTEST = bin/setup-envtest\n\
        outer:\n\t@$(MAKE) -s test\n\
        test: $(ENVTEST)\n\
        \t@cat $(shell $(ENVTEST) use $(VERSION) --bin-dir bin -p path)/emulated-version\n\
        \t@cat $$(dirname $$TEST_ASSET_KUBE_APISERVER)/emulated-version\n\
        \t@setup-envtest use -p env >/dev/null && echo $(MAKEFILE_LIST)\n\
        $(ENVTEST): always\n\ttouch installed\n\
        .PHONY: always\n";
    fs::write(project.root.path().join("Makefile"), makefile).unwrap();
    for (asked, served) in [("1.34.x", "1.34"), ("1.29.0", "1.33")] {
        let (_, _, output) = project.check(&["--", "make", &format!("VERSION={asked}")]);
        assert!(output.contains(&format!("\n{served}\n{served}\nMakefile\n")), "{output}");
        assert_eq!(project.root.path().read_dir().unwrap().count(), 1);
    }
}

#[test]
#[ignore = "slow: waits for the interrupted suite to end"]
fn an_interruption_ends_all_of_the_suite_and_leaves_no_file() {
    for (signal, expected) in [(Signal::INT, -2), (Signal::TERM, 143)] {
        let project = Project::new();
        let script = r#"touch "$TMPDIR/left"; sleep 600 & echo $!; wait"#;
        let mut child = project.command(&["--", "sh", "-c", script]).spawn().unwrap();
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
        let sleeper = lines.find_map(|line| line.parse().ok()).unwrap();
        os::kill(child.id(), signal).unwrap();
        assert!(lines.last().unwrap().starts_with("Error: interrupted"));
        assert_eq!(project.finish(child), (expected, String::new(), String::new()));
        assert!(!os::is_running(sleeper));
    }
}

#[test]
fn a_kill_ends_the_suite_too_and_leaves_no_file() {
    let project = Project::new();
    // `stale-check` copies the suite's output only after it has started the guard that cleans up
    // after a kill, so the kill below cannot come too early.
    let mut child = project.command(&["--", "sh", "-c", "echo $$; sleep 600"]).spawn().unwrap();
    let lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let suite = lines.map(Result::unwrap).find_map(|line| line.parse().ok()).unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    wait_for_exit(suite);
    let files = || Vec::from_iter(project.home.path().read_dir().unwrap());
    wait_for("the removal of all files").until(files, Vec::is_empty);
}

#[test]
fn a_suite_that_the_terminal_stops_is_an_error() {
    let (code, _, error) = Project::new().check(&["--", "sh", "-c", "kill -TTIN 0"]);
    assert!(code == 2 && error.contains("asked the terminal for input"), "{error}");
}

#[test]
fn a_partial_check_is_not_clean() {
    let object = r#""object":{"resource":"pods","name":"a","uid":"1"}"#;
    let write = &format!(r#"{{"fact":"write","at":1,"outcome":"created",{object}}}"#);
    let held =
        &format!("{write}\n{}{object}}}", r#"{"fact":"held","at":1,"until":2,"event":"ADDED","#);
    let truncated = &format!("{held}\n{}", r#"{"fact":"truncated"}"#);

    for (records, output, expected, text) in [
        (&[held, write][..], "ok  \ta\t1s\nok  \ta\t(cached)", 0, "on 1 of 2 servers, "),
        (&[held], "", 4, "2 servers received writes without lag, but 1 with it"),
        (&[held, held], "ok  \ta\t1s\nok  \tb\t(cached)", 4, "Go took results from its cache"),
        (&[held, truncated], "", 4, "record is truncated"),
    ] {
        let project = Project::new();
        for (name, records) in [("without-lag", &[write, write][..]), ("with-lag", records)] {
            let folder = project.root.path().join(name);
            fs::create_dir(&folder).unwrap();
            fs::write(folder.join("ending.json"), r#"{"exitCode":0,"lag":"1s"}"#).unwrap();
            fs::write(folder.join("output.txt"), output).unwrap();
            for (index, record) in records.iter().enumerate() {
                fs::write(folder.join(format!("{index}.jsonl")), format!("{record}\n")).unwrap();
            }
        }

        let (code, report, error) = project.check(&["--from=."]);
        assert!(code == expected && report.contains(text), "{code} {report} {error}");
    }
}

#[test]
fn a_bad_command_line_runs_nothing() {
    let project = Project::new();
    for (arguments, flags, expected, text) in [
        (&["make", "test"][..], "", 2, "The command goes after"),
        (&["--watch-lag=300", "--", "true"], "", 2, "missing unit"),
        (&["--", "true"], "--watch-lag=1s", 2, "APISERVER_FLAGS must not have --watch-lag"),
        (&["--from=a", "--", "true"], "", 2, "cannot be used with"),
        (&["--from=a"], "", 2, "holds no finished run"),
        (&["--", "no-such-program"], "", 127, "cannot run \"no-such-program\""),
    ] {
        let child = project.command(arguments).env("APISERVER_FLAGS", flags).spawn().unwrap();
        let (code, _, error) = project.finish(child);
        assert!(code == expected && error.contains(text), "{code} {error}");
    }
}
