//! `apiserver apf explain`

use std::io::Read;

use insight::{Request, explain};
use settings::flags::help::CommandHelp as _;

use super::cluster::{self, Cluster};
use super::{Error, Output, logs};
use crate::subcommands::Findings;

const USAGE: &str = "give a request, such as --as alice GET /api/v1/pods, or a log with --audit";

/// Show which FlowSchema matches a request and why, or classify the requests of an audit log
#[derive(Debug, Clone, PartialEq, clap::Args)]
#[command(example = "apiserver apf explain --context prod --as bot GET /api/v1/pods")]
#[command(common_flags = &["as", "filename", "context", "audit", "output"])]
#[group(skip)]
pub(crate) struct Arguments {
    /// The request, such as GET /api/v1/pods?limit=500; the method may be left out
    #[arg(value_name = "METHOD PATH")]
    request: Vec<String>,
    /// Who sends it; groups are added as impersonation adds them
    #[arg(long = "as", value_name = "USER")]
    user: Option<String>,
    /// A group of that user; may be repeated
    #[arg(long, value_name = "GROUP")]
    as_group: Vec<String>,
    #[command(flatten)]
    cluster: cluster::Flags,
    #[command(flatten)]
    logs: logs::Flags,
    /// Also list the FlowSchemas about other users, or all rows of a log
    #[arg(long)]
    all: bool,
    /// The output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

pub(super) fn run(arguments: &Arguments, stdin: &mut dyn Read) -> Result<Findings, Error> {
    let Arguments { request, user, as_group, cluster, logs, all, output } = arguments;
    let words: Vec<&str> = request.iter().flat_map(|word| word.split_whitespace()).collect();
    let request = match (user, &words[..], logs.audit.is_empty()) {
        (Some(user), [uri], true) => Some(Request::new(user, as_group, "GET", uri)?),
        (Some(user), [method, uri], true) => Some(Request::new(user, as_group, method, uri)?),
        (None, [], false) if as_group.is_empty() => None,
        _ => return Err(Error::Usage(USAGE)),
    };
    let Cluster { base, new, metrics, source, .. } = cluster.read(&logs.audit, stdin)?;
    let text = if let Some(request) = request {
        output.render(&explain::request(new.as_ref().unwrap_or(&base), &metrics, &request), *all)
    } else {
        let trace = logs.read(&[], None, &metrics, stdin)?;
        output.render(&explain::log(&trace, &base, new.as_ref()), *all)
    };
    source.print(*output == Output::Text);
    Ok(Findings { text, ok: true })
}
