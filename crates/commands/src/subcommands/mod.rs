//! The subcommands. `validate`, `convert` and `explain-validation` use the server's types, defaults
//! and rules offline; `envtest-assets` lets tests start a server; `storage` maintains the store of
//! a stopped server; `apf` examines any cluster's flow control.

pub(crate) mod apf;
mod convert;
pub(crate) mod envtest_assets;
mod explain;
mod formats;
mod inputs;
pub(crate) mod kind_assets;
mod release;
pub(crate) mod setup_envtest;
mod storage;
pub(crate) mod stray;
#[cfg(test)]
mod tests;
mod validate;

use std::io::Read;
use std::sync::Arc;

use api::quote::go_quote;
use clap::{ArgMatches, Command};
use features::Features;
use registry::RuntimeConfig;
use registry::resources::Resources;
use settings::flags::help::with_help;
use system::exit::Exit;

/// A parsed subcommand.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Subcommand {
    /// `validate`: check manifests.
    Validate(validate::Arguments),
    /// `convert`: convert manifests to another API version.
    Convert(convert::Arguments),
    /// `explain-validation`: list a kind's validation rules.
    ExplainValidation(explain::Arguments),
    /// `envtest-assets`: make a folder from which envtest starts this server.
    EnvtestAssets(envtest_assets::Arguments),
    /// `storage`: check, export, import or compact the objects on disk.
    Storage(storage::Arguments),
}

/// The result of a subcommand.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Findings {
    /// The text for standard output.
    pub text: String,
    /// Whether it succeeded; otherwise the exit code is 1.
    pub ok: bool,
}

/// The clap definitions of the variants of `Subcommand`.
pub(crate) fn parsers() -> [Command; 5] {
    let parsers = [
        validate::parser(),
        convert::parser(),
        explain::parser(),
        envtest_assets::parser(),
        storage::parser(),
    ];
    parsers.map(with_help)
}

/// The built-in resources and Faults.
fn known_resources(features: Features, config: &RuntimeConfig) -> Resources {
    Resources::built_in(features, config).with([Arc::new(rehearsal::resource())].iter())
}

/// Lists names as `a, b or c`.
fn alternatives(names: &[&str]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} or {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// Returns the format of the last `-o`, or the first of `forms` by default.
fn output<T: Copy>(matches: &ArgMatches, forms: &[(&str, T)]) -> Result<T, Exit> {
    let Some(asked) = matches.get_many::<String>("output").into_iter().flatten().last() else {
        return Ok(forms[0].1);
    };
    let found = forms.iter().find(|(name, _)| name == asked);
    found.map(|(_, form)| *form).ok_or_else(|| {
        let names: Vec<_> = forms.iter().map(|(name, _)| *name).collect();
        Exit::failure([format!(
            "invalid argument {} for \"-o, --output\" flag: must be {}",
            go_quote(asked),
            alternatives(&names)
        )])
    })
}

impl Subcommand {
    /// The subcommand that was given, if any.
    ///
    /// # Errors
    ///
    /// [`Exit`] if its arguments are invalid.
    pub(crate) fn from_matches(matches: &ArgMatches) -> Result<Option<Self>, Exit> {
        let subcommand = match matches.subcommand() {
            Some((validate::NAME, matches)) => Self::Validate(validate::Arguments::read(matches)?),
            Some((convert::NAME, matches)) => Self::Convert(convert::Arguments::read(matches)?),
            Some((explain::NAME, matches)) => {
                Self::ExplainValidation(explain::Arguments::read(matches)?)
            }
            Some((envtest_assets::NAME, matches)) => {
                Self::EnvtestAssets(envtest_assets::Arguments::read(matches)?)
            }
            Some((storage::NAME, matches)) => Self::Storage(storage::Arguments::read(matches)?),
            _ => return Ok(None),
        };
        Ok(Some(subcommand))
    }

    /// Runs the subcommand. `stdin` is read only for the file name `-`, which is the default of
    /// `storage import`.
    ///
    /// # Errors
    ///
    /// [`Exit`] if the subcommand fails.
    pub(crate) fn run(&self, stdin: &mut dyn Read) -> Result<Findings, Exit> {
        match self {
            Self::Validate(arguments) => Ok(validate::run(arguments, stdin)),
            Self::Convert(arguments) => convert::run(arguments, stdin),
            Self::ExplainValidation(arguments) => explain::run(arguments),
            Self::EnvtestAssets(arguments) => envtest_assets::run(arguments),
            Self::Storage(arguments) => storage::run(arguments, stdin),
        }
    }
}
