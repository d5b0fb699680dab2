//! `e2e upstream`

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use e2e::harness::Folder;
use e2e::upstream::{self, Claims, Listing, Plan};
use e2e::{Error, binary};

use super::{print_error, print_line};

/// Starts servers with all controllers enabled, runs the Kubernetes end-to-end specs that need no
/// kubelet, and prints the results. Fails if a claimed spec (e2e/upstream/claimed.txt) does not
/// pass.
#[derive(Debug, clap::Args)]
pub(crate) struct Upstream {
    /// Kubernetes' test binary, `e2e.test` of the release that is served.
    #[arg(long)]
    test_binary: PathBuf,
    /// The server binary; built with cargo if omitted.
    #[arg(long)]
    server_binary: Option<PathBuf>,
    /// The kubectl for specs that call one. Defaults to the one next to the test binary, then to
    /// the installed one.
    #[arg(long)]
    kubectl: Option<PathBuf>,
    /// Run the specs that match this regular expression.
    #[arg(long, default_value = upstream::FOCUS)]
    focus: String,
    /// Skip the specs that match this regular expression.
    #[arg(long, default_value = upstream::SKIP)]
    skip: String,
    /// Run exactly the claimed specs.
    #[arg(long, conflicts_with_all = ["focus", "skip", "grow"])]
    claimed: bool,
    /// Add the specs that pass to the claimed ones.
    #[arg(long)]
    grow: bool,
    /// Number of servers to test in parallel; the specs are divided among them.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// A folder to keep the logs of servers and tests in.
    #[arg(long)]
    logs: Option<PathBuf>,
}

impl Upstream {
    pub(crate) fn run(self) -> Result<ExitCode, Error> {
        let list = binary::home().join("upstream/claimed.txt");
        let file_error = |source| Error::File { path: list.clone(), source };
        let mut claims = Claims::parse(&std::fs::read_to_string(&list).map_err(file_error)?);
        let (specs, missing) = self.choose(&claims)?;
        if specs.is_empty() {
            print_error("there is no such spec");
            return Ok(ExitCode::FAILURE);
        }

        let folder = Folder::new()?;
        let plan = Plan {
            server: self.server_binary.map_or_else(binary::server, Ok)?,
            kubectl: self.kubectl.or_else(|| kubectl_beside(&self.test_binary)),
            tests: self.test_binary,
            specs,
            jobs: self.jobs,
            logs: self.logs.unwrap_or_else(|| folder.path().to_owned()),
        };
        let report = upstream::run(&plan)?;
        print_line(&report.to_string());

        if self.grow {
            let new = claims.grow(&report);
            std::fs::write(&list, claims.to_string()).map_err(file_error)?;
            print_line(&format!("{} more claimed", new.len()));
        }

        let broken = [missing, claims.broken_by(&report)].concat();
        for name in &broken {
            print_error(&format!("claimed, and did not pass: {name}"));
        }
        let ran_none = report.specs.is_empty();
        if ran_none {
            print_error("no spec was run");
        }
        Ok(if broken.is_empty() && !ran_none { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    /// Returns the specs to run and, with `--claimed`, the claimed specs that the test binary
    /// lacks.
    fn choose(&self, claims: &Claims) -> Result<(Vec<String>, Vec<String>), Error> {
        let listing = Listing::of(&self.test_binary)?;
        if self.claimed {
            return Ok(listing.claimed(claims));
        }
        Ok((listing.select(&self.focus, &self.skip)?, Vec::new()))
    }
}

fn kubectl_beside(tests: &Path) -> Option<PathBuf> {
    let kubectl = tests.with_file_name("kubectl");
    kubectl.is_file().then_some(kubectl)
}
