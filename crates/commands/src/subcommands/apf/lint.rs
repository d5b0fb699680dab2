//! `apiserver apf lint`

use std::io::Read;
use std::path::{Path, PathBuf};

use api::quote::go_quote;
use insight::lint::{self, Checked, Expectation, Finding, Policy, Report, Rule};
use insight::{Configuration, Objects};
use serde::Serialize;
use settings::flags::help::CommandHelp as _;

use super::cluster::{self, Cluster};
use super::source::{SKIPPED, warn_of_skipped};
use super::{Error, document};
use crate::subcommands::Findings;
use crate::subcommands::formats::{self, Annotation, Case, Format, Severity};
use crate::subcommands::inputs::Inputs;

const COMMAND: &str = "apiserver apf lint";

/// Find mistakes in FlowSchemas and priority levels
#[derive(Debug, Clone, PartialEq, clap::Args)]
#[command(example = "apiserver apf lint --context prod -f jail.yaml")]
#[command(common_flags = &["filename", "context", "recursive", "expect", "allow", "deny", "output"])]
#[group(skip)]
pub(crate) struct Arguments {
    /// The same as -f
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    cluster: cluster::Flags,
    #[command(flatten)]
    policy: PolicyFlags,
    /// Rules to report as errors
    #[arg(long, value_name = "RULE,...", value_delimiter = ',')]
    deny: Vec<Rule>,
    /// The output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Format,
}

#[derive(Debug, Clone, PartialEq, clap::Args)]
#[group(skip)]
pub(super) struct PolicyFlags {
    /// A YAML list of the levels that requests must reach, and of the seats that levels must keep;
    /// may be repeated
    #[arg(long, value_name = "FILE")]
    pub(super) expect: Vec<PathBuf>,
    /// Rules not to report
    #[arg(long, value_name = "RULE,...", value_delimiter = ',')]
    allow: Vec<Rule>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Outcome {
    #[serde(flatten)]
    report: Report,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    skipped_directories: Vec<String>,
}

pub(super) fn run(arguments: &Arguments, stdin: &mut dyn Read) -> Result<Findings, Error> {
    check(arguments, stdin).inspect_err(|error| error.print_report(COMMAND, arguments.output))
}

fn check(arguments: &Arguments, stdin: &mut dyn Read) -> Result<Findings, Error> {
    let Arguments { paths, mut cluster, policy, deny, output } = arguments.clone();
    cluster.filename.extend(paths);
    if cluster.filename.is_empty() && !cluster.has_base() {
        return Err(Error::Usage(
            "nothing to lint; name manifests with -f, a dump with --base, or a cluster with --context",
        ));
    }

    // The warning comes first, because it may explain an error: the objects are all in there.
    let inputs = Inputs::as_applied(&cluster.filename, cluster.recursive);
    let skipped_directories = inputs.skipped_directories();
    if output == Format::Text {
        warn_of_skipped(&skipped_directories);
    }

    let Cluster { base, new, server, mut source, .. } = cluster.read(&policy.expect, stdin)?;
    let policy = Policy { denied: deny, ..policy.read(stdin)? };

    let release = cluster.emulated_version;
    let (configuration, before) = match new {
        Some(new) => (new, base),
        None => (base, Configuration::new(Objects::bootstrap(release), server)),
    };
    let mut report = lint::lint(release, &configuration, &before, &policy)?;
    report.merge_leases_in_bulk();

    // The report already lists unknown subjects, so do not warn about them again.
    source.unknown_subjects.clear();
    source.print(output == Format::Text);
    let outcome = Outcome { report, skipped_directories };
    Ok(Findings { text: outcome.render(output), ok: outcome.report.passes() })
}

impl PolicyFlags {
    pub(super) fn read(&self, stdin: &mut dyn Read) -> Result<Policy, Error> {
        let mut policy = Policy { allowed: self.allow.clone(), ..Policy::default() };
        for path in &self.expect {
            policy.expectations.extend(read_expectations(path, stdin)?);
        }
        Ok(policy)
    }
}

fn read_expectations(path: &Path, stdin: &mut dyn Read) -> Result<Vec<Expectation>, Error> {
    document::read(path, stdin, "a list of expectations", |document, line_of| {
        Expectation::list_from_json(document, &path.display().to_string(), line_of)
    })
}

impl Outcome {
    fn render(&self, format: Format) -> String {
        match format {
            Format::Text => self.report.to_string(),
            Format::Json => formats::json(self),
            Format::Junit => formats::junit(COMMAND, &self.cases()),
            Format::Github => formats::github(&self.cases(), &(self.report.summary() + "\n")),
        }
    }

    fn cases(&self) -> Vec<Case> {
        let mut cases = cases(&self.report);
        cases.extend(self.skipped_directories.iter().map(|it| case_of_skipped_directory(it)));
        cases.sort_by(|a, b| (&a.file, a.line).cmp(&(&b.file, b.line)));
        cases
    }
}

/// A case for each finding and each expectation that is met.
pub(super) fn cases(report: &Report) -> Vec<Case> {
    let findings = report.findings.iter().map(case_of_finding);
    let met = report.expectations.iter().filter(|checked| checked.met);
    let mut cases = Vec::from_iter(findings.chain(met.map(case_of_met_expectation)));
    // Some CI systems fail on a report without a test.
    if cases.is_empty() {
        cases.push(Case { subject: "no findings".to_owned(), ..Case::default() });
    }
    cases
}

fn case_of_finding(finding: &Finding) -> Case {
    // A warning fails the command, so it must fail its test too.
    let severity = match finding.severity {
        lint::Severity::Error | lint::Severity::Warning => Severity::Error,
        lint::Severity::Note => Severity::Notice,
    };
    let annotation = Annotation {
        severity,
        line: finding.line,
        message: finding.message.clone(),
        details: finding.details(),
    };
    Case {
        file: finding.file.clone(),
        line: finding.line,
        subject: format!("{}: {} {}", finding.rule.id(), finding.kind, go_quote(&finding.name)),
        annotations: vec![annotation],
        ..Case::default()
    }
}

fn case_of_met_expectation(checked: &Checked) -> Case {
    Case {
        file: Some(checked.file.clone()),
        line: Some(checked.line),
        subject: checked.expectation.clone(),
        ..Case::default()
    }
}

fn case_of_skipped_directory(directory: &str) -> Case {
    let annotation = Annotation {
        severity: Severity::Warning,
        line: None,
        message: format!("{directory}: {SKIPPED}"),
        details: Vec::new(),
    };
    let subject = format!("directory {directory}");
    Case { subject, is_skipped: true, annotations: vec![annotation], ..Case::default() }
}
