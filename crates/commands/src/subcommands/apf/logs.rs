//! The flags that name audit logs, and the code that finds those files.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use insight::trace::{Builder, Trace, TraceError};
use insight::{Configuration, Metrics};
use system::manifests::files::STDIN;

use super::cluster::Cluster;
use super::error::Error;
use super::flag_words;
use super::progress::Progress;

#[derive(Debug, Clone, PartialEq, clap::Args)]
#[group(skip)]
pub(super) struct Flags {
    /// Audit logs, as kube-apiserver writes them or a cloud or log store exports them: files,
    /// directories and tar archives; - is standard input
    #[arg(long, value_name = "PATH", num_args = 1..)]
    pub(super) audit: Vec<PathBuf>,
    /// Groups of a user in a log that has none (GKE); may be repeated
    #[arg(long, value_name = "USER=GROUP,...", value_parser = membership)]
    groups: Vec<(String, String)>,
}

/// Audit logs, and what is needed to tell waits from service times in them.
#[derive(Debug, Clone, PartialEq, clap::Args)]
#[group(skip)]
pub(super) struct TimedFlags {
    #[command(flatten)]
    logs: Flags,
    /// kube-apiserver's own log at -v=3, which has the true service times
    #[arg(long, value_name = "FILE", num_args = 1..)]
    server_log: Vec<PathBuf>,
    /// How many servers wrote the logs: 1 treats all files as one server, and a larger number
    /// spreads the clients of a log that names no servers [detected from the logs]
    #[arg(long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=100))]
    servers: Option<u16>,
}

impl TimedFlags {
    /// Whether no audit log is given. Fails if flags that need `--audit` are given without it.
    pub(super) fn is_empty(&self) -> Result<bool, Error> {
        let Self { logs: Flags { audit, groups }, server_log, servers } = self;
        if audit.is_empty() && !(groups.is_empty() && server_log.is_empty() && servers.is_none()) {
            return Err(Error::Usage("--groups, --server-log and --servers need --audit"));
        }
        Ok(audit.is_empty())
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.logs.audit.iter().chain(&self.server_log)
    }

    /// These flags as arguments for another `apf` command.
    pub(super) fn words(&self) -> Vec<String> {
        let groups = self.logs.groups.iter().map(|(user, groups)| format!("{user}={groups}"));
        [
            flag_words("audit", self.logs.audit.iter().map(|path| path.display())),
            flag_words("groups", groups),
            flag_words("server-log", self.server_log.iter().map(|path| path.display())),
            flag_words("servers", self.servers),
        ]
        .concat()
    }

    /// Reads logs that were written under the cluster's base configuration.
    pub(super) fn read(&self, cluster: &Cluster, stdin: &mut dyn Read) -> Result<Trace, Error> {
        self.read_under(&cluster.base, cluster, stdin)
    }

    /// Reads logs that were written under `configuration`.
    pub(super) fn read_under(
        &self,
        configuration: &Configuration,
        cluster: &Cluster,
        stdin: &mut dyn Read,
    ) -> Result<Trace, Error> {
        if let Some(seats) = cluster.base.other_seats_in(&cluster.metrics) {
            return Err(Error::Seats(seats));
        }
        let mut trace = self.logs.read(&self.server_log, self.servers, &cluster.metrics, stdin)?;
        trace.time_streaming_lists(configuration, &cluster.metrics);
        Ok(trace)
    }
}

fn membership(text: &str) -> Result<(String, String), &'static str> {
    let (user, groups) = text.split_once('=').ok_or("write USER=GROUP,GROUP")?;
    Ok((user.to_owned(), groups.to_owned()))
}

impl Flags {
    pub(super) fn read(
        &self,
        server_logs: &[PathBuf],
        servers: Option<u16>,
        metrics: &Metrics,
        stdin: &mut dyn Read,
    ) -> Result<Trace, Error> {
        let groups = self.groups.iter().flat_map(|(user, groups)| {
            groups.split(',').map(|group| (user.clone(), group.trim().to_owned()))
        });
        let mut builder = Builder::new(groups.collect());
        for path in &self.audit {
            let files = logs_in(path).map_err(|why| Error::in_file(&path.display(), None, &why))?;
            for file in files {
                stream(&file, stdin, |name, input| builder.read(name, input))?;
            }
        }
        for file in server_logs {
            stream(file, stdin, |name, input| builder.read_server_log(name, input))?;
        }
        Ok(builder.finish(servers, metrics)?)
    }
}

fn stream(
    path: &Path,
    stdin: &mut dyn Read,
    read: impl FnOnce(&str, &mut dyn Read) -> Result<(), TraceError>,
) -> Result<(), TraceError> {
    let name = path.display().to_string();
    if path == STDIN {
        return read(&name, &mut Progress::new(stdin, &name, None));
    }
    let file = File::open(path).map_err(|why| TraceError::Unreadable(name.clone(), why))?;
    let size = file.metadata().ok().map(|metadata| metadata.len());
    read(&name, &mut Progress::new(file, &name, size))
}

/// The path itself, or the audit logs below a directory. Files are filtered by path, because an
/// OpenShift must-gather also has the logs of other API servers, and logs of other kinds.
fn logs_in(path: &Path) -> io::Result<Vec<PathBuf>> {
    if path == STDIN || !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    add_files(path, &mut files)?;
    let preferences: [fn(&PathBuf) -> bool; 3] = [
        |file| !file.ends_with("aws-logs-write-test"),
        |file| file.parent().is_some_and(|parent| parent.ends_with("audit_logs/kube-apiserver")),
        |file| file.file_name().is_some_and(|name| name.to_string_lossy().contains("audit")),
    ];
    for is_preferred in preferences {
        if files.iter().any(is_preferred) {
            files.retain(is_preferred);
        }
    }
    files.sort();
    if files.is_empty() { Err(io::Error::other("the directory has no file")) } else { Ok(files) }
}

/// Links to directories are not followed, so no loop is possible.
fn add_files(directory: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in directory.read_dir()? {
        let entry = entry?;
        match entry.path() {
            _ if entry.file_name().as_encoded_bytes().starts_with(b".") => {}
            path if entry.file_type()?.is_dir() => add_files(&path, files)?,
            path => files.extend(path.is_file().then_some(path)),
        }
    }
    Ok(())
}
