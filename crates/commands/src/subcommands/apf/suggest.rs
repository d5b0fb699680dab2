//! `apiserver apf suggest`

use std::io::{self, Read, Write as _};

use insight::simulate::Simulation;
use insight::suggest::{Choices, Goal, Suggestion, suggest};
use insight::{Subject, VerbSet};
use settings::flags::help::CommandHelp as _;

use super::cluster::{self, Cluster};
use super::{Error, Output, logs};
use crate::subcommands::Findings;

/// Far more than any level needs. The sum of all shares must fit into 32 bits.
const SIZE_MAX: i64 = 10_000_000;

const USAGE: &str =
    "name one user or group, with --jail, --protect, --jail-group or --protect-group";

/// Print the FlowSchemas and the priority level that jail or protect a user or a group; changes no cluster
#[derive(Debug, Clone, PartialEq, clap::Args)]
#[command(example = "apiserver apf suggest --context prod --audit audit.log --jail bot")]
#[command(common_flags = &["jail", "protect", "jail-group", "protect-group", "only", "context", "audit", "output"])]
#[group(skip)]
pub(crate) struct Arguments {
    /// Limit this user to a few seats, such as system:serviceaccount:ci:bot
    #[arg(long, value_name = "USER")]
    jail: Vec<String>,
    /// Keep seats for this user that no other can take
    #[arg(long, value_name = "USER")]
    protect: Vec<String>,
    /// Like --jail, for all members of a group together
    #[arg(long, value_name = "GROUP")]
    jail_group: Vec<String>,
    /// Like --protect, for all members of a group together
    #[arg(long, value_name = "GROUP")]
    protect_group: Vec<String>,
    /// Jail only lists and watches, or only writes
    #[arg(long, value_name = "lists|writes", conflicts_with_all = ["protect", "protect_group"])]
    only: Option<VerbSet>,
    /// The level's shares [chosen from the log]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=SIZE_MAX))]
    shares: Option<u32>,
    /// The length of each of the level's queues
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=SIZE_MAX))]
    queue_length: Option<u32>,
    #[command(flatten)]
    cluster: cluster::Flags,
    #[command(flatten)]
    logs: logs::TimedFlags,
    /// List all flows that gain or lose
    #[arg(long)]
    all: bool,
    /// The format: manifests below a comment, or a report that has them in `objects`
    #[arg(short, long, value_name = "FORMAT", default_value = "yaml")]
    output: Format,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    #[value(alias = "text")]
    Yaml,
    Json,
}

pub(super) fn run(arguments: &Arguments, stdin: &mut dyn Read) -> Result<Findings, Error> {
    let Arguments {
        jail,
        protect,
        jail_group,
        protect_group,
        only,
        shares,
        queue_length,
        cluster,
        logs,
        all,
        output,
    } = arguments;
    let (goal, name, is_group) =
        match (&jail[..], &protect[..], &jail_group[..], &protect_group[..]) {
            ([name], [], [], []) => (Goal::Jail, name, false),
            ([], [name], [], []) => (Goal::Protect, name, false),
            ([], [], [name], []) => (Goal::Jail, name, true),
            ([], [], [], [name]) => (Goal::Protect, name, true),
            _ => return Err(Error::Usage(USAGE)),
        };

    let cluster @ Cluster { base, new, metrics, .. } = &cluster.read(logs.files(), stdin)?;
    let trace = (!logs.is_empty()?).then(|| logs.read(cluster, stdin)).transpose()?;
    let simulation =
        Simulation { base, new: new.as_ref(), metrics, scales: &[], expectations: &[], seed: 0 };
    let choices = Choices { only: *only, shares: *shares, queue_length: *queue_length };
    let subject = if is_group {
        Subject::Group(name.clone())
    } else {
        Subject::from_name(name, trace.as_ref())
    };
    let suggestion = suggest(goal, &subject, choices, &simulation, trace.as_ref())?;

    let text = match output {
        Format::Yaml => manifests(&suggestion, *all),
        Format::Json => Output::Json.render(&suggestion, *all),
    };
    cluster.source.print(false);
    // The manifests usually go to a file or to kubectl, where nobody reads their comment.
    if let Some(warning) = &suggestion.warning {
        drop(writeln!(io::stderr(), "Warning: {}", api::text::printable(warning)));
    }
    Ok(Findings { text, ok: true })
}

fn manifests(suggestion: &Suggestion, all: bool) -> String {
    // These may occur in a name. YAML would end the comment at the first two, and rejects the rest.
    let unsafe_characters = ['\u{2028}', '\u{2029}', '\u{feff}', '\u{fffe}', '\u{ffff}'];
    let description = Output::Text.render(suggestion, all).replace(unsafe_characters, "\u{fffd}");
    let comment = description.lines().map(|line| format!("# {line}").trim_end().to_owned() + "\n");
    let documents: Vec<_> = suggestion.objects.iter().map(codec::yaml::to_vec).collect();
    comment.collect::<String>() + &*String::from_utf8_lossy(&documents.join(&b"---\n"[..]))
}
