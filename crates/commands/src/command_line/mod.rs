//! Reads the whole command line: a command, or the flags of a server.

pub(crate) mod parser;
pub(crate) mod stale_check;
#[cfg(test)]
mod tests;

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, ValueHint, value_parser};
use clusters::command_line::{self as cluster, ClusterCommand};
use clusters::kind::real::command_line as kind_config;
use features::Release;
use settings::config::{Settings, VERSION};
use settings::flags::persona::Persona;
use settings::flags::{self, Mode, variable};
use system::exit::Exit;

use crate::envtest::Etcd;
use crate::subcommands::apf::{self, Apf};
use crate::subcommands::{Subcommand, kind_assets, stray};

/// `apiserver run`: a temporary server, and the command to run against it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Run {
    pub(crate) settings: Box<Settings>,
    pub(crate) program: OsString,
    pub(crate) arguments: Vec<OsString>,
    /// The current context in the kubeconfig that the command gets.
    pub(crate) context: Option<String>,
}

/// What the program was asked to do.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Command {
    Serve(Box<Settings>),
    /// The etcd stub for envtest.
    StandIn(Etcd),
    /// A command that reads files and prints its findings.
    Offline(Subcommand),
    Run(Run),
    StaleCheck(stale_check::Arguments),
    Apf(Apf),
    Cluster(ClusterCommand),
    KindAssets(PathBuf),
    KindConfig(kind_config::Request),
    /// `--health-check`, with its timeout.
    HealthCheck(Duration),
}

/// Reads the command line. The first argument is the program's name, which decides how it runs.
/// `added` is the value of `APISERVER_FLAGS`, and `is_stub` says whether an item of
/// `--etcd-servers` is the etcd stub. Help, the version and usage errors are an [`Exit`].
pub(crate) fn parse(
    arguments: Vec<OsString>,
    added: Option<&OsStr>,
    is_stub: fn(&str) -> bool,
) -> Result<Command, Exit> {
    let persona = arguments.first().map_or(Persona::Own, |program| Persona::of(program));
    if persona == Persona::Etcd {
        return Etcd::parse(arguments.into_iter().skip(1)).map(Command::StandIn);
    }

    let mut arguments = flags::canonical(arguments);
    if persona == Persona::KubeApiserver {
        flags::release::add_flag(&mut arguments)?;
    }

    let usage = match arguments.get(1).and_then(|argument| argument.to_str()) {
        Some(parser::RUN) => RUN_USAGE,
        Some(stale_check::NAME) => stale_check::USAGE,
        _ => "",
    };
    let matches = parser::program().try_get_matches_from(&arguments).map_err(|error| {
        let mut exit = match persona {
            Persona::Own => stray::explain(parser::program(), &arguments, &error),
            _ => Exit::from_parser(&error),
        };
        if let (ErrorKind::UnknownArgument, Exit::Failure(text)) = (error.kind(), &mut exit) {
            text.push_str(usage);
        }
        exit
    })?;

    if let Some(subcommand) = Subcommand::from_matches(&matches)? {
        return Ok(Command::Offline(subcommand));
    }
    match matches.subcommand() {
        Some((parser::RUN, of_run)) => run(&matches, of_run, added).map(Command::Run),
        Some((stale_check::NAME, of_check)) => {
            check_no_flags(&matches, stale_check::NAME)?;
            stale_check::read(of_check, added).map(Command::StaleCheck)
        }
        Some((apf::NAME, matches)) => Apf::read(matches).map(Command::Apf),
        Some((cluster::NAME, of_cluster)) => {
            check_no_flags(&matches, "cluster create")?;
            cluster::read(of_cluster).map(Command::Cluster)
        }
        Some((kind_assets::NAME, matches)) => kind_assets::read(matches).map(Command::KindAssets),
        Some((kind_config::NAME, of_command)) => {
            check_no_flags(&matches, kind_config::NAME)?;
            kind_config::read(of_command).map(Command::KindConfig)
        }
        Some((parser::COMPLETIONS, matches)) => Err(match matches.get_one("shell") {
            Some(shell) => Exit::Success(parser::completion_script(*shell)),
            None => {
                Exit::failure(["name a shell: bash, elvish, fish, powershell or zsh".to_owned()])
            }
        }),
        // kube-apiserver has no `version` subcommand, so this always prints our own version.
        Some((parser::VERSION, _)) => Err(version(Persona::Own, &matches)),
        _ if matches.get_flag(parser::VERSION) => Err(version(persona, &matches)),
        _ if matches.contains_id(parser::HEALTH_CHECK) => {
            let timeout = matches.get_one(parser::HEALTH_CHECK).copied();
            Ok(Command::HealthCheck(timeout.unwrap_or_default()))
        }
        _ if persona == Persona::Own => {
            let defaults = std::env::var_os(variable::DEFAULTS).unwrap_or_default();
            let settings = variable::interpret_over(&defaults, &matches).map_err(Exit::failure)?;
            Ok(Command::Serve(Box::new(settings)))
        }
        _ => {
            let mode = flags::mode_of_program(persona, &matches, is_stub);
            let settings = variable::interpret(&matches, added, mode).map_err(Exit::failure)?;
            Ok(Command::Serve(Box::new(settings)))
        }
    }
}

pub(crate) const RUN_USAGE: &str =
    "The command goes after \"--\": apiserver run [flags] -- COMMAND\n";

/// The git commit, if `APISERVER_COMMIT` was set at build time. A build script that asked git would
/// recompile this crate and the server after every commit.
const COMMIT: Option<&str> = option_env!("APISERVER_COMMIT");

/// Scripts read the version as the second word.
pub(crate) fn version_line(commit: Option<&str>, served: &str) -> String {
    match commit {
        None | Some("") => format!("apiserver {VERSION} (Kubernetes {served})\n"),
        Some(commit) => format!("apiserver {VERSION} at commit {commit} (Kubernetes {served})\n"),
    }
}

fn version(persona: Persona, matches: &ArgMatches) -> Exit {
    let own = |served: &str| version_line(COMMIT, served);
    if persona != Persona::KubeApiserver {
        return Exit::Success(own(&Release::default().git_version()));
    }
    // Programs that start kube-apiserver choose its flags by the first version that it prints.
    let named = matches.get_many::<String>("emulated-version").into_iter().flatten();
    let release = Release::from_flag(named.map(String::as_str)).ok().flatten();
    let served = release.unwrap_or_default().git_version();
    Exit::Success(format!("Kubernetes {served}\n{}", own(&served)))
}

/// Rejects server flags that come before the subcommand `command`, because they would be ignored.
fn check_no_flags(before: &ArgMatches, command: &str) -> Result<(), Exit> {
    let is_given =
        |id: &&clap::Id| before.value_source(id.as_str()) == Some(ValueSource::CommandLine);
    if let Some(flag) = before.ids().find(is_given) {
        return Err(Exit::failure([format!("--{flag} must come after {command:?}")]));
    }
    Ok(())
}

fn run(before: &ArgMatches, matches: &ArgMatches, added: Option<&OsStr>) -> Result<Run, Exit> {
    check_no_flags(before, parser::RUN)?;
    let (program, arguments) = read_trailing_command(matches, RUN_USAGE)?;
    let settings = variable::interpret(matches, added, Mode::Temporary).map_err(Exit::failure)?;
    Ok(Run {
        settings: Box::new(settings),
        program,
        arguments,
        context: matches.get_one("context").cloned(),
    })
}

/// The program and arguments after `--`.
fn trailing_command() -> Arg {
    Arg::new("command")
        .value_name("COMMAND")
        .value_parser(value_parser!(OsString))
        .value_hint(ValueHint::Other)
        .num_args(1..)
        .last(true)
}

fn read_trailing_command(
    matches: &ArgMatches,
    usage: &str,
) -> Result<(OsString, Vec<OsString>), Exit> {
    let mut words = matches.get_many::<OsString>("command").into_iter().flatten().cloned();
    let missing = || Exit::Failure(format!("Error: no command to run\n{usage}"));
    Ok((words.next().ok_or_else(missing)?, words.collect()))
}
