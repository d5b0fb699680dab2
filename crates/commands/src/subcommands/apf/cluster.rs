//! The flags that describe a cluster and a change to it.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use features::Release;
use insight::{Configuration, Metrics, MetricsError, Objects, Server};
use system::manifests::files::{self, STDIN};

use super::error::Error;
use super::merge::StoredObjects;
use super::source::{APF_IS_OFF, Base, Source, shows_apf_off};
use super::{flag_words, objects, unrendered, vendor};
use crate::remote::{self, Context, Kubectl};
use crate::subcommands::inputs::Inputs;

/// Far more seats than any server has. Sums of seats stay exact below this limit.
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
    pub(super) recursive: bool,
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
    pub(super) source: Source,
}

/// The parsed output of `/metrics`.
#[derive(Default)]
struct Scrape {
    metrics: Metrics,
    is_apf_off: bool,
}

impl Scrape {
    fn parse(text: &str) -> Result<Self, MetricsError> {
        let is_apf_off = shows_apf_off(text);
        let metrics = match Metrics::parse(text) {
            Err(MetricsError::Empty) if is_apf_off => Metrics::default(),
            parsed => parsed?,
        };
        Ok(Self { metrics, is_apf_off })
    }
}

/// What was read from a cluster.
struct Fetched {
    objects: Objects,
    base: Base,
    /// `None` if `/metrics` cannot be read, or if `--metrics` names a file instead.
    scrape: Option<Scrape>,
}

pub(super) fn duration(text: &str) -> Result<Duration, String> {
    match api::time::parse_go_duration(text).map_err(|why| why.to_string())? {
        nanos @ 1.. => Ok(Duration::from_nanos(nanos.unsigned_abs())),
        _ => Err("must be above zero".to_owned()),
    }
}

impl Flags {
    /// Whether the base comes from a cluster or a dump, instead of being the bootstrap objects.
    pub(super) fn has_base(&self) -> bool {
        !self.base.is_empty() || self.is_remote()
    }

    /// These flags as arguments for another `apf` command.
    pub(super) fn words(&self) -> Vec<String> {
        let timeout = self.request_timeout.map(|timeout| format!("{}s", timeout.as_secs_f64()));
        let version = Some(self.emulated_version).filter(|it| *it != Release::default());
        [
            flag_words("context", &self.context),
            flag_words("kubeconfig", self.kubeconfig.iter().map(|path| path.display())),
            flag_words("base", self.base.iter().map(|path| path.display())),
            flag_words("filename", self.filename.iter().map(|path| path.display())),
            Vec::from_iter(self.recursive.then(|| "--recursive".to_owned())),
            flag_words("seats", self.seats),
            flag_words("metrics", self.metrics.iter().map(|path| path.display())),
            flag_words("request-timeout", timeout),
            flag_words("emulated-version", version),
        ]
        .concat()
    }

    /// The cluster to sample. Fails for flags that describe another state than the cluster's own.
    pub(super) fn cluster_to_sample(&self) -> Result<Kubectl, Error> {
        if !self.is_remote() {
            return Err(Error::Usage(
                "name a cluster to sample with --context or --kubeconfig, or give a log with --audit",
            ));
        }
        let has_numbers =
            self.seats.is_some() || self.metrics.is_some() || self.request_timeout.is_some();
        if has_numbers || !self.filename.is_empty() {
            return Err(Error::Usage("-f, --seats, --metrics and --request-timeout need --audit"));
        }
        Ok(Kubectl { kubeconfig: self.kubeconfig.clone(), context: self.context.clone() })
    }

    fn is_remote(&self) -> bool {
        self.context.is_some() || self.kubeconfig.is_some()
    }

    /// Reads the cluster. `others` are the command's other input files, which are needed to check
    /// that at most one file is standard input.
    pub(super) fn read<'p>(
        &'p self,
        others: impl IntoIterator<Item = &'p PathBuf>,
        stdin: &mut dyn Read,
    ) -> Result<Cluster, Error> {
        let paths = self.filename.iter().chain(&self.base).chain(&self.metrics).chain(others);
        if paths.filter(|path| **path == Path::new(STDIN)).count() > 1 {
            return Err(Error::Usage("only one file can be standard input"));
        }

        let saved = self.metrics.as_ref().map(|path| read_scrape(path, stdin)).transpose()?;
        let release = self.emulated_version;
        let (remote, scraped, origin) = match self.is_remote().then(|| self.fetch()).transpose()? {
            Some(Fetched { objects, base, scrape }) => (Some(objects), scrape, base),
            None if self.base.is_empty() => (None, None, Base::BuiltIn(release)),
            None => (None, None, Base::Files(self.base.clone())),
        };
        let Scrape { metrics, is_apf_off } = saved.or(scraped).unwrap_or_default();

        let metrics = metrics.in_release(release);
        let default = Server::default();
        let server = Server {
            seats: self.seats.or(metrics.seats()).unwrap_or(default.seats).min(SEATS_MAX),
            request_timeout: self.request_timeout.unwrap_or(default.request_timeout),
        };

        unrendered::refuse_if_relevant(&Inputs::as_applied(&self.filename, self.recursive))?;
        let mut load = |paths: &[PathBuf], mut stored, allows_vendor_subjects| {
            let inputs = Inputs::as_applied(paths, self.recursive);
            (!paths.is_empty())
                .then(|| objects::load(&inputs, &mut stored, allows_vendor_subjects, stdin))
                .transpose()
        };
        let base = load(&self.base, StoredObjects::default(), true)?
            .or(remote)
            .map_or_else(|| Objects::bootstrap(release), Objects::into_cluster);
        if base.schemas.is_empty() || base.levels.is_empty() {
            return Err(Error::Usage(
                "--base needs both kinds: kubectl get flowschemas,prioritylevelconfigurations -o yaml",
            ));
        }

        let mut unknown_subjects: BTreeSet<_> = vendor::warnings(&base).collect();
        let stored = StoredObjects::of(&base, release);
        // Manifests may have vendor-specific subject kinds only if the base already has some.
        let manifests = load(&self.filename, stored, !unknown_subjects.is_empty())?;
        unknown_subjects.extend(manifests.iter().flat_map(vendor::warnings));
        let new = manifests.map(|it| Configuration::new(base.with(&it), server));

        let source =
            Source { base: origin, has_manifests: new.is_some(), is_apf_off, unknown_subjects };
        Ok(Cluster { base: Configuration::new(base, server), new, metrics, server, source })
    }

    /// Reads the cluster of `--context` or `--kubeconfig`.
    fn fetch(&self) -> Result<Fetched, Error> {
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
        let base = Base::Context { name: context.name.clone(), server: context.server.to_string() };

        if self.metrics.is_some() {
            return Ok(Fetched { objects, base, scrape: None });
        }

        let scrape = get(remote::METRICS).ok().and_then(|text| Scrape::parse(&text).ok());
        // Do not fall back to the default of 600, which the user would take for the cluster's
        // seats.
        if self.seats.is_none() && scrape.as_ref().and_then(|it| it.metrics.seats()).is_none() {
            return Err(failed(if scrape.is_some_and(|it| it.is_apf_off) {
                format!("{APF_IS_OFF}. To see what would happen if it were on, give --seats")
            } else {
                "cannot read the seats from /metrics: give --seats or --metrics".to_owned()
            }));
        }
        Ok(Fetched { objects, base, scrape })
    }
}

fn read_scrape(path: &Path, stdin: &mut dyn Read) -> Result<Scrape, Error> {
    let name = path.display();
    let bytes = files::read(path, stdin).map_err(|why| Error::in_file(&name, None, &why))?;
    let text = api::text::decode_lossy(&bytes).map_err(|why| Error::in_file(&name, None, &why))?;
    let text = api::text::with_line_feeds(text);
    Scrape::parse(&text).map_err(|why| Error::in_file(&name, None, &why))
}
