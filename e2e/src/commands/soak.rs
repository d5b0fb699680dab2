//! `e2e soak`

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use e2e::soak::{self, Plan, Verdict};
use e2e::{Error, binary};

use super::print_line;

/// Runs a mixed load of reads, writes, APF changes, watches and aborted requests, and samples the
/// server's resource usage. Exits with 1 if usage grows or a response is unexpected.
#[derive(Debug, clap::Args)]
pub(crate) struct Soak {
    /// The server binary; built with cargo if omitted.
    #[arg(long)]
    server_binary: Option<PathBuf>,
    /// Total duration. The first quarter, and at least 110 seconds, is warm-up.
    #[arg(long, default_value_t = 20.0)]
    minutes: f64,
    /// Number of clients that read and write.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    workers: u32,
    /// Maximum request rate of all workers together. A paged list counts once.
    #[arg(long, default_value_t = 150, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    requests_per_second: u32,
    /// Number of clients that watch.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(0..=5_000))]
    watchers: u32,
}

impl Soak {
    pub(crate) fn run(self) -> Result<ExitCode, Error> {
        let plan = Plan {
            server: self.server_binary.map_or_else(binary::server, Ok)?,
            lasts: Duration::from_secs_f64(self.minutes.clamp(0.1, 1e6) * 60.0),
            workers: self.workers,
            requests_per_second: self.requests_per_second,
            watchers: self.watchers,
        };
        let soak = soak::run(&plan, &mut |sample| print_line(&sample.to_string()))?;
        let verdict = Verdict::on(&soak);
        print_line(&verdict.to_string());
        Ok(if verdict.is_good() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}
