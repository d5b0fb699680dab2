//! Runs Kubernetes' own end-to-end tests against the server, as far as they need no kubelet.

mod claims;
mod listing;
mod nodes;
mod report;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::error::Error;
use crate::harness::{Folder, Process, all_at_once};
use crate::server::{Backend, Launch};

pub use claims::Claims;
pub use listing::Listing;
pub use report::{Report, Spec, State};

/// The specs of the API machinery.
pub const FOCUS: &str = r"\[sig-api-machinery\]";
/// Specs that need running pods or a feature that is off, or that test a cluster's machines.
pub const SKIP: &str = "AdmissionWebhook|CustomResourceConversionWebhook|CustomResourceFieldSelectors\
    |Sample API Server|all pods are removed when a namespace is deleted|OrderedNamespaceDeletion\
    |Etcd failure|identity|StorageVersion resources|CoordinatedLeaderElection|CBOR\
    |created by rc|created by deployment|created by cronjob|keep the rc around\
    |valid owner and owner|Aggregated APIServer|clientset should create pods\
    |volume attributes class scope";
/// Extra server flags: those of a typical cluster, and a short compaction interval, because one
/// spec waits for a compaction.
const SERVER_FLAGS: [&str; 4] = [
    "--controllers=*",
    "--authorization-mode=Node",
    "--enable-admission-plugins=NodeRestriction",
    "--etcd-compaction-interval=1m",
];
/// Flags that keep the test binary from waiting for nodes and system pods.
const WITHOUT_PODS: [&str; 5] = [
    "--provider=skeleton",
    "--allowed-not-ready-nodes=-1",
    "--minStartupPods=-1",
    "--dump-logs-on-failure=false",
    "--disable-log-dump=true",
];

/// Settings of a run of upstream specs.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The server binary.
    pub server: PathBuf,
    /// Kubernetes' test binary.
    pub tests: PathBuf,
    /// A kubectl, for the specs that call one.
    pub kubectl: Option<PathBuf>,
    /// Full names of the specs.
    pub specs: Vec<String>,
    /// The number of servers to test in parallel. The specs are divided among them.
    pub jobs: usize,
    /// The folder for the logs of servers and tests.
    pub logs: PathBuf,
}

/// Runs the specs against servers that have all controllers and two nodes without kubelets. Each
/// server gets a folder `run-N` in [`Plan::logs`], with its log in `stderr.log` and the test output
/// in `specs.log`.
///
/// # Errors
///
/// If a server or the test binary does not start, or no report is written.
pub fn run(plan: &Plan) -> Result<Report, Error> {
    let parts = listing::distribute(&plan.specs, plan.jobs);
    let reports = all_at_once(parts.iter().enumerate(), |(number, specs)| {
        run_part(plan, &plan.logs.join(format!("run-{number}")), specs)
    });
    Ok(Report::join(reports.into_iter().collect::<Result<_, _>>()?))
}

fn run_part(plan: &Plan, folder: &Path, specs: &[String]) -> Result<Report, Error> {
    std::fs::create_dir_all(folder).map_err(Error::file(folder))?;
    let launch = Launch::new(&plan.server, folder, Backend::Memory);
    let launch = SERVER_FLAGS.into_iter().fold(launch, Launch::flag);
    let server = launch.start()?;
    nodes::create(server.target())?;

    let report = folder.join("report.json");
    let log = folder.join("specs.log");
    let output = File::create(&log).map_err(Error::file(&log))?;
    let errors = output.try_clone().map_err(Error::file(&log))?;
    let mut command = command(plan, specs, &launch.kubeconfig(), &report);
    let temporary = Folder::new()?;
    command.env("TMPDIR", temporary.path()).stdout(output).stderr(errors);

    // The exit status is ignored: the report has the results, and failed specs are not an error.
    Process::spawn(&mut command)?.finish(Duration::MAX)?;
    let text = std::fs::read(&report).map_err(|why| {
        let why = format!("wrote no report ({why}); see {}", log.display());
        Error::program(plan.tests.display().to_string(), why)
    })?;
    Report::parse(&text)
}

fn command(plan: &Plan, specs: &[String], kubeconfig: &Path, report: &Path) -> Command {
    let mut command = Command::new(&plan.tests);
    command
        .args(WITHOUT_PODS)
        .arg(format!("--num-nodes={}", nodes::COUNT))
        .arg(format!("--kubeconfig={}", kubeconfig.display()))
        .args(specs.iter().map(|name| format!("--ginkgo.focus={}$", regex::escape(name))))
        .arg("--ginkgo.no-color")
        .arg(format!("--ginkgo.json-report={}", report.display()))
        .stdin(Stdio::null());
    if let Some(kubectl) = &plan.kubectl {
        command.arg(format!("--kubectl-path={}", kubectl.display()));
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_has_the_node_count_paths_and_specs() {
        let specs = vec!["[sig-a] it (does) [Serial]".to_owned()];
        let plan = Plan {
            server: PathBuf::from("apiserver"),
            tests: PathBuf::from("e2e.test"),
            kubectl: Some(PathBuf::from("/bin/kubectl")),
            specs,
            jobs: 1,
            logs: PathBuf::from("/logs"),
        };
        let command = command(&plan, &plan.specs, Path::new("/k"), Path::new("/r"));
        let flags: Vec<_> = command.get_args().map(|flag| flag.to_string_lossy()).collect();
        let wanted = [
            "--num-nodes=2",
            "--kubeconfig=/k",
            "--ginkgo.json-report=/r",
            "--kubectl-path=/bin/kubectl",
            r"--ginkgo.focus=\[sig\-a\] it \(does\) \[Serial\]$",
        ];
        for flag in wanted {
            assert!(flags.iter().any(|given| given == flag), "{flag} {flags:?}");
        }
    }
}
