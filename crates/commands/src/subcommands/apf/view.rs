//! The flags of `apiserver apf view`.

use std::path::PathBuf;

use settings::flags::help::CommandHelp as _;

/// Serve a live page of a cluster's seats, queues and 429s; needs kubectl
#[derive(Debug, Clone, PartialEq, clap::Args)]
#[command(example = "apiserver apf view --demo")]
#[command(common_flags = &["kubeconfig", "context", "port", "demo"])]
#[group(skip)]
pub(crate) struct Arguments {
    /// The kubeconfig [kubectl's default]
    #[arg(long, value_name = "FILE")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// The kubeconfig context [the current one]
    #[arg(long, value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// The page's port on 127.0.0.1 [a free one]
    #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    pub(crate) port: u16,
    /// Start a small server in memory, overload it, and show that
    #[arg(long, conflicts_with_all = ["kubeconfig", "context"])]
    pub(crate) demo: bool,
}
