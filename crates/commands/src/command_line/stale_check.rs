//! The command line of `apiserver stale-check`.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use settings::flags::help::{CommandHelp as _, with_help};
use settings::flags::{self, variable};
use system::exit::Exit;

use super::{read_trailing_command, trailing_command};

pub(crate) const NAME: &str = "stale-check";
pub(crate) const USAGE: &str =
    "The command goes after \"--\": apiserver stale-check [flags] -- COMMAND\n";
/// `owned` alone misses children without an owner reference, such as namespaces.
const DEFAULT_LAG: &str = "owned=300ms,builtin=300ms";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Arguments {
    Run(Suite),
    /// `--from`: reports on the runs that `--keep` saved in this directory.
    From(PathBuf),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Suite {
    pub(crate) program: OsString,
    pub(crate) arguments: Vec<OsString>,
    /// The value of `--watch-lag` in the second run.
    pub(crate) lag: String,
    /// The user's `APISERVER_FLAGS`.
    pub(crate) flags: String,
    pub(crate) keep: Option<PathBuf>,
}

pub(crate) fn parser() -> Command {
    let directory =
        |name| Arg::new(name).long(name).value_name("DIR").value_parser(value_parser!(PathBuf));
    let lag = Arg::new("watch-lag").long("watch-lag").value_name("ITEMS").action(ArgAction::Append);

    let parser = Command::new(NAME)
        .about("Run a test suite twice to find stale reads")
        .long_about(
            "Run COMMAND against this server twice: first normally, then with delayed watch \
             events. Report the tests whose results differ, and the writes that suggest a stale \
             read. The suite's output goes to standard error. The exit code is 1 if a stale read \
             is suspected, 2 for an error, 3 if the suite fails without the delay, 4 if the \
             check is incomplete, and 5 if the suite fails with the delay but no write is suspect.",
        )
        .example("apiserver stale-check -- make test")
        .override_usage("apiserver stale-check [flags] -- COMMAND [ARGUMENT]...")
        .arg(lag.help(format!(
            "Which watch events are delayed in the second run, and by how much [{DEFAULT_LAG}]"
        )))
        .arg(
            directory("keep")
                .help("Keep the output and the records of both runs in this directory"),
        )
        .arg(
            directory("from")
                .exclusive(true)
                .help("Run nothing, and report on what --keep has kept"),
        )
        .arg(trailing_command().help("The command that runs the tests, and its arguments"));
    with_help(parser)
}

/// `added` is the value of `APISERVER_FLAGS`.
pub(crate) fn read(matches: &ArgMatches, added: Option<&OsStr>) -> Result<Arguments, Exit> {
    if let Some(directory) = matches.get_one::<PathBuf>("from") {
        return Ok(Arguments::From(directory.clone()));
    }

    let (program, arguments) = read_trailing_command(matches, USAGE)?;
    let lag = matches.get_many::<String>("watch-lag").map_or(DEFAULT_LAG.to_owned(), |items| {
        items.map(String::as_str).collect::<Vec<_>>().join(",")
    });
    flags::parse_temporary(vec![format!("--watch-lag={lag}").into()]).map_err(Exit::failure)?;

    let added = added.unwrap_or_default();
    let settings = flags::parse_added(added).map_err(Exit::failure)?;
    if !settings.storage.watch_lag.0.is_empty() || settings.output.write_record.is_some() {
        let why =
            "must not have --watch-lag or --record-writes, which stale-check sets for each run";
        return Err(Exit::failure([format!("{} {why}", variable::NAME)]));
    }

    Ok(Arguments::Run(Suite {
        program,
        arguments,
        lag,
        flags: added.to_string_lossy().into_owned(),
        keep: matches.get_one("keep").cloned(),
    }))
}
