//! Runs another project's envtest suite on this server and on kube-apiserver, and compares the
//! results.

mod meter;
mod results;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fmt;
use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::error::Error;
use crate::harness::{Folder, Process, handles_interrupts};
use meter::Meter;
use results::TestResult;

const SAMPLE_PERIOD: Duration = Duration::from_millis(100);
/// Environment variables that are removed, because they would make envtest use other programs or a
/// real cluster.
const OVERRIDES: [&str; 3] =
    ["TEST_ASSET_KUBE_APISERVER", "TEST_ASSET_ETCD", "USE_EXISTING_CLUSTER"];

/// A project's tests.
#[derive(Debug)]
pub struct Project {
    /// The working directory of the command.
    pub checkout: PathBuf,
    /// The program that runs the tests.
    pub program: OsString,
    /// The program's arguments.
    pub arguments: Vec<OsString>,
}

/// One run of the tests.
#[derive(Debug)]
pub struct Run {
    verdicts: BTreeMap<String, TestResult>,
    specs: usize,
    servers: Meter,
}

impl Project {
    /// Runs the tests with `assets` as `KUBEBUILDER_ASSETS`, and keeps their output in `log`.
    ///
    /// # Errors
    ///
    /// If the command cannot be started, or never starts a server from `assets`.
    pub fn run(&self, assets: &Path, log: &Path) -> Result<Run, Error> {
        let failed = |why: String| Error::program(self.program.to_string_lossy(), why);
        let output = File::create(log).map_err(Error::file(log))?;
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).current_dir(&self.checkout).env("KUBEBUILDER_ASSETS", assets);
        command
            .stdin(Stdio::null())
            .stderr(output.try_clone().map_err(Error::file(log))?)
            .stdout(output);
        let command = OVERRIDES.iter().fold(&mut command, Command::env_remove);

        let mut servers = Meter::new(assets);
        // After an interrupt, the cleanup finds envtest's servers as descendants of the test
        // process. A separate process group keeps Ctrl-C from ending that process first.
        if handles_interrupts() {
            command.process_group(0);
        }

        let mut temporary = Folder::new()?;
        command.env("TMPDIR", temporary.path());
        let process = Process::spawn(command).map_err(|why| failed(why.to_string()))?;
        let status = loop {
            if let Some(status) = process.wait(Duration::ZERO) {
                break status;
            }
            servers.sample(assets);
            std::thread::sleep(SAMPLE_PERIOD);
        };

        // Remove the folder only if it is empty. The user may need files that the tests have left,
        // such as the logs of a failure.
        let _unless_used = std::fs::remove_dir(temporary.keep());
        if servers.peak_kilobytes == 0 {
            return Err(failed(format!(
                "started no server from KUBEBUILDER_ASSETS; see {}",
                log.display()
            )));
        }

        let output = std::fs::read(log).map_err(Error::file(log))?;
        let (mut verdicts, specs) = results::read(&String::from_utf8_lossy(&output));
        if !status.success() {
            verdicts.insert("the command".to_owned(), TestResult::Failed);
        }
        Ok(Run { verdicts, specs, servers })
    }
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |verdict| self.verdicts.values().filter(|each| **each == verdict).count();
        write!(
            f,
            "{} tests and {} Ginkgo specs passed, {} failures; the servers took {:.1} s of processor time and {} MB",
            count(TestResult::Passed),
            self.specs,
            count(TestResult::Failed),
            self.servers.processor_time().as_secs_f64(),
            self.servers.peak_kilobytes / 1000
        )
    }
}

/// A line for each test that fails more often on one server than on the other.
#[must_use]
pub fn differences(reference: &[Run], candidate: &[Run]) -> Vec<String> {
    let names: BTreeSet<_> =
        reference.iter().chain(candidate).flat_map(|run| run.verdicts.keys()).collect();
    let line = |name: &String| {
        let fails = |run: &&Run| run.verdicts.get(name) == Some(&TestResult::Failed);
        let [there, here] = [reference, candidate].map(|runs| runs.iter().filter(fails).count());
        (there != here).then(|| {
            format!(
                "{name}: fails in {here} of {} runs here, in {there} on kube-apiserver",
                candidate.len()
            )
        })
    };
    names.into_iter().filter_map(line).collect()
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    /// What a script prints when it is run as a project's tests.
    fn printed_by(script: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        let project = Project {
            checkout: folder.path().to_owned(),
            program: "sh".into(),
            arguments: vec!["-c".into(), script.into()],
        };
        let log = folder.path().join("log");
        let _has_no_server = project.run(folder.path(), &log).unwrap_err();
        std::fs::read_to_string(log).unwrap().trim().to_owned()
    }

    #[test]
    fn ctrl_c_reaches_the_tests_of_a_library_user() {
        let own_group = rustix::process::getpgrp().as_raw_nonzero().to_string();
        assert_eq!(printed_by("cut -d' ' -f5 /proc/$$/stat"), own_group);
    }

    #[test]
    fn the_temporary_folder_stays_only_if_the_tests_have_left_files() {
        assert!(!Path::new(&printed_by("echo $TMPDIR")).exists());
        let file = PathBuf::from(printed_by("mktemp"));
        std::fs::remove_file(&file).unwrap();
        std::fs::remove_dir(file.parent().unwrap()).unwrap();
    }
}
