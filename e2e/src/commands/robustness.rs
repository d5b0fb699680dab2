//! `e2e robustness`

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use e2e::harness::halt_if_interrupted;
use e2e::robustness::{self, Plan};
use e2e::{Error, binary};

use super::print_line;

/// Runs a server with random data, clients, changes of configuration and failures, and checks
/// properties that must hold at any size and load. Exits with 1 if one of them does not hold.
#[derive(Debug, clap::Args)]
pub(crate) struct Robustness {
    /// The server binary; built with cargo if omitted.
    #[arg(long)]
    server_binary: Option<PathBuf>,
    /// The etcd binary. Without it, a seed that chooses etcd gets sled.
    #[arg(long)]
    etcd: Option<PathBuf>,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many consecutive seeds are run, each on a new server.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// How long each seed plays mixed rounds. Before them, a hot loop may run alone for half as long.
    #[arg(long, default_value_t = 60)]
    seconds: u32,
    /// Roughly the most data that a seed may choose. Use about 8 for a debug build of the server.
    #[arg(long, default_value_t = 48, value_parser = clap::value_parser!(u16).range(1..=100))]
    megabytes: u16,
}

impl Robustness {
    pub(crate) fn run(self) -> Result<ExitCode, Error> {
        let mut plan = Plan {
            server: self.server_binary.map_or_else(binary::server, Ok)?,
            etcd: self.etcd,
            seed: self.seed,
            lasts: Duration::from_secs(self.seconds.into()),
            megabytes: self.megabytes.into(),
        };
        let mut print = |line: &str| {
            halt_if_interrupted();
            print_line(line);
        };
        let mut failed = 0;
        for _ in 0..self.seeds {
            failed += u64::from(!robustness::run(&plan, &mut print)?);
            plan.seed = plan.seed.wrapping_add(1);
        }
        print_line(&format!("{} passed, {failed} failed", self.seeds - failed));
        Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}
