//! The command line of `cargo conformance` and `apiserver-conformance`.

use std::num::{NonZeroU16, NonZeroUsize};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use super::check::Area;
use super::record::record;
use super::subject::{Subject, Version};
use super::{Plan, Progress};
use crate::error::Error;
use crate::output::{print_error, print_line};
use crate::replay::Tool;

/// Check an API server against Kubernetes, and report the results by area.
///
/// It starts every server that it checks, with temporary data. It exits with 1 if a check fails,
/// and with 2 if the checks cannot run.
#[derive(Debug, clap::Args)]
pub struct Command {
    /// Run only these areas.
    #[arg(long, value_enum, value_delimiter = ',')]
    area: Vec<Area>,
    /// Run only the checks whose name contains this text. With --record, only such case files.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    only: String,
    /// Print the area and the name of each selected check, and start no server. A run skips those
    /// that do not apply to its server.
    #[arg(long, conflicts_with_all = ["junit", "record"])]
    list: bool,
    /// Also write the results to this file as JUnit XML.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Show every failure in full, and name every skipped check.
    #[arg(long, short)]
    verbose: bool,
    /// Check this build of this project's server. By default, apiserver-conformance checks the
    /// apiserver in its own folder, and cargo conformance builds one.
    #[arg(long, value_name = "BINARY")]
    server_binary: Option<PathBuf>,
    /// Check kube-apiserver, or another program that takes its flags.
    #[arg(long, value_name = "BINARY", conflicts_with = "server_binary")]
    kube_apiserver: Option<PathBuf>,
    /// The etcd for --kube-apiserver. By default the one in the same folder, or else on the PATH.
    #[arg(long, value_name = "BINARY", requires = "kube_apiserver")]
    etcd: Option<PathBuf>,
    /// The Kubernetes version to expect, such as 1.34. By default the one that the server reports.
    /// This project's server is started as that version.
    #[arg(long, value_name = "VERSION")]
    kubernetes_version: Option<Version>,
    /// Record the responses of --kube-apiserver as the expected ones, instead of checking them.
    #[arg(long, requires = "kube_apiserver")]
    #[arg(conflicts_with_all = ["junit", "kubernetes_version", "server_binary", "wait"])]
    record: bool,
    /// How many servers run at the same time.
    #[arg(long, default_value = "6")]
    jobs: NonZeroUsize,
    /// How long a scenario waits for a controller, a cache or a watch.
    #[arg(long, value_name = "SECONDS", default_value = "60")]
    wait: NonZeroU16,
}

impl Command {
    /// Runs the command. `default_server` finds this project's server, if no option names a server.
    ///
    /// # Errors
    ///
    /// If the checks cannot run. A failed check gives exit code 1 instead.
    pub fn run(
        &self,
        default_server: impl FnOnce() -> Result<PathBuf, Error>,
    ) -> Result<ExitCode, Error> {
        let patience = Duration::from_secs(self.wait.get().into());
        let plan =
            Plan { areas: self.area.clone(), only: self.only.clone(), jobs: self.jobs, patience };
        if self.list {
            for (area, name) in super::list(&plan)? {
                print_line(&format!("{area:<24}{name}"));
            }
            return Ok(ExitCode::SUCCESS);
        }

        let progress = Progress::new(self.junit.clone(), self.verbose)?;
        self.check_settings(&plan)?;

        let subject = self.subject(default_server);
        if subject.as_ref().is_err_and(|why| why.to_string().contains("unknown flag: --data-dir")) {
            print_error("For a program that takes kube-apiserver's flags, use --kube-apiserver.");
        }
        let subject = subject?;

        if self.record {
            print_error(&format!("Recording {subject}"));
            let summary = record(&subject, &plan)?;
            print_line(&summary.to_string());
            return Ok(ExitCode::from(u8::from(!summary.is_complete())));
        }

        print_error(&format!("Checking {subject}"));
        let is_success = super::run(&subject, &plan, &progress)?;
        Ok(ExitCode::from(u8::from(!is_success)))
    }

    /// Tells the user of settings that would not have the intended effect.
    fn check_settings(&self, plan: &Plan) -> Result<(), Error> {
        if self.etcd.is_some() && self.server_binary.is_some() {
            print_error("--etcd has no effect with --server-binary.");
        }
        if self.record && self.verbose {
            print_error("--verbose has no effect with --record.");
        }
        if std::env::var_os("APISERVER_FLAGS").is_some() {
            print_error("APISERVER_FLAGS is ignored. To add flags, give --server-binary a script.");
        }
        match std::env::var_os("KUBECTL") {
            Some(path) if plan.includes(Area::Kubectl) && Tool::find().is_none() => {
                Err(Error::Program {
                    program: format!("KUBECTL={}", path.to_string_lossy()),
                    why: "does not exist, or does not report a version as kubectl does".to_owned(),
                })
            }
            _ => Ok(()),
        }
    }

    fn subject(
        &self,
        default_server: impl FnOnce() -> Result<PathBuf, Error>,
    ) -> Result<Subject, Error> {
        if let Some(binary) = &self.kube_apiserver {
            return Subject::other(binary, self.etcd.as_deref(), self.kubernetes_version);
        }
        let binary = self.server_binary.clone().map_or_else(default_server, Ok)?;
        Subject::ours(binary, self.kubernetes_version)
    }
}
