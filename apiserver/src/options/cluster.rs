//! The command line of `apiserver cluster`.

use std::ffi::{OsStr, OsString};

use clap::{Arg, ArgMatches, Command};

use super::reader::Mode;
use super::{flag, flags, parser, variable};
use crate::commands::with_help;
use crate::config::Settings;
use crate::exit::{self, Exit};

pub(super) const NAME: &str = "cluster";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ClusterCommand {
    /// Each of the server's `flags` is one `--name=value`.
    Create {
        name: String,
        kubeconfig: Option<String>,
        flags: Vec<String>,
    },
    List,
    Kubeconfig {
        name: String,
    },
    Delete {
        name: String,
        kubeconfig: Option<String>,
    },
}

pub(super) fn parser() -> Command {
    let name = Arg::new("name").value_name("NAME").help("The name of the cluster");
    let file = Arg::new("kubeconfig").long("kubeconfig").value_name("PATH");
    let create = Command::new("create")
        .about("Start a cluster, and make it kubectl's current context")
        .arg(&name)
        .arg(file.clone().help("The file to change; by default the one that kubectl would"))
        .disable_help_flag(true)
        .defer(|create| {
            let create = create.args(flags::arguments(default)).arg(parser::help());
            create.after_help(flags::summary(default)).after_long_help("")
        });
    let others = [
        Command::new("list").about("List the clusters, and whether they are running"),
        Command::new("kubeconfig").about("Print a cluster's kubeconfig").arg(&name),
        Command::new("delete")
            .about("Stop a cluster, and remove it from the kubeconfig")
            .arg(name)
            .arg(file.help("A file to remove it from, besides the one that create changed")),
    ];
    with_help(Command::new(NAME).about("Keep simulated clusters running in the background"))
        .subcommand(create)
        .subcommands(others.map(with_help))
}

fn default(flag: &str) -> Option<&'static str> {
    if flag == "simulate-nodes" { Some("1") } else { flag::temporary_default(flag) }
}

pub(super) fn read(matches: &ArgMatches) -> Result<ClusterCommand, Exit> {
    let missing = |what: &str| Exit::failure([format!("name {what}")]);
    let (command, matches) = matches
        .subcommand()
        .ok_or_else(|| missing("a command: create, list, kubeconfig or delete"))?;
    let text = |id| matches.get_one::<String>(id).cloned();
    let name = || text("name").ok_or_else(|| missing("the cluster"));
    Ok(match command {
        "create" => {
            let given = matches.ids().filter(|id| flags::kind(id.as_str()).is_some());
            let flags = given.flat_map(|id| {
                let values = matches.get_many::<String>(id.as_str()).into_iter().flatten();
                values.map(move |value| format!("--{id}={value}"))
            });
            let flags = flags.collect();
            ClusterCommand::Create { name: name()?, kubeconfig: text("kubeconfig"), flags }
        }
        "kubeconfig" => ClusterCommand::Kubeconfig { name: name()? },
        "delete" => ClusterCommand::Delete { name: name()?, kubeconfig: text("kubeconfig") },
        _ => ClusterCommand::List,
    })
}

/// Reads the flags of a cluster's server, and `added`, the value of `APISERVER_FLAGS`.
pub(crate) fn settings(flags: &[OsString], added: &OsStr) -> Result<Settings, Vec<String>> {
    let names_nodes = variable::sets("simulate-node-names")
        || flags.iter().any(|it| it.as_encoded_bytes().starts_with(b"--simulate-node-names="));
    let one_node = (!names_nodes).then(|| OsString::from("--simulate-nodes=1"));
    let parser = parser::server_flags().no_binary_name(true);
    let matches = parser.try_get_matches_from(one_node.iter().chain(flags));
    let matches = matches.map_err(|error| vec![exit::describe(&error)])?;
    let settings = variable::interpret(&matches, Some(added), Mode::Temporary)?;
    // A cluster may be forgotten for days, and should write nothing meanwhile.
    let renews_identity = controllers::internal::has_heartbeats(&settings.config.controllers);
    Ok(Settings { renews_identity, ..settings })
}
