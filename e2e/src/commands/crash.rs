//! `e2e crash`

use std::path::PathBuf;
use std::process::ExitCode;

use e2e::crash::RewriteKills;
use e2e::crash::{self, Plan, Report};
use e2e::{Error, binary};

use super::{print_error, print_line};

/// Progress is printed every this many kills.
const PROGRESS_KILLS: u32 = 50;

/// Kills the server with SIGKILL repeatedly: while it serves writes and compacts its store, while
/// it creates its store, and while it loads it. After each restart, checks that no acknowledged
/// write is lost, no write is partial, revisions keep increasing, and a watch resumes or gets 410.
/// At the first failure, exits with 2 and keeps the server's files.
#[derive(Debug, clap::Args)]
pub(crate) struct Crash {
    /// The server binary; built with cargo if omitted.
    #[arg(long)]
    server_binary: Option<PathBuf>,
    /// How often the server is killed.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    kills: u32,
    /// Seed of the random number generator.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Aims the kills at the steps of a rewrite of the store's file.
    #[arg(long)]
    during_rewrites: bool,
}

impl Crash {
    pub(crate) fn run(self) -> Result<ExitCode, Error> {
        let server = self.server_binary.map_or_else(binary::server, Ok)?;
        let plan = Plan { server, kills: self.kills, seed: self.seed };
        let show_progress = |report: &Report| {
            if report.kills().is_multiple_of(PROGRESS_KILLS) {
                print_error(&format!("{} kills, nothing lost", report.kills()));
            }
        };
        if self.during_rewrites {
            let (report, kills) = RewriteKills::run(&plan, show_progress)?;
            print_line(&format!("{report}\n{kills}"));
        } else {
            print_line(&crash::run(&plan, show_progress)?.to_string());
        }
        Ok(ExitCode::SUCCESS)
    }
}
