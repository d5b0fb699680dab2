//! `e2e conformance`, which is also `cargo conformance`.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;

use e2e::internal::conformance::{self, Area, Plan, Program, Subject, Version};
use e2e::{Error, binary};

use super::{print_error, print_line};

/// Check an API server against Kubernetes, and report the results by area.
///
/// It starts every server that it checks, with temporary data. It exits with 1 if a check fails,
/// and with 2 if the checks cannot run.
#[derive(Debug, clap::Args)]
pub(crate) struct Conformance {
    /// Run only these areas.
    #[arg(long, value_enum, value_delimiter = ',')]
    area: Vec<Area>,
    /// Run only the checks whose name contains this text. With --record, only such case files.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    only: String,
    /// Also write the results to this file as JUnit XML.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Show every failure in full, and name every skipped check.
    #[arg(long, short)]
    verbose: bool,
    /// Check this build of this project's server, instead of building one.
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
    #[arg(conflicts_with_all = ["junit", "kubernetes_version"])]
    record: bool,
    /// How many servers run at the same time.
    #[arg(long, default_value = "6")]
    jobs: NonZeroUsize,
}

impl Conformance {
    pub(crate) fn run(&self) -> Result<ExitCode, Error> {
        // An unusable path should fail now, and an old report must not pass for a new one.
        self.write_junit("")?;
        let subject = Subject::identify(self.program()?, self.kubernetes_version);
        if subject.as_ref().is_err_and(|why| why.to_string().contains("unknown flag: --data-dir")) {
            print_error("For a program that takes kube-apiserver's flags, use --kube-apiserver.");
        }
        let subject = subject?;
        let plan = Plan { areas: self.area.clone(), only: self.only.clone(), jobs: self.jobs };
        if self.record {
            print_error(&format!("Recording {subject}"));
            let summary = conformance::record(&subject, &plan)?;
            print_line(&summary.to_string());
            return Ok(ExitCode::from(u8::from(!summary.is_complete())));
        }
        print_error(&format!("Checking {subject}"));
        let report = conformance::run(&subject, &plan)?;
        print_line(&report.text(self.verbose));
        self.write_junit(&report.junit())?;
        Ok(ExitCode::from(u8::from(!report.is_success())))
    }

    fn program(&self) -> Result<Program, Error> {
        if let Some(binary) = &self.kube_apiserver {
            return Program::other(binary, self.etcd.as_deref());
        }
        if let Some(binary) = &self.server_binary {
            return Ok(Program::Ours(binary.clone()));
        }
        print_error("Building the server, unless it is up to date");
        binary::server().map(Program::Ours)
    }

    fn write_junit(&self, xml: &str) -> Result<(), Error> {
        let Some(path) = &self.junit else { return Ok(()) };
        std::fs::write(path, xml).map_err(|source| Error::File { path: path.clone(), source })
    }
}
