//! `apiserver apf top`

use std::io::Read;

use insight::top::{self, By, Moment, Order, Query};

use super::{Error, Output, cluster, logs};
use crate::subcommands::Findings;

#[derive(Debug, Clone, PartialEq, clap::Args)]
#[group(skip)]
pub(crate) struct Arguments {
    #[command(flatten)]
    logs: logs::TimedFlags,
    /// Group the rows by user, verb, resource, namespace, user-agent, or several of them
    #[arg(long, value_name = "KEY,...", value_delimiter = ',', default_value = "user")]
    by: Vec<By>,
    /// Sort the rows by seats, requests, wait or 429s
    #[arg(long, value_name = "COLUMN", default_value = "seats")]
    sort_by: Order,
    /// Only requests from this time on, such as 2026-03-02T10:15:00Z or, in UTC, 10:15
    #[arg(long, value_name = "TIME")]
    after: Option<Moment>,
    /// Only requests before this time
    #[arg(long, value_name = "TIME")]
    before: Option<Moment>,
    #[command(flatten)]
    cluster: cluster::Flags,
    /// List all rows
    #[arg(long)]
    all: bool,
    /// The output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

pub(super) fn run(arguments: &Arguments, stdin: &mut dyn Read) -> Result<Findings, Error> {
    let Arguments { logs, by, sort_by, after, before, cluster, all, output } = arguments.clone();
    if logs.is_empty()? {
        return Err(Error::Usage("give a log with --audit"));
    }

    let cluster = cluster.read(logs.files(), stdin)?;
    let mut query = Query::new(By::User);
    query.by = by;
    query.order = sort_by;
    query.after = after;
    query.before = before;

    let configuration = cluster.new.as_ref().unwrap_or(&cluster.base);
    let trace = logs.read_under(configuration, &cluster, stdin)?;
    let top = top::log(&trace, configuration, &cluster.metrics, &query)?;
    cluster.source.print(output == Output::Text);
    Ok(Findings { text: output.render(&top, all), ok: true })
}
