//! The clap parser of the whole command line: the server's flags and all commands.

use std::time::Duration;

use clap::{Arg, ArgAction, Command, value_parser};
use clap_complete::Shell;
use settings::flags::help::{CommandHelp as _, server_help, with_help};
use settings::flags::{self, OUTPUT, temporary_default};

use super::trailing_command;
use crate::subcommands;

pub(super) const RUN: &str = "run";
pub(super) const COMPLETIONS: &str = "completions";
pub(super) const VERSION: &str = "version";
pub(super) const HEALTH_CHECK: &str = "health-check";

/// The parser of the program.
pub(crate) fn program() -> Command {
    let version = Arg::new(VERSION).long(VERSION).action(ArgAction::SetTrue).help_heading(OUTPUT);
    flags::parser()
        .about("A small Kubernetes API server that enforces API Priority and Fairness")
        .override_usage("apiserver [flags] starts the server; apiserver <command> runs a command")
        // Without clap's blank lines around the usage, so that `-h` fits a screen.
        .help_template("{about}\n{usage-heading} {usage}\n{all-args}{after-help}")
        .subcommand(run())
        .subcommand(super::stale_check::parser())
        .subcommand(clusters::command_line::parser())
        .subcommand(subcommands::kind_assets::parser())
        .subcommand(clusters::kind::real::command_line::parser())
        .subcommand(subcommands::apf::parser())
        .subcommands(subcommands::parsers())
        .subcommand(completions())
        .subcommand(with_help(Command::new(VERSION).about("Print the version")))
        .arg(server_help())
        .arg(version.help("Print the version and exit").hide_short_help(true))
        .arg(health_check())
        .after_help(flags::summary(|_| None))
        .after_long_help("")
}

fn health_check() -> Arg {
    let timeout = |text: &str| -> Result<Duration, String> {
        let parsed = api::time::parse_duration(text)?;
        Ok(if parsed.negative { Duration::ZERO } else { parsed.length })
    };
    Arg::new(HEALTH_CHECK)
        .long(HEALTH_CHECK)
        .value_name("duration")
        .value_parser(timeout)
        .num_args(0..=1)
        .require_equals(true)
        .default_missing_value("0s")
        .exclusive(true)
        .help(
            "In the container image: start no server, and exit with 0 if the container's server \
             is ready, or becomes ready within the duration",
        )
        .help_heading(OUTPUT)
        .hide_short_help(true)
}

fn run() -> Command {
    Command::new(RUN)
        .about("Run a command against a temporary server")
        .long_about(
            "Start a server on a free port, run COMMAND with KUBECONFIG set, and exit \
             with its exit code. Signals are forwarded to COMMAND. Objects are kept in memory, \
             or on disk with --data-dir.",
        )
        .example("apiserver run --load config/crd -- go test ./...")
        .override_usage("apiserver run [--load PATH]... [flags] -- COMMAND [ARGUMENT]...")
        // Deferred, because otherwise every start of the program would build all flags twice.
        .defer(|run| {
            let command = trailing_command().help("The command and its arguments");
            let context = Arg::new("context")
                .long("context")
                .value_name("NAME")
                .help("The kubeconfig context, and so the user, that COMMAND runs as [admin]");
            run.arg(context)
                .args(flags::arguments(temporary_default))
                .arg(server_help())
                .arg(command)
                .after_help(flags::summary(temporary_default))
                .after_long_help("")
        })
}

fn completions() -> Command {
    let shell =
        Arg::new("shell").value_name("SHELL").value_parser(value_parser!(Shell)).help("The shell");
    with_help(Command::new(COMPLETIONS).about("Print a completion script for a shell").arg(shell))
}

/// The completion script for a shell.
pub(super) fn completion_script(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut program(), "apiserver", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}
