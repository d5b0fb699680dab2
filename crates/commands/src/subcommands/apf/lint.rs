//! `apiserver apf lint`

use std::io::Read;
use std::path::PathBuf;

use insight::lint::lint_in;
use insight::lint::{Policy, Rule};
use insight::{Configuration, Objects};

use super::cluster::{self, Cluster};
use super::{Error, Output};
use crate::subcommands::Findings;

#[derive(Debug, Clone, PartialEq, clap::Args)]
#[group(skip)]
pub(crate) struct Arguments {
    /// The same as -f
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    cluster: cluster::Flags,
    /// Rules not to report
    #[arg(long, value_name = "RULE,...", value_delimiter = ',')]
    allow: Vec<Rule>,
    /// Rules to report as errors
    #[arg(long, value_name = "RULE,...", value_delimiter = ',')]
    deny: Vec<Rule>,
    /// The output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

pub(super) fn run(arguments: &Arguments, stdin: &mut dyn Read) -> Result<Findings, Error> {
    let Arguments { paths, mut cluster, allow, deny, output } = arguments.clone();
    cluster.filename.extend(paths);
    if cluster.filename.is_empty() && !cluster.has_base() {
        return Err(Error::Usage(
            "nothing to lint; name manifests with -f, a dump with --base, or a cluster with --context",
        ));
    }

    let Cluster { base, new, server, mut source, .. } = cluster.read([], stdin)?;
    let policy = Policy { allowed: allow, denied: deny };
    let release = cluster.emulated_version;
    let report = match new {
        Some(new) => lint_in(release, &new, &base, &policy)?,
        None => lint_in(
            release,
            &base,
            &Configuration::new(Objects::bootstrap_in(release), server),
            &policy,
        )?,
    };

    // The report already lists unknown subjects, so do not warn about them again.
    source.unknown_subjects.clear();
    source.print(output == Output::Text);
    Ok(Findings { text: output.render(&report, false), ok: report.passes() })
}
