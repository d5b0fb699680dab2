//! The command line of `apiserver kind-config`.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Command, value_parser};
use settings::flags;
use settings::flags::help::server_help;
use system::exit::Exit;

/// The name of the command.
pub const NAME: &str = "kind-config";

/// The arguments of the command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    pub(crate) file: Option<PathBuf>,
    pub(crate) binary: Option<PathBuf>,
    /// The server's flags, by name and value.
    pub(crate) flags: Vec<(String, String)>,
}

/// The clap definition of `apiserver kind-config`.
pub fn parser() -> Command {
    let path = |id| Arg::new(id).value_name("FILE").value_parser(value_parser!(PathBuf));
    let binary = "The static Linux build of this program for the nodes; by default this file";
    Command::new(NAME)
        .about("Print a config that puts this server into the real kind")
        .long_about(
            "Print kind's configuration FILE with the mounts and kubeadm patches that put this \
             server, with the given flags, in the place of kube-apiserver. No file is changed. \
             Pipe the output into kind create cluster --config -",
        )
        .override_usage("apiserver kind-config [flags] [FILE]")
        .arg(path("file").help("kind's configuration; - is standard input [one node]"))
        .arg(path("binary").long("binary").help(binary))
        .disable_help_flag(true)
        .defer(|command| {
            let command = command.args(flags::arguments(flags::cluster_default)).arg(server_help());
            command
                .after_help("It takes the server's flags too; --help lists all flags.")
                .after_long_help("")
        })
}

/// Reads the arguments.
pub fn read(matches: &ArgMatches) -> Result<Request, Exit> {
    let flags = flags::one_value_each(matches).map_err(|name| {
        Exit::failure([format!("--{name} is repeated, but kind passes on one value of a flag")])
    })?;
    let [file, binary] = ["file", "binary"].map(|id| matches.get_one(id).cloned());
    Ok(Request { file, binary, flags })
}
