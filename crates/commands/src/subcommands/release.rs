//! `--emulated-version` of the commands that work with one Kubernetes version.

use clap::{Arg, ArgAction, ArgMatches};
use features::Release;
use system::exit::Exit;

const FLAG: &str = "emulated-version";

pub(super) fn argument() -> Arg {
    let help = format!("The Kubernetes version, such as 1.34 [{}]", Release::default());
    Arg::new(FLAG).long(FLAG).action(ArgAction::Append).value_name("VERSION").help(help)
}

pub(super) fn read(matches: &ArgMatches) -> Result<Release, Exit> {
    let Some(version) = matches.get_many::<String>(FLAG).and_then(Iterator::last) else {
        return Ok(Release::default());
    };
    Release::containing(version).map_err(|error| Exit::failure([format!("--{FLAG}: {error}")]))
}
