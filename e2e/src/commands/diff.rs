//! `e2e diff`

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use e2e::bench::Baseline;
use e2e::diff::metrics::{self, Observed};
use e2e::diff::{self, KubeApiserver, Plan, identities, sequences};
use e2e::diff::{Oracle, Reviews, diff_applies};
use e2e::harness::Folder;
use e2e::{Error, binary};

use super::print_line;

/// Starts the server and a kube-apiserver, sends both the same mutants of valid objects, and
/// reports where they differ. Exits with 1 if they do.
#[derive(Debug, clap::Args)]
pub(crate) struct Diff {
    /// The kube-apiserver to compare with.
    #[arg(long, required_unless_present = "oracle")]
    kube_apiserver: Option<PathBuf>,
    /// Compare only CRDs and custom resources, with this program from e2e/oracle/build.
    #[arg(long, requires = "emulated_version", conflicts_with_all = ["kube_apiserver", "metrics"])]
    oracle: Option<PathBuf>,
    /// The etcd binary for kube-apiserver or the oracle.
    #[arg(long)]
    etcd: PathBuf,
    /// The server binary; built with cargo if omitted.
    #[arg(long)]
    server_binary: Option<PathBuf>,
    /// Run the server as this release, which should be kube-apiserver's. No difference is then excused.
    #[arg(long)]
    emulated_version: Option<String>,
    /// Feature gates for both servers.
    #[arg(long, requires = "emulated_version")]
    feature_gates: Option<String>,
    /// Send sequences of real writes instead of mutants. --count then counts sequences, and --kinds also takes scenarios.
    #[arg(long, requires = "emulated_version")]
    sequences: bool,
    /// Send fixed traffic instead of mutants, and compare the metrics. --save then records kube-apiserver's.
    #[arg(long, requires = "emulated_version", conflicts_with = "sequences")]
    metrics: bool,
    /// Write to every route, and compare what webhooks see. --save then records kube-apiserver's side.
    #[arg(long, requires = "emulated_version", conflicts_with_all = ["oracle", "sequences", "metrics", "kubectl"])]
    admission: bool,
    /// Erase or change the kind, apiVersion, metadata and name in every form of write, instead of sending random mutants.
    #[arg(long, conflicts_with_all = ["sequences", "metrics", "admission", "kubectl", "count"])]
    identities: bool,
    /// Let this kubectl apply one mutant over another, client-side. --count then counts objects.
    #[arg(long, conflicts_with_all = ["oracle", "sequences", "metrics"])]
    kubectl: Option<PathBuf>,
    /// A file or folder with more objects and CRDs to start from; may be repeated.
    #[arg(long)]
    manifests: Vec<PathBuf>,
    /// Only these kinds, resources or groups, separated by commas.
    #[arg(long, value_delimiter = ',')]
    kinds: Vec<String>,
    /// The same seed gives the same mutants.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of mutants. By default, runs until every operation has mutated every field.
    #[arg(long)]
    count: Option<usize>,
    /// End after about this long, shrinking included.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: Option<u32>,
    /// Maximum number of attempts to shrink each difference.
    #[arg(long, default_value_t = 60)]
    shrink_steps: usize,
    /// Write each group of differences into this folder as a recorded case.
    #[arg(long)]
    save: Option<PathBuf>,
}

impl Diff {
    fn start_kube_apiserver(&self, folder: &Path, gates: &str) -> Result<KubeApiserver, Error> {
        let apiserver = self.kube_apiserver.clone().unwrap_or_default();
        let programs = Baseline { apiserver, etcd: self.etcd.clone() };
        if self.emulated_version.is_none() {
            KubeApiserver::start(programs, folder)
        } else if self.sequences || self.admission || self.metrics {
            let shared = if self.metrics { &metrics::FLAGS[..] } else { &sequences::FLAGS };
            let flag = format!("--feature-gates={gates}");
            KubeApiserver::start_with_flags(programs, folder, &[shared, &[&flag]].concat())
        } else {
            KubeApiserver::start_with_gates(programs, folder, gates)
        }
    }

    pub(crate) fn run(self) -> Result<ExitCode, Error> {
        let binary = self.server_binary.clone().map_or_else(binary::server, Ok)?;
        let folder = Folder::new()?;
        let launch = match (self.sequences || self.admission, self.metrics) {
            (true, _) => diff::launch_for_sequences,
            (_, true) => metrics::launch,
            _ => diff::launch,
        };
        let mut launch = launch(&binary, folder.path());
        let gates = self.feature_gates.as_deref().unwrap_or_default();
        if let Some(version) = &self.emulated_version {
            launch = launch
                .flag(format!("--emulated-version={version}"))
                .flag(format!("--feature-gates={gates}"));
        }

        let (oracle, kube_apiserver);
        let reference =
            if let (Some(binary), Some(release)) = (&self.oracle, &self.emulated_version) {
                oracle = Oracle::start(binary, &self.etcd, folder.path(), release, gates)?;
                oracle.target()
            } else {
                kube_apiserver = self.start_kube_apiserver(folder.path(), gates)?;
                kube_apiserver.target()
            };
        let candidate = launch.start()?;

        let mut plan = Plan {
            seed: self.seed,
            manifests: self.manifests,
            kinds: self.kinds,
            count: self.count,
            time_limit: self.seconds.map(|seconds| Duration::from_secs(seconds.into())),
            shrink_steps: self.shrink_steps,
        };
        if self.oracle.is_some() {
            Oracle::complete(&mut plan, self.sequences);
        }

        let candidate = candidate.target();
        let save = self.save.as_deref();
        let release = self.emulated_version.unwrap_or_default();
        let (text, saved, is_clean) = if self.metrics {
            let expected = Observed::of(reference)?;
            let report = expected.compare(&Observed::of(candidate)?);
            let saved = save.map(|folder| expected.save(folder, &release));
            (report.to_string(), saved, report.differences.is_empty())
        } else if self.admission {
            let expected = Reviews::of(reference)?;
            let lines = expected.compare(&Reviews::of(candidate)?);
            let text = format!("{expected}. Differences: {}\n{}", lines.len(), lines.join("\n"));
            (text, save.map(|folder| expected.save(folder, &release)), lines.is_empty())
        } else if self.sequences {
            let report = sequences::run(reference, candidate, &plan)?;
            (report.to_string(), save.map(|folder| report.save(folder)), report.is_clean())
        } else {
            let report = match &self.kubectl {
                Some(kubectl) => diff_applies(kubectl, reference, candidate, &plan)?,
                None if self.identities => identities::run(reference, candidate, &plan)?,
                None => diff::run(reference, candidate, &plan)?,
            };
            (report.to_string(), save.map(|folder| report.save(folder)), report.is_clean())
        };

        print_line(text.trim_end());
        saved.transpose()?;
        Ok(ExitCode::from(u8::from(!is_clean)))
    }
}
