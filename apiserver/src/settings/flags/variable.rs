//! `APISERVER_FLAGS`: flags for a server whose command line a test framework writes.
//! `APISERVER_DEFAULT_FLAGS`: other defaults for the plain server, which the container image sets.

use std::ffi::OsStr;

use clap::ArgMatches;

use super::interpret;
use super::persona::Persona;
use super::reader::Mode;
use crate::settings::config::Settings;

pub(crate) const NAME: &str = "APISERVER_FLAGS";
pub(crate) const DEFAULTS: &str = "APISERVER_DEFAULT_FLAGS";

/// If these changed, envtest would wait for a server at the old place until it times out.
const OF_ENVTEST: [&str; 2] = ["secure-port", "cert-dir"];

/// Reads the flags of the command line and then, for a test's server, those of the variable.
pub(crate) fn interpret(
    command_line: &ArgMatches,
    variable: Option<&OsStr>,
    mode: Mode,
) -> Result<Settings, Vec<String>> {
    let Some(value) = variable.filter(|_| mode != Mode::Program(Persona::Own)) else {
        return interpret::interpret(&[command_line], mode);
    };
    let added = parse(value).map_err(|why| vec![format!("{NAME}: {why}")])?;
    let is_replaced = |flag: &&str| command_line.contains_id(flag) && added.contains_id(flag);
    if let Some(flag) = OF_ENVTEST.into_iter().find(is_replaced).filter(|_| mode != Mode::Temporary)
    {
        return Err(vec![format!("{NAME}: --{flag} is set by the test, which relies on it")]);
    }
    interpret::interpret(&[command_line, &added], mode)
        .map_err(|errors| blame(NAME, errors, command_line, mode))
}

/// Reads `defaults`, the value of [`DEFAULTS`], and then the plain server's command line.
pub(crate) fn interpret_over(
    defaults: &OsStr,
    command_line: &ArgMatches,
) -> Result<Settings, Vec<String>> {
    let mode = Mode::Program(Persona::Own);
    if defaults.is_empty() {
        return interpret::interpret(&[command_line], mode);
    }
    let defaults = parse(defaults).map_err(|why| vec![format!("{DEFAULTS}: {why}")])?;
    interpret::interpret(&[&defaults, command_line], mode)
        .map_err(|errors| blame(DEFAULTS, errors, command_line, mode))
}

/// Names the variable in each error that the command line alone does not have. Whoever has
/// forgotten the variable would look for the flag in vain.
fn blame(name: &str, errors: Vec<String>, command_line: &ArgMatches, mode: Mode) -> Vec<String> {
    let own = interpret::interpret(&[command_line], mode).err().unwrap_or_default();
    let blame = |error| if own.contains(&error) { error } else { format!("{name}: {error}") };
    errors.into_iter().map(blame).collect()
}

/// Whether this process's variable has a flag.
pub(crate) fn sets(flag: &str) -> bool {
    values(flag).is_some()
}

/// The values of a flag in this process's variable.
pub(crate) fn values(flag: &str) -> Option<Vec<String>> {
    let added = parse(&std::env::var_os(NAME)?).ok()?;
    Some(added.try_get_many::<String>(flag).ok()??.cloned().collect())
}

/// The flags that `stale-check` has put into this process's variable; none outside that command.
pub(crate) fn of_stale_check() -> Vec<String> {
    let given = |flag| values(flag).into_iter().flatten().map(move |it| format!("--{flag}={it}"));
    match sets("record-writes") {
        true => given("record-writes").chain(given("watch-lag")).collect(),
        false => Vec::new(),
    }
}

fn parse(value: &OsStr) -> Result<ArgMatches, String> {
    let text = value.to_str().ok_or("it is not UTF-8")?;
    let words = shlex::split(text).ok_or("a quote is not closed, or it ends with a backslash")?;
    let parser = super::parser().no_binary_name(true);
    let words = super::spelling::canonical(words.into_iter().map(Into::into).collect());
    parser.try_get_matches_from(words).map_err(|error| crate::system::exit::describe(&error))
}

#[cfg(test)]
mod tests {
    use crate::program::command_line::{Invocation, invocation};
    use crate::system::exit::Exit;

    fn read(command_line: &str, variable: &str) -> Result<Invocation, Exit> {
        invocation(command_line.split(' ').map(Into::into).collect(), Some(variable.as_ref()))
    }

    #[test]
    fn it_is_split_as_by_a_shell_and_applies_after_the_command_line() {
        let given = "--watch-lag=1s --event-ttl=1s --emulated-version=1.34";
        let variable =
            "--watch-lag pods=2s\n--event-ttl=3s --emulated-version=1.35 --log-creates='/a b'";
        for command_line in [format!("kube-apiserver {given}"), format!("a run {given} -- true")] {
            let settings = match read(&command_line, variable).unwrap() {
                Invocation::Serve(settings) => settings,
                Invocation::Run(run) => run.settings,
                other => panic!("{other:?}"),
            };
            assert_eq!(settings.watch_lag.to_string(), "1s,pods=2s");
            assert_eq!(settings.event_ttl.as_secs(), 3);
            assert_eq!(settings.config.features().release().to_string(), "1.35");
            assert_eq!(settings.create_log, Some("/a b".into()));
        }
    }

    #[test]
    fn all_else_ignores_it() {
        for command_line in [
            "apiserver",
            "etcd",
            "kube-apiserver --help",
            "kube-apiserver --version",
            "apiserver run --help",
            "apiserver envtest-assets a",
        ] {
            let without = invocation(command_line.split(' ').map(Into::into).collect(), None);
            for variable in ["--watch-lag=1s", "--no-such-flag '"] {
                assert_eq!(read(command_line, variable), without, "{command_line}");
            }
        }
    }

    #[test]
    fn an_error_says_whether_it_is_in_the_variable() {
        for (flags, variable, expected) in [
            ("-v=0", "--watch-lags=1s", "APISERVER_FLAGS: unknown flag: --watch-lags\nDid you"),
            ("-v=0", "--watch-lag", "APISERVER_FLAGS: flag needs an argument: --watch-lag"),
            ("-v=0", "--watch-lag=1m", "APISERVER_FLAGS: invalid argument \"1m\""),
            ("-v=0", "--watch-lag='1s", "APISERVER_FLAGS: a quote is not closed"),
            ("-v=0", "--help", "APISERVER_FLAGS: unknown flag: --help"),
            ("-v=0", "validate", "APISERVER_FLAGS: \"apiserver\" does not take any arguments"),
            ("--secure-port=1", "--secure-port=2", "APISERVER_FLAGS: --secure-port is set by"),
            ("--watch-lag=1m", "-v=0", "invalid argument \"1m\""),
        ] {
            let read = read(&format!("kube-apiserver {flags}"), variable);
            let Err(Exit::Failure(error)) = read else { panic!("{variable}: {read:?}") };
            assert!(error.starts_with(&format!("Error: {expected}")), "{error}");
        }
    }
}
