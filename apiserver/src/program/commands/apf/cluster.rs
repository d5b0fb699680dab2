//! The flags that describe a cluster and a change to it.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use features::Release;
use insight::{Configuration, Metrics, Objects, Server};

use super::error::Error;
use super::objects;
use crate::program::commands::inputs::Inputs;
use crate::program::remote::{self, Context, Kubectl};
use crate::system::manifests::files::{self, STDIN};

/// Far more than any server has; sums of seats stay exact below it.
const SEATS_MAX: u64 = 1_000_000;

#[derive(Debug, Clone, PartialEq, clap::Args)]
#[group(skip)]
pub(super) struct Flags {
    /// Manifests to apply on top of the base: files and directories; - is standard input
    #[arg(short, long, value_name = "PATH")]
    pub(super) filename: Vec<PathBuf>,
    /// The output of `kubectl get flowschemas,prioritylevelconfigurations -o yaml` [the bootstrap
    /// objects]
    #[arg(long, value_name = "PATH")]
    pub(super) base: Vec<PathBuf>,
    /// Read the base and the metrics from the cluster of this kubeconfig context; needs kubectl
    #[arg(long, value_name = "NAME", conflicts_with = "base")]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    context: Option<String>,
    /// The kubeconfig [kubectl's default]; without --context, its current context is read
    #[arg(long, value_name = "FILE", conflicts_with = "base")]
    kubeconfig: Option<PathBuf>,
    /// Read subdirectories too
    #[arg(short = 'R', long)]
    recursive: bool,
    /// The server's --max-requests-inflight plus --max-mutating-requests-inflight [from --metrics
    /// or --context, else 600]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=SEATS_MAX))]
    seats: Option<u64>,
    /// The output of `kubectl get --raw /metrics`, for seats, sizes and watchers
    #[arg(long, value_name = "FILE")]
    metrics: Option<PathBuf>,
    /// The server's --request-timeout; a request may wait for a quarter of it [1m]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    request_timeout: Option<Duration>,
    /// The cluster's Kubernetes version, such as 1.34, for its built-in objects and seat estimates
    #[arg(long, value_name = "VERSION", value_parser = Release::containing, default_value_t)]
    pub(super) emulated_version: Release,
}

/// The cluster that the flags describe.
pub(super) struct Cluster {
    pub(super) base: Configuration,
    /// The configuration with the manifests applied; `None` without manifests.
    pub(super) new: Option<Configuration>,
    pub(super) metrics: Metrics,
    pub(super) server: Server,
}

fn duration(text: &str) -> Result<Duration, String> {
    match api::time::parse_go_duration(text).map_err(|why| why.to_string())? {
        nanos @ 1.. => Ok(Duration::from_nanos(nanos.unsigned_abs())),
        _ => Err("must be above zero".to_owned()),
    }
}

impl Flags {
    /// Whether the base is a cluster's, and not the bootstrap objects.
    pub(super) fn has_base(&self) -> bool {
        !self.base.is_empty() || self.is_remote()
    }

    fn is_remote(&self) -> bool {
        self.context.is_some() || self.kubeconfig.is_some()
    }

    /// `others` are the command's other files, since only one of all can be standard input.
    pub(super) fn read<'p>(
        &'p self,
        others: impl IntoIterator<Item = &'p PathBuf>,
        stdin: &mut dyn Read,
    ) -> Result<Cluster, Error> {
        let paths = self.filename.iter().chain(&self.base).chain(&self.metrics).chain(others);
        if paths.filter(|path| **path == Path::new(STDIN)).count() > 1 {
            return Err(Error::Usage("only one file can be standard input"));
        }
        let metrics = self.metrics.as_ref().map(|path| metrics(path, stdin)).transpose()?;
        let (remote, scraped) = self.is_remote().then(|| self.fetch()).transpose()?.unzip();
        let metrics = metrics.or(scraped.flatten());
        let release = self.emulated_version;
        let (metrics, default) =
            (metrics.unwrap_or_default().in_release(release), Server::default());
        let server = Server {
            seats: self.seats.or(metrics.seats()).unwrap_or(default.seats).min(SEATS_MAX),
            request_timeout: self.request_timeout.unwrap_or(default.request_timeout),
        };
        let mut load = |paths: &[PathBuf]| {
            let inputs = Inputs { paths: paths.to_vec(), recursive: self.recursive };
            (!paths.is_empty()).then(|| objects::load(&inputs, stdin)).transpose()
        };
        let base = load(&self.base)?
            .or(remote)
            .map_or_else(|| Objects::bootstrap_in(release), Objects::into_cluster);
        if base.schemas.is_empty() || base.levels.is_empty() {
            return Err(Error::Usage(
                "--base needs both kinds: kubectl get flowschemas,prioritylevelconfigurations -o yaml",
            ));
        }
        let new = load(&self.filename)?.map(|it| Configuration::new(base.with(&it), server));
        Ok(Cluster { base: Configuration::new(base, server), new, metrics, server })
    }

    /// The objects of `--context`, and its metrics unless a file takes their place.
    fn fetch(&self) -> Result<(Objects, Option<Metrics>), Error> {
        let kubectl =
            Kubectl { kubeconfig: self.kubeconfig.clone(), context: self.context.clone() };
        let flag = if self.context.is_some() { "--context" } else { "--kubeconfig" };
        let context = kubectl.resolve().map_err(|why| Error::in_file(&flag, None, &why))?;
        let get = |path| kubectl.get(&context, path).map_err(|why| why.to_string());
        let failed = |why: String| {
            let Context { name, server, .. } = &context;
            Error::in_file(&format!("context {name} at {server}"), None, &why)
        };
        let schemas = get(remote::SCHEMAS).map_err(failed)?;
        let levels = get(remote::LEVELS).map_err(failed)?;
        let objects = remote::objects(&schemas, &levels).map_err(|why| failed(why.to_string()))?;
        if self.metrics.is_some() {
            return Ok((objects, None));
        }
        let metrics = get(remote::METRICS).ok().and_then(|text| Metrics::parse(&text).ok());
        // The default of 600 would pass for the cluster's own number.
        if self.seats.is_none() && metrics.as_ref().and_then(Metrics::seats).is_none() {
            return Err(failed(
                "cannot read the seats from /metrics: give --seats or --metrics".into(),
            ));
        }
        Ok((objects, metrics))
    }
}

fn metrics(path: &Path, stdin: &mut dyn Read) -> Result<Metrics, Error> {
    let name = path.display();
    let bytes = files::read(path, stdin).map_err(|why| Error::in_file(&name, None, &why))?;
    let text = api::text::with_line_feeds(api::text::decode_lossy(&bytes));
    Metrics::parse(&text).map_err(|why| Error::in_file(&name, None, &why))
}
