//! The command line of `apiserver cluster`.

use clap::{Arg, ArgMatches, Command};
use settings::flags;
use settings::flags::help::{CommandHelp as _, server_help, with_help};
use system::exit::Exit;

/// The name of the command.
pub const NAME: &str = "cluster";

/// A parsed command.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "`parser` describes them")]
pub enum ClusterCommand {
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

/// The clap definition of `apiserver cluster`.
pub fn parser() -> Command {
    let name = Arg::new("name").value_name("NAME").help("The name of the cluster");
    let file = Arg::new("kubeconfig").long("kubeconfig").value_name("PATH");
    let create = Command::new("create")
        .about("Start a cluster, and make it kubectl's current context")
        .example("apiserver cluster create dev --emulated-version=1.34")
        .arg(&name)
        .arg(
            file.clone()
                .help("The kubeconfig to change; by default the one that kubectl would change"),
        )
        .disable_help_flag(true)
        .defer(|create| {
            let create = create.args(flags::arguments(default)).arg(server_help());
            create.after_help(flags::summary(default)).after_long_help("")
        });

    let others = [
        Command::new("list").about("List the clusters, and whether they are running"),
        Command::new("kubeconfig").about("Print a cluster's kubeconfig").arg(&name),
        Command::new("delete")
            .about("Stop a cluster, and remove it from the kubeconfig")
            .arg(name)
            .arg(file.help("Also remove the cluster from this kubeconfig")),
    ];

    with_help(Command::new(NAME).about("Keep simulated clusters running in the background"))
        .subcommand(create)
        .subcommands(others.map(with_help))
}

fn default(flag: &str) -> Option<&'static str> {
    if flag == "simulate-nodes" { Some("1") } else { flags::temporary_default(flag) }
}

/// Reads the arguments.
pub fn read(matches: &ArgMatches) -> Result<ClusterCommand, Exit> {
    let missing = |what: &str| Exit::failure([format!("name {what}")]);
    let (command, matches) = matches
        .subcommand()
        .ok_or_else(|| missing("a command: create, list, kubeconfig or delete"))?;
    let text = |id| matches.get_one::<String>(id).cloned();
    let name = || text("name").ok_or_else(|| missing("the cluster"));
    Ok(match command {
        "create" => {
            let given = matches.ids().filter(|id| flags::is_flag(id.as_str()));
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
