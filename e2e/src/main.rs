//! The `e2e` command: replays recorded cases, and runs benchmarks and other long checks.

mod commands;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::commands::{bench, crash, diff, record_apf, replay, soak, suite, upstream};

/// End-to-end tests and benchmarks of the server.
#[derive(Debug, Parser)]
#[command(name = "e2e", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Conformance(e2e::conformance::Command),
    /// Replay recorded cases against a running server and compare the responses.
    Replay(replay::Replay),
    /// Measure start-up, memory, requests per second and latencies.
    Bench(bench::Bench),
    /// The process that `bench --only floor` starts.
    #[command(hide = true)]
    BenchFloor,
    /// The process that `bench --only kubeadm` starts in each cluster.
    #[command(hide = true)]
    BenchKubeadm(bench::InsideKubeadm),
    /// Send mutants of valid objects to the server and to kube-apiserver, and compare.
    Diff(diff::Diff),
    Suite(suite::Suite),
    /// Kill the server repeatedly, and check that it loses no data.
    Crash(crash::Crash),
    /// Run a long mixed load, and check that the server's resource usage does not grow.
    Soak(soak::Soak),
    /// Check that size, load and changes in mid-flight alter no result.
    Robustness(commands::robustness::Robustness),
    /// Run Kubernetes' own end-to-end specs against the server.
    Upstream(upstream::Upstream),
    /// Record kube-apiserver's flow control for the tests of `apiserver apf`.
    RecordApf(record_apf::RecordApf),
}

fn main() -> ExitCode {
    let command = Cli::parse().command;
    e2e::output::run_command(|| run(command))
}

fn run(command: Command) -> Result<ExitCode, e2e::Error> {
    match command {
        Command::Conformance(conformance) => conformance.run(build_server),
        Command::Replay(replay) => replay.run(),
        Command::Bench(bench) => bench.run(),
        Command::BenchFloor => e2e::bench::cluster::serve_floor().map(|()| ExitCode::SUCCESS),
        Command::BenchKubeadm(inside) => inside.run(),
        Command::Diff(diff) => diff.run(),
        Command::Suite(suite) => suite.run(),
        Command::Crash(crash) => crash.run(),
        Command::Soak(soak) => soak.run(),
        Command::Robustness(robustness) => robustness.run(),
        Command::Upstream(upstream) => upstream.run(),
        Command::RecordApf(record) => record.run(),
    }
}

fn build_server() -> Result<PathBuf, e2e::Error> {
    e2e::output::print_error("Building the server, unless it is up to date");
    e2e::binary::server()
}
