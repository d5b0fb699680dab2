//! The server's flags, with kube-apiserver's names.
//!
//! Each `*_flags` module has a table of flags, and reads them into one part of the settings.
//! `table` builds the parser and `--help` from these tables. `interpret` puts the parts together,
//! and reports all errors at once.

mod admission_flags;
mod aggregation_flags;
mod audit_flags;
mod authentication_flags;
mod authorization_flags;
mod cluster_mode;
mod controller_flags;
mod etcd_flags;
pub mod flag;
mod generic_flags;
pub mod help;
mod interpret;
mod kubelet_flags;
mod output_flags;
pub mod persona;
mod reader;
pub mod release;
mod serving_flags;
mod spelling;
mod storage_flags;
mod table;
mod unknown;
pub mod upstream;
mod values;
pub mod variable;

use std::ffi::{OsStr, OsString};

use clap::Command;

pub use self::cluster_mode::{default as cluster_default, mode_of_program, parse_real_cluster};
pub(crate) use self::etcd_flags::needs_etcd;
pub use self::flag::{OUTPUT, temporary_default};
pub use self::reader::Mode;
pub use self::spelling::{FORMER_NAMES, canonical};
pub use self::table::{arguments, is_flag, one_value_each, ours, summary};
pub use self::unknown::{describe_error, equivalent_flag};
pub use self::values::integer;
use crate::config::Settings;

/// Builds a parser for the server's flags, without subcommands, `--help` or `--version`.
pub fn parser() -> Command {
    let parser = Command::new("apiserver").disable_help_flag(true).disable_version_flag(true);
    parser.args(arguments(|_| None))
}

/// Reads the flags of a temporary server. The error has one message for each invalid flag.
pub fn parse_temporary(flags: Vec<OsString>) -> Result<Settings, Vec<String>> {
    let flags = canonical(flags);
    let matches = parser().no_binary_name(true).try_get_matches_from(flags);
    interpret::interpret(
        &[&matches.map_err(|error| vec![describe_error(&error)])?],
        Mode::Temporary,
    )
}

/// Reads `added`, a value of `APISERVER_FLAGS`, as the only flags of a temporary server.
pub fn parse_added(added: &OsStr) -> Result<Settings, Vec<String>> {
    let none = parser().no_binary_name(true).try_get_matches_from::<_, OsString>([]);
    let none = none.map_err(|error| vec![describe_error(&error)])?;
    variable::interpret(&none, Some(added), Mode::Temporary)
}

/// Reads the flags of a server that `cluster create` or `kind` starts, followed by `added`, the
/// value of `APISERVER_FLAGS`.
pub fn parse_cluster(flags: &[OsString], added: &OsStr) -> Result<Settings, Vec<String>> {
    let names_nodes = variable::sets("simulate-node-names")
        || flags.iter().any(|it| it.as_encoded_bytes().starts_with(b"--simulate-node-names="));
    let one_node = (!names_nodes).then(|| OsString::from("--simulate-nodes=1"));
    let parser = parser().no_binary_name(true);
    let matches = parser.try_get_matches_from(one_node.iter().chain(flags));
    let matches = matches.map_err(|error| vec![describe_error(&error)])?;
    let settings = variable::interpret(&matches, Some(added), Mode::Temporary)?;
    // A cluster may be left running for days, and should write nothing while it is idle. So renew
    // the identity Lease only with `--simulate-heartbeats`.
    let renews_identity = settings.simulation.as_ref().is_some_and(|it| it.has_heartbeats);
    Ok(Settings { renews_identity, ..settings })
}
