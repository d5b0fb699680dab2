//! File systems that lack an operation. `file_systems.c` imitates their errors.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use e2e::server::{Backend, Server};

use crate::config_maps::{create, names};
use crate::preload::library;
use crate::support::{launch, server_binary, start};

const RUN: [&str; 4] = ["run", "--data-dir=data", "--", "true"];

struct FileSystem {
    name: &'static str,
    folder: tempfile::TempDir,
    library: PathBuf,
}

impl FileSystem {
    fn imitate(name: &'static str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let library = library(folder.path(), include_str!("file_systems.c"));
        Self { name, folder, library }
    }

    fn start(&self) -> Server {
        let launch = launch(self.folder.path(), Backend::Sled);
        start(&launch.variable("LD_PRELOAD", &self.library).variable("FILE_SYSTEM", self.name))
    }

    /// Runs the program, and returns its standard error if it fails.
    fn run(&self, arguments: &[&str]) -> Result<(), String> {
        let mut command = Command::new(server_binary());
        command.env("LD_PRELOAD", &self.library).env("FILE_SYSTEM", self.name);
        let output = command.args(arguments).current_dir(&self.folder).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        if output.status.success() { Ok(()) } else { Err(error) }
    }
}

#[test]
fn a_store_on_nfs_opens_again_but_not_twice_at_once() {
    let nfs = FileSystem::imitate("nfs");
    let server = nfs.start();
    assert_eq!(create(&server, "kept", 10).0, 201);
    let error = nfs.run(&RUN).unwrap_err();
    assert!(error.contains("in use by another process"), "{error}");
    drop(server);
    assert_eq!(nfs.run(&["storage", "compact"]), Ok(()));
    assert_eq!(names(&nfs.start()), ["kept"]);
}

#[test]
fn a_directory_that_cannot_be_synced_gives_one_warning() {
    let shared = FileSystem::imitate("shared-folder");
    assert_eq!(create(&shared.start(), "kept", 10).0, 201);
    let log = fs::read_to_string(shared.folder.path().join("stderr.log")).unwrap();
    assert_eq!(log.matches("cannot sync a directory").count(), 1, "{log}");
    assert_eq!(shared.run(&["storage", "compact"]), Ok(()));
    assert_eq!(names(&shared.start()), ["kept"]);
}

#[test]
fn a_failed_sync_of_a_directory_ends_the_start_and_is_named() {
    let failing = FileSystem::imitate("failing");
    fs::create_dir_all(failing.folder.path().join("data/objects")).unwrap();
    let error = failing.run(&RUN).unwrap_err();
    assert!(error.contains("cannot sync "), "{error}");
    assert!(error.contains("data/objects: Input/output error"), "{error}");
}
