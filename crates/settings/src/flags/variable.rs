//! Reads flags from environment variables.
//!
//! - `APISERVER_FLAGS` adds flags to a server whose command line a test framework writes.
//! - `APISERVER_DEFAULT_FLAGS` changes the defaults of the ordinary `apiserver`. The container
//!   image sets it.

use std::ffi::OsStr;

use clap::ArgMatches;

use super::interpret;
use super::persona::Persona;
use super::reader::Mode;
use crate::config::Settings;

/// The variable whose flags apply after the command line.
pub const NAME: &str = "APISERVER_FLAGS";
/// The variable whose flags the command line overrides.
pub const DEFAULTS: &str = "APISERVER_DEFAULT_FLAGS";

/// The flags that `APISERVER_FLAGS` must not override. envtest would look for the server at the
/// port or directory that it passed, until it times out.
const FIXED_BY_ENVTEST: [&str; 2] = ["secure-port", "cert-dir"];

/// Reads the flags of the command line, and then those of `APISERVER_FLAGS`. The ordinary
/// `apiserver` ignores the variable.
pub fn interpret(
    command_line: &ArgMatches,
    variable: Option<&OsStr>,
    mode: Mode,
) -> Result<Settings, Vec<String>> {
    let Some(value) = variable.filter(|_| mode != Mode::Program(Persona::Own)) else {
        return interpret::interpret(&[command_line], mode);
    };

    let added = parse(value).map_err(|why| vec![format!("{NAME}: {why}")])?;
    let is_replaced = |flag: &&str| command_line.contains_id(flag) && added.contains_id(flag);
    if let Some(flag) =
        FIXED_BY_ENVTEST.into_iter().find(is_replaced).filter(|_| mode != Mode::Temporary)
    {
        return Err(vec![format!("{NAME}: --{flag} is set by the test, which relies on it")]);
    }

    interpret::interpret(&[command_line, &added], mode)
        .map_err(|errors| attribute_to_variable(NAME, errors, command_line, mode))
}

/// Reads `defaults`, the value of [`DEFAULTS`], and then the command line of the ordinary
/// `apiserver`.
pub fn interpret_over(
    defaults: &OsStr,
    command_line: &ArgMatches,
) -> Result<Settings, Vec<String>> {
    let mode = Mode::Program(Persona::Own);
    if defaults.is_empty() {
        return interpret::interpret(&[command_line], mode);
    }
    let defaults = parse(defaults).map_err(|why| vec![format!("{DEFAULTS}: {why}")])?;
    interpret::interpret(&[&defaults, command_line], mode)
        .map_err(|errors| attribute_to_variable(DEFAULTS, errors, command_line, mode))
}

/// Prefixes the variable's name to each error that the command line alone does not cause. Otherwise
/// a user who has forgotten the variable would search the command line for the flag.
fn attribute_to_variable(
    name: &str,
    errors: Vec<String>,
    command_line: &ArgMatches,
    mode: Mode,
) -> Vec<String> {
    let own = interpret::interpret(&[command_line], mode).err().unwrap_or_default();
    let blame = |error| if own.contains(&error) { error } else { format!("{name}: {error}") };
    errors.into_iter().map(blame).collect()
}

/// Whether `APISERVER_FLAGS` sets a flag in this process's environment.
pub fn sets(flag: &str) -> bool {
    values(flag).is_some()
}

/// The values that `APISERVER_FLAGS` gives a flag in this process's environment.
pub fn values(flag: &str) -> Option<Vec<String>> {
    let added = parse(&std::env::var_os(NAME)?).ok()?;
    Some(added.try_get_many::<String>(flag).ok()??.cloned().collect())
}

/// The `--record-writes` and `--watch-lag` flags of `APISERVER_FLAGS`, which `stale-check` adds to
/// it. Empty unless the variable has `--record-writes`.
pub fn of_stale_check() -> Vec<String> {
    let given = |flag| values(flag).into_iter().flatten().map(move |it| format!("--{flag}={it}"));
    if sets("record-writes") {
        given("record-writes").chain(given("watch-lag")).collect()
    } else {
        Vec::new()
    }
}

fn parse(value: &OsStr) -> Result<ArgMatches, String> {
    let text = value.to_str().ok_or("it is not UTF-8")?;
    let words = shlex::split(text).ok_or("a quote is not closed, or it ends with a backslash")?;
    let parser = super::parser().no_binary_name(true);
    let words = super::spelling::canonical(words.into_iter().map(Into::into).collect());
    parser.try_get_matches_from(words).map_err(|error| super::describe_error(&error))
}
