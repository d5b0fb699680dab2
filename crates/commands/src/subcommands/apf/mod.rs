//! `apiserver apf`: explains, lints, simulates and shows any cluster's flow control. This module
//! reads the flags and files, and the crate `insight` does the analysis.

mod cluster;
mod diff;
mod document;
mod duplicates;
mod error;
mod explain;
mod lint;
mod logs;
mod merge;
mod objects;
mod progress;
mod simulate;
mod source;
mod suggest;
mod top;
mod unrendered;
mod vendor;
pub(crate) mod view;

use std::fmt::Display;
use std::io::Read;

use clap::{ArgMatches, Command, FromArgMatches as _, Subcommand as _};
use serde::Serialize;
use system::exit::Exit;

use self::error::Error;
use super::{Findings, formats, with_common_flags, with_help};

pub(crate) const NAME: &str = "apf";

/// The exit code for input that cannot be read; 1 means findings.
pub(crate) const UNREADABLE: u8 = 2;

#[derive(Debug, Clone, PartialEq, clap::Subcommand)]
pub(crate) enum Apf {
    #[command(flatten)]
    Report(Box<Report>),
    /// Serve a live page of a cluster's seats, queues and 429s; needs kubectl
    View(view::Arguments),
}

/// The commands that print a report and exit. Unlike `view`, they serve nothing.
#[derive(Debug, Clone, PartialEq, clap::Subcommand)]
pub(crate) enum Report {
    /// Show which FlowSchema matches a request and why, or classify the requests of an audit log
    Explain(explain::Arguments),
    /// Find mistakes in FlowSchemas and priority levels
    Lint(lint::Arguments),
    /// Show whose requests a change of manifests moves, and which levels get other seats or queues
    Diff(diff::Arguments),
    /// Predict 429s and waits under another configuration, from an audit log or a workload
    Simulate(simulate::Arguments),
    /// Show who holds the seats and who gets 429s, from samples of a cluster or from an audit log
    Top(top::Arguments),
    /// Print the FlowSchemas and the priority level that jail or protect a user or a group; changes no cluster
    Suggest(suggest::Arguments),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    Text,
    Json,
}

pub(crate) fn parser() -> Command {
    let parser = Apf::augment_subcommands(Command::new(NAME))
        .about("Examine any cluster's API Priority and Fairness")
        .long_about("Explain, lint, simulate and view any cluster's API Priority and Fairness")
        .after_help(
            "Exits with 1 for findings or unmet expectations, and with 2 for unreadable input.",
        )
        .mut_subcommands(|command| {
            let common = common_flags(command.get_name());
            with_help(with_common_flags(command, common)).args_override_self(true)
        });
    with_help(parser)
}

/// The flags that a command's `-h` lists.
fn common_flags(command: &str) -> &'static [&'static str] {
    match command {
        "explain" => &["as", "filename", "context", "audit", "output"],
        "lint" => &["filename", "context", "recursive", "expect", "allow", "deny", "output"],
        "diff" => &["fail-on", "recursive", "context", "base", "output"],
        "simulate" => &["filename", "context", "audit", "workload", "expect", "output"],
        "top" => &["context", "duration", "audit", "by", "sort-by", "output"],
        "suggest" => {
            &["jail", "protect", "jail-group", "protect-group", "context", "audit", "output"]
        }
        "view" => &["kubeconfig", "context", "port", "demo"],
        _ => &[],
    }
}

impl Apf {
    pub(crate) fn read(matches: &ArgMatches) -> Result<Self, Exit> {
        if matches.subcommand().is_none() {
            return Err(Exit::failure([
                "name a command: explain, lint, diff, simulate, top, suggest or view".to_owned(),
            ]));
        }
        Self::from_arg_matches(matches).map_err(|error| Exit::from_parser(&error))
    }
}

impl Report {
    pub(crate) fn run(&self, stdin: &mut dyn Read) -> Result<Findings, Exit> {
        let findings = match self {
            Self::Explain(arguments) => explain::run(arguments, stdin),
            Self::Lint(arguments) => lint::run(arguments, stdin),
            Self::Diff(arguments) => diff::run(arguments, stdin),
            Self::Simulate(arguments) => simulate::run(arguments, stdin),
            Self::Top(arguments) => top::run(arguments, stdin),
            Self::Suggest(arguments) => suggest::run(arguments, stdin),
        };
        findings.map_err(|error| Exit::failure(error.lines()))
    }
}

/// The arguments `--flag VALUE` for each of the values.
fn flag_words(flag: &str, values: impl IntoIterator<Item = impl Display>) -> Vec<String> {
    values.into_iter().flat_map(|value| [format!("--{flag}"), value.to_string()]).collect()
}

impl Output {
    /// Renders a report. `all` includes the rows that the text format omits by default.
    fn render(self, report: &(impl Serialize + Display), all: bool) -> String {
        match self {
            Self::Json => formats::json(report),
            Self::Text if all => format!("{report:#}"),
            Self::Text => report.to_string(),
        }
    }
}
