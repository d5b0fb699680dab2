//! kind's command line.

use std::path::PathBuf;

use clap::{ArgAction, Args, Parser, Subcommand};

/// The version of kind whose command line is imitated.
pub(super) const VERSION: &str = "0.32.0";

/// Stand in for kind, with simulated clusters that run no containers
#[derive(Debug, Parser)]
#[command(name = "kind", args_override_self = true)]
pub(super) struct Kind {
    /// Print no progress and no warnings
    #[arg(short, long, global = true, action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(super) quiet: bool,
    /// No effect
    #[arg(short, long, global = true, alias = "loglevel")]
    verbosity: Option<String>,
    /// Print the version
    #[arg(long)]
    pub(super) version: bool,
    #[command(subcommand)]
    pub(super) command: Option<Verb>,
}

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// Create a cluster
    #[command(subcommand)]
    Create(Create),
    /// Delete clusters
    #[command(subcommand)]
    Delete(Delete),
    /// Print clusters, nodes or a kubeconfig
    #[command(subcommand)]
    Get(Get),
    /// Write a kubeconfig or the logs
    #[command(subcommand)]
    Export(Export),
    /// Check the arguments but load nothing, because a simulated cluster needs no images
    #[command(subcommand)]
    Load(Load),
    /// Print the version
    Version,
}

#[derive(Debug, Args)]
pub(super) struct Name {
    /// The cluster; by default $KIND_CLUSTER_NAME, or else kind
    #[arg(short, long)]
    pub(super) name: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct Target {
    #[command(flatten)]
    pub(super) name: Name,
    /// The file to change; by default the one that kubectl would
    #[arg(long)]
    pub(super) kubeconfig: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(super) enum Create {
    /// Start a cluster, and return when its system pods are ready
    Cluster {
        #[command(flatten)]
        target: Target,
        /// A configuration file of kind; - for standard input
        #[arg(long)]
        config: Option<String>,
        /// A node image, whose tag gives the Kubernetes release
        #[arg(long)]
        image: Option<String>,
        /// No effect: the command always waits
        #[arg(long, value_parser = |text: &str| api::time::parse_duration(text).map(drop))]
        wait: Option<()>,
        /// No effect: a failed start prints its log
        #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        retain: Option<bool>,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum Delete {
    /// Delete one cluster, if it exists
    Cluster(Target),
    /// Delete several clusters
    Clusters {
        #[arg(required_unless_present = "all")]
        names: Vec<String>,
        /// All that were created as kind
        #[arg(short = 'A', long, action = ArgAction::Set, default_value = "false")]
        #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        all: bool,
        /// The file to change; by default the one that kubectl would
        #[arg(long)]
        kubeconfig: Option<String>,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum Get {
    /// Print the names of the running clusters
    Clusters,
    /// Print the names of the nodes
    Nodes {
        #[command(flatten)]
        name: Name,
        /// Those of every cluster
        #[arg(short = 'A', long, action = ArgAction::Set, default_value = "false")]
        #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        all_clusters: bool,
    },
    /// Print a kubeconfig
    Kubeconfig {
        #[command(flatten)]
        name: Name,
        /// No effect: the server has one address
        #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        internal: Option<bool>,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum Export {
    /// Add the cluster to a kubeconfig as its current context
    Kubeconfig {
        #[command(flatten)]
        target: Target,
        /// No effect: the server has one address
        #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        internal: Option<bool>,
    },
    /// Copy the server's log into a directory; by default a temporary one
    Logs {
        #[command(flatten)]
        name: Name,
        directory: Option<PathBuf>,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum Load {
    /// Accept images by name
    DockerImage(Images),
    /// Accept archives of images
    ImageArchive(Images),
}

impl Load {
    pub(super) fn images(&self) -> &Images {
        let (Self::DockerImage(images) | Self::ImageArchive(images)) = self;
        images
    }
}

#[derive(Debug, Args)]
pub(super) struct Images {
    #[command(flatten)]
    pub(super) name: Name,
    #[arg(required = true)]
    pub(super) images: Vec<String>,
    /// Nodes, which must exist
    #[arg(long, value_delimiter = ',')]
    pub(super) nodes: Vec<String>,
}
