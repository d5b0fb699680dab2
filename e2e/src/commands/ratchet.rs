//! `e2e ratchet`

use std::path::PathBuf;
use std::process::ExitCode;

use e2e::harness::Folder;
use e2e::ratchet::{FILE, Ratchet as List};
use e2e::replay::{Options, Tool};
use e2e::suite::{FileOutcome, SUITES};
use e2e::{Error, binary};

use super::print_line;

/// Replays all recorded cases, each suite against a new server, and removes the steps that now pass
/// from `e2e/not-yet-passing.txt`. Exits with 1 if an unlisted step fails.
#[derive(Debug, clap::Args)]
pub(crate) struct Ratchet {
    /// Create the list from all failing steps. Rejected if the list already has entries.
    #[arg(long)]
    init: bool,
    /// The reason that `--init` writes on each line.
    #[arg(long, default_value = "not sorted out yet")]
    reason: String,
    /// The server binary; built with cargo if omitted.
    #[arg(long)]
    server_binary: Option<PathBuf>,
    /// Compare only, write nothing.
    #[arg(long, conflicts_with = "init")]
    check: bool,
    /// Only the suites with these paths, such as `cases-slow`.
    suites: Vec<String>,
}

impl Ratchet {
    pub(crate) fn run(&self) -> Result<ExitCode, Error> {
        let path = binary::home().join(FILE);
        let old = std::fs::read_to_string(&path).unwrap_or_default().parse::<List>()?;
        if self.init && !old.is_empty() {
            return Err(Error::Case {
                place: path.display().to_string(),
                why: "already has entries; the list may only shrink".to_owned(),
            });
        }

        let outcomes = self.replay()?;
        let cases = outcomes.iter().flat_map(|file| &file.cases);
        let (agreeing, steps) = cases.fold((0, 0), |(agreeing, steps), case| {
            (agreeing + case.agreeing(), steps + case.steps.len())
        });

        let new =
            if self.init { List::init(&outcomes, &self.reason) } else { old.shrunk(&outcomes) };
        if !self.check {
            std::fs::write(&path, new.to_string())
                .map_err(|source| Error::File { path, source })?;
        }

        let mismatches = if self.check { old.check(&outcomes) } else { new.check(&outcomes) };
        for mismatch in &mismatches {
            print_line(&mismatch.to_string());
        }
        print_line(&format!("steps agreeing: {agreeing} of {steps}"));
        print_line(&format!("{agreeing} passed, {} failed", mismatches.len()));
        Ok(ExitCode::from(u8::from(!mismatches.is_empty())))
    }

    fn replay(&self) -> Result<Vec<FileOutcome>, Error> {
        let binary = self.server_binary.clone().map_or_else(binary::server, Ok)?;
        let options = Options { only: String::new(), kubectl: Tool::recorded() };
        let mut outcomes = Vec::new();
        let is_selected =
            |path: &str| self.suites.is_empty() || self.suites.iter().any(|s| s == path);
        for suite in SUITES.iter().filter(|suite| is_selected(suite.path)) {
            let folder = Folder::new()?;
            let server = suite.start(&binary, folder.path())?;
            print_line(&format!("replaying {}", suite.path));
            outcomes.extend(suite.replay(server.target(), &options)?);
        }
        Ok(outcomes)
    }
}
