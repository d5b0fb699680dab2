//! The commands of this program when it runs as `kind`. They ignore the clusters of
//! `apiserver cluster create`, but `kind create` fails if one of the same name is running, and
//! replaces it otherwise.

mod config;
mod load;
pub(super) mod objects;
mod parser;
mod pod_logs;

use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};

use clap::error::ErrorKind;
use clap::{CommandFactory as _, Parser as _};
use system::exit::Exit;

use self::config::ConfigError;
pub use self::config::real;
use self::load::LoadError;
use self::parser::{Create, Delete, Export, Get, Kind, Load, Name, Target, VERSION, Verb};
use super::disk::{FileError, if_found};
use super::error::Error as ClusterError;
use super::kubeconfig::{self, Entries, Files};
use super::lifecycle;
use super::notes::{self, Note};
use super::state::{Cluster, LOGS, Record};

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Load(#[from] LoadError),
}

/// Whether the program's name is `kind`. Makefiles and pytest-kind add a version: `kind-v0.30.0`.
pub fn is_name(program: &OsStr) -> bool {
    let name = Path::new(program).file_name().and_then(OsStr::to_str).unwrap_or_default();
    name == "kind" || name.starts_with("kind-v")
}

/// Runs a command line of kind.
pub fn run(arguments: &[OsString]) -> Exit {
    let Kind { quiet, version, command, .. } = match Kind::try_parse_from(arguments) {
        Ok(parsed) => parsed,
        Err(help) if help.kind() == ErrorKind::DisplayHelp => return Exit::from_parser(&help),
        Err(error) => return Exit::Failure(error.to_string().replacen("error:", "ERROR:", 1)),
    };

    let note: Note<'_> = if quiet { &|_| () } else { &notes::print };
    let silent = |()| String::new();

    let (action, output) = match command {
        _ if version => ("", Ok(format!("kind version {VERSION}\n"))),
        None => ("", Ok(Kind::command().render_help().to_string())),
        Some(Verb::Version) if quiet => ("", Ok(format!("{VERSION}\n"))),
        Some(Verb::Version) => ("", Ok(long_version())),
        Some(Verb::Create(command)) => {
            ("failed to create cluster: ", create(command, note).map(silent))
        }
        Some(Verb::Delete(command)) => {
            ("failed to delete cluster: ", delete(command, note).map(silent))
        }
        Some(Verb::Get(command)) => ("", get(command, note)),
        Some(Verb::Export(Export::Kubeconfig { target, .. })) => {
            ("", export_kubeconfig(&target, note).map(silent))
        }
        Some(Verb::Export(Export::Logs { name, directory })) => {
            ("", export_logs(&name, directory, note))
        }
        Some(Verb::Load(command)) => ("", load(&command, note).map(silent)),
    };

    output.map_or_else(|error| Exit::Failure(format!("ERROR: {action}{error}\n")), Exit::Success)
}

/// The output of `kind version`, with this program's version in place of the Go version.
fn long_version() -> String {
    let system = std::env::consts::OS.replace("macos", "darwin");
    let machine = std::env::consts::ARCH.replace("x86_64", "amd64").replace("aarch64", "arm64");
    format!("kind v{VERSION} apiserver{} {system}/{machine}\n", settings::config::VERSION)
}

impl Name {
    /// The cluster's name. As in kind, even an empty `--name` overrides `KIND_CLUSTER_NAME`.
    fn text(&self, configured: Option<String>) -> String {
        let given = self.name.clone().or_else(|| std::env::var("KIND_CLUSTER_NAME").ok());
        let name = given.into_iter().chain(configured).find(|name| !name.is_empty());
        name.unwrap_or_else(|| "kind".to_owned())
    }

    fn cluster(&self, configured: Option<String>) -> Result<Cluster, ClusterError> {
        Cluster::named(&self.text(configured))
    }
}

/// `None` if the name is invalid, which is no error: kind validates names only on `create`.
fn cluster_if_valid_name(name: &str) -> Result<Option<Cluster>, ClusterError> {
    match Cluster::named(name) {
        Err(ClusterError::Name { .. }) => Ok(None),
        cluster => cluster.map(Some),
    }
}

fn is_kind(record: &Record) -> bool {
    record.topology.is_some()
}

fn running(cluster: &Cluster) -> Result<(Record, Entries), ClusterError> {
    let found = Some(cluster.running()?).filter(|(record, _)| is_kind(record));
    found.ok_or_else(|| ClusterError::Unknown(cluster.name.clone()))
}

fn node_names(record: &Record) -> Vec<String> {
    record.topology.iter().flat_map(|it| &it.nodes).map(|node| node.name.clone()).collect()
}

fn running_nodes(cluster: &Cluster) -> Vec<String> {
    running(cluster).map_or(Vec::new(), |(record, _)| node_names(&record))
}

/// Formats a list of strings as Go's `%q` does.
fn quoted(names: &[String]) -> String {
    format!("{names:?}").replace(", ", " ")
}

fn create(command: Create, note: Note<'_>) -> Result<(), Error> {
    let Create::Cluster { target, config, image, .. } = command;
    let config = match config.filter(|path| !path.is_empty()).map(PathBuf::from) {
        None => config::Config::default(),
        Some(path) => {
            let bytes = system::manifests::files::read(&path, &mut std::io::stdin());
            config::Config::parse(&bytes.map_err(FileError::at(&path))?)?
        }
    };
    let cluster = target.name.cluster(config.name.clone())?;
    let mut warnings = config::Warnings::default();
    let plan = config::plan(config, &cluster, image.as_deref(), &mut warnings);
    for warning in &warnings.0 {
        note(&format!("WARNING: {warning}"));
    }
    let config::ClusterPlan { launch, reached } = plan?;
    for line in &reached {
        note(line);
    }
    let files = Files::find(target.kubeconfig.as_deref())?;
    note(&format!("Creating cluster {:?} ...", cluster.name));
    Ok(lifecycle::create(&cluster, launch, &files, note)?)
}

fn delete(command: Delete, note: Note<'_>) -> Result<(), Error> {
    match command {
        Delete::Cluster(Target { name, kubeconfig }) => {
            let name = name.text(None);
            note(&format!("Deleting cluster {name:?} ..."));
            delete_one(&name, &Files::find(kubeconfig.as_deref())?, note).map(drop)
        }
        Delete::Clusters { names, all, kubeconfig } => {
            let files = Files::find(kubeconfig.as_deref())?;
            let names = match all {
                true => Cluster::all()?.into_iter().map(|cluster| cluster.name).collect(),
                false => names,
            };

            let mut deleted = Vec::new();
            let mut result = Ok(());
            for name in names {
                match delete_one(&name, &files, note) {
                    Ok(existed) => deleted.extend((existed || !all).then_some(name)),
                    Err(error) => result = result.and(Err(error)),
                }
            }

            note(&format!("Deleted clusters: {}", quoted(&deleted)));
            result
        }
    }
}

/// Returns whether the cluster existed.
fn delete_one(name: &str, files: &Files, note: Note<'_>) -> Result<bool, Error> {
    let Some(cluster) = cluster_if_valid_name(name)? else { return Ok(false) };
    if let Some(record) = lifecycle::delete(&cluster, is_kind, files, note)? {
        note(&format!("Deleted nodes: {}", quoted(&node_names(&record))));
        return Ok(true);
    }
    let context = format!("kind-{}", cluster.name);
    if let Err(kubeconfig::Error::Foreign { name, .. }) = kubeconfig::check_name(files, &context) {
        note(&format!("WARNING: {name:?} was not created by apiserver, and is not deleted"));
    }
    Ok(false)
}

fn get(command: Get, note: Note<'_>) -> Result<String, Error> {
    let (names, if_none): (Vec<String>, _) = match command {
        Get::Kubeconfig { name, .. } => return Ok(running(&name.cluster(None)?)?.1.to_yaml()),
        // Scripts create a cluster unless it is listed, so stopped clusters are left out.
        Get::Clusters => {
            let clusters = Cluster::all()?.into_iter().filter(|it| running(it).is_ok());
            (clusters.map(|it| it.name).collect(), "No kind clusters found.".to_owned())
        }
        Get::Nodes { all_clusters: true, .. } => {
            let names = Cluster::all()?.iter().flat_map(running_nodes).collect();
            (names, "No kind nodes for any cluster.".to_owned())
        }
        Get::Nodes { name, .. } => {
            let name = name.text(None);
            let names = cluster_if_valid_name(&name)?.iter().flat_map(running_nodes).collect();
            (names, format!("No kind nodes found for cluster {name:?}."))
        }
    };
    if names.is_empty() {
        note(&if_none);
    }
    Ok(names.into_iter().map(|name| name + "\n").collect())
}

fn export_kubeconfig(target: &Target, note: Note<'_>) -> Result<(), Error> {
    let cluster = target.name.cluster(None)?;
    let files = Files::find(target.kubeconfig.as_deref())?;
    let _lock = cluster.lock()?;
    let (mut record, entries) = running(&cluster)?;
    lifecycle::add_entries(&cluster, &mut record, &entries, &files)?;
    note(&format!("Set kubectl context to {:?}", record.context));
    Ok(())
}

/// Works for a stopped cluster too, because its log says why it stopped.
fn export_logs(name: &Name, directory: Option<PathBuf>, note: Note<'_>) -> Result<String, Error> {
    let cluster = name.cluster(None)?;
    cluster.record()?.filter(is_kind).ok_or_else(|| ClusterError::Unknown(cluster.name.clone()))?;
    let directory = match directory {
        Some(directory) => directory,
        None => tempfile::tempdir().map_err(FileError::at(&std::env::temp_dir()))?.keep(),
    };
    note(&format!("Exporting logs for cluster {:?} to:", cluster.name));
    let of_node = directory.join(format!("{}-control-plane", cluster.name));
    fs::create_dir_all(&of_node).map_err(FileError::at(&of_node))?;
    for log in LOGS {
        if_found(fs::copy(cluster.directory.join(log), of_node.join(log)), &of_node)?;
    }
    let version = directory.join("kind-version.txt");
    fs::write(&version, long_version()).map_err(FileError::at(&version))?;

    // If the server does not answer, its own log matters most, so the export still succeeds.
    if let Ok((Record { topology: Some(topology), .. }, entries)) = running(&cluster)
        && let Err(error) = pod_logs::export(&entries, &topology.nodes, &directory)
    {
        note(&format!("WARNING: the logs of containers are incomplete: {error}"));
    }
    Ok(format!("{}\n", directory.display()))
}

fn load(command: &Load, note: Note<'_>) -> Result<(), Error> {
    let name = command.images().name.text(None);
    let nodes: Vec<_> = cluster_if_valid_name(&name)?.iter().flat_map(running_nodes).collect();
    Ok(load::run(command, &name, &nodes, note)?)
}
