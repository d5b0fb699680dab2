//! Named clusters that keep running between commands, for `apiserver cluster` and for this program
//! when it runs as `kind`.
//!
//! `state` is a cluster's directory with its locks. `lifecycle` creates and deletes clusters,
//! `background` is the server's side of that, and `kubeconfig` changes the user's file.
//!
//! A command locks the cluster's directory. The server locks a file in that directory, and the
//! kernel reports which process holds that lock. The server also waits for the directory's lock: if
//! `create` has exited without completing its record, the server removes the cluster.

mod audit_line;
pub mod background;
pub mod command_line;
mod disk;
mod error;
pub mod kind;
mod kubeconfig;
mod lifecycle;
mod notes;
mod state;
mod topology;
mod wait;

use self::command_line::ClusterCommand;
use self::error::Error;
use self::kubeconfig::Files;
pub use self::kubeconfig::{KubeconfigText, KubeconfigTextError};
use self::lifecycle::LaunchOptions;
pub use self::lifecycle::SERVER_NAME;
use self::state::{Cluster, ClusterStatus};

/// Runs a command of `apiserver cluster`, and returns its standard output.
pub fn run(command: &ClusterCommand) -> Result<String, Error> {
    match command {
        ClusterCommand::Create { name, kubeconfig, flags } => {
            let files = Files::find(kubeconfig.as_deref())?;
            let launch = LaunchOptions { flags: flags.clone(), ..LaunchOptions::default() };
            lifecycle::create(&Cluster::named(name)?, launch, &files, &notes::print)?;
        }
        ClusterCommand::List => return list(),
        ClusterCommand::Kubeconfig { name } => {
            return Ok(Cluster::named(name)?.running()?.1.to_yaml());
        }
        ClusterCommand::Delete { name, kubeconfig } => {
            let files = Files::find(kubeconfig.as_deref())?;
            match lifecycle::delete(&Cluster::named(name)?, |_| true, &files, &notes::print)? {
                Some(_) => notes::print(&format!("Deleted cluster {name:?}")),
                None => notes::print(&format!("There is no cluster {name:?}")),
            }
        }
    }
    Ok(String::new())
}

fn list() -> Result<String, Error> {
    let mut rows = vec![["NAME", "STATUS", "CONTEXT", "SERVER", "PID"].map(str::to_owned)];
    for cluster in Cluster::all()? {
        let Some(record) = cluster.record()? else { continue };
        let (status, process) = match cluster.status(&record)? {
            ClusterStatus::Stopped => ("stopped", None),
            ClusterStatus::Starting(process) => ("starting", process),
            ClusterStatus::Running(process) => ("running", process),
        };
        let server = cluster.entries()?.map_or("-".to_owned(), |it| it.server().to_owned());
        let process = process.map_or("-".to_owned(), |id| id.to_string());
        rows.push([cluster.name, status.to_owned(), record.context, server, process]);
    }

    let width = |column: usize| rows.iter().map(|row| row[column].len() + 3).max().unwrap_or(0);
    let lines = rows.iter().map(|row| {
        let cells = row.iter().enumerate().map(|(at, cell)| format!("{cell:0$}", width(at)));
        format!("{}\n", cells.collect::<String>().trim_end())
    });
    Ok(lines.collect())
}
