//! Says where a report's configuration comes from, on standard error so that the report's own
//! output is not changed.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::PathBuf;

use api::text::{printable, without_log_commands};
use features::Release;

pub(super) const APF_IS_OFF: &str = "API Priority and Fairness is off in this cluster: its metrics \
    have no priority level, as with --enable-priority-and-fairness=false";

pub(super) const SKIPPED: &str = "skipped, because only -R reads subdirectories";

/// Where the base configuration comes from.
pub(super) enum Base {
    BuiltIn(Release),
    Files(Vec<PathBuf>),
    Context { name: String, server: String },
}

pub(super) struct Source {
    pub(super) base: Base,
    pub(super) has_manifests: bool,
    pub(super) is_apf_off: bool,
    /// A warning for each FlowSchema that has a subject of an unknown kind.
    pub(super) unknown_subjects: BTreeSet<String>,
}

impl Source {
    /// Prints the source and the warnings. For output other than text, the source is printed only
    /// to a terminal, because a program may parse standard error together with the output.
    pub(super) fn print(&self, is_text: bool) {
        let mut stderr = io::stderr();
        if is_text || stderr.is_terminal() {
            drop(writeln!(stderr, "{}", printable(&self.describe())));
        }
        if self.is_apf_off {
            let effect = "This report shows what would happen if it were on.";
            drop(writeln!(stderr, "Warning: {APF_IS_OFF}. {effect}"));
        }
        for warning in &self.unknown_subjects {
            warn(warning);
        }
    }

    fn describe(&self) -> String {
        const OBJECTS: &str = "FlowSchemas and priority levels";
        let on_top = if self.has_manifests { ", with your manifests on top" } else { "" };
        match &self.base {
            Base::BuiltIn(release) => {
                let has_variable = std::env::var_os("KUBECONFIG").is_some_and(|it| !it.is_empty());
                let why = if has_variable { ", although KUBECONFIG is set" } else { "" };
                format!(
                    "Using the built-in default {OBJECTS} of Kubernetes {release}{on_top}. No \
                     cluster was read{why}: for your cluster's own, pass --context NAME, \
                     --kubeconfig FILE or --base FILE."
                )
            }
            Base::Files(paths) => {
                let paths = Vec::from_iter(paths.iter().map(|path| path.display().to_string()));
                format!("Using the {OBJECTS} in {}{on_top}.", paths.join(", "))
            }
            Base::Context { name, server } => {
                format!("Using the {OBJECTS} of context {name} at {server}{on_top}.")
            }
        }
    }
}

pub(super) fn warn_of_skipped(directories: &[String]) {
    for directory in directories {
        warn(&format!("{directory}: {SKIPPED}"));
    }
}

/// Prints a warning that may quote the user's files.
pub(super) fn warn(text: &str) {
    drop(writeln!(io::stderr(), "Warning: {}", without_log_commands(&printable(text))));
}

/// Whether the metrics come from a server that has APF turned off. With APF, a server reports the
/// seats of each priority level from startup on.
pub(super) fn shows_apf_off(metrics: &str) -> bool {
    let has = |name: &str| metrics.lines().any(|line| line.starts_with(name));
    let seats = ["nominal_limit_seats", "upper_limit_seats", "request_concurrency_limit"];
    has("apiserver_request_total")
        && !seats.iter().any(|name| has(&format!("apiserver_flowcontrol_{name}")))
}
