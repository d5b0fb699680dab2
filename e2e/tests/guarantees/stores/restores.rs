//! A running server leaves alone a backup that the user copies back in place of its store.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use e2e::server::Backend;
use eventually::wait_for;

use super::samples::read_files;
use crate::support::{CONFIG_MAPS, Requests as _, launch, named, start, stop};

/// Each script runs in the store's directory. `head` stands for a copy that is under way.
const RESTORES: [(&str, &str); 5] = [
    ("into the emptied directory", r#"rm -r ./*; cp -R "$BACKUP"/* ."#),
    ("unfinished", r#"rm -r ./*; cp "$BACKUP/conf" .; head -c 100000 "$BACKUP/db" >db"#),
    ("after removing only the log", r#"rm db; cp -R "$BACKUP"/* ."#),
    ("over the open files", r#"cp -R "$BACKUP"/* ."#),
    ("unfinished, over the open log", r#"head -c 100000 "$BACKUP/db" >db"#),
];

const STOP_LIMIT: Duration = Duration::from_secs(60);

fn run_script(directory: &Path, backup: &Path, script: &str) {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(directory).env("BACKUP", backup);
    assert!(shell.status().unwrap().success(), "{script}");
}

#[test]
fn a_server_whose_store_was_replaced_changes_none_of_the_new_files() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Sled);
    let store = folder.path().join("data/objects");
    let backup = folder.path().join("backup");
    let server = start(&launch);
    server.create(CONFIG_MAPS, named("saved"));
    stop(server, STOP_LIMIT);
    run_script(&store, &backup, r#"cp -R . "$BACKUP""#);

    let mut failures = Vec::new();
    for (name, script) in RESTORES {
        let server = start(&launch);
        server.create(CONFIG_MAPS, named("newer"));
        run_script(&store, &backup, script);
        let restored = read_files(&store);

        let (status, _) = server.send("POST", CONFIG_MAPS, named("late"));
        if status == 503 {
            let outcomes = ["the store is still read-only", "the disk lost changes"];
            wait_for("an attempt to reopen the store")
                .until(|| server.log_tail(), |log| outcomes.iter().any(|it| log.contains(it)));
        }
        stop(server, STOP_LIMIT);

        let is_unchanged = read_files(&store) == restored;
        if status != 503 || !is_unchanged {
            failures.push(format!("{name}: a write got {status}; unchanged files: {is_unchanged}"));
        }
        run_script(&store, &backup, RESTORES[0].1);
    }
    assert!(failures.is_empty(), "{} rows fail:\n{}", failures.len(), failures.join("\n"));
}
