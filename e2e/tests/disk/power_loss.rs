//! A power loss. A kill leaves the page cache intact, so it cannot show a missing sync.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::{create, delete, launch, names, start};

/// Compiles the library that copies the store's log whenever the server syncs it.
fn library(folder: &Path) -> PathBuf {
    let (source, library) = (folder.join("synced_copy.c"), folder.join("synced_copy.so"));
    fs::write(&source, include_str!("synced_copy.c")).unwrap();
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-Wall", "-Wextra", "-Werror", "-o"]).arg(&library).arg(source);
    let output = cc.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    library
}

#[test]
fn an_acknowledged_write_survives_a_power_loss() {
    let folder = tempfile::tempdir().unwrap();
    let synced = folder.path().join("synced");
    let preloaded = launch(folder.path()).variable("LD_PRELOAD", library(folder.path()));
    let server = start(&preloaded.variable("SYNCED_COPY", &synced));
    // A new store with only what is synced now. sled writes `conf` once, when it creates a store.
    let lose_power = || {
        let after = tempfile::tempdir().unwrap();
        let store = after.path().join("data/objects");
        fs::create_dir_all(&store).unwrap();
        fs::copy(&synced, store.join("db")).expect("the log was never synced");
        fs::copy(folder.path().join("data/objects/conf"), store.join("conf")).unwrap();
        after
    };

    assert_eq!(create(&server, "small", 10).0, 201);
    let after_a_create = lose_power();
    // Concurrent writes share a sync. Each writer loses power as soon as it has its own response.
    let writers = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let after_concurrent_creates = std::thread::scope(|scope| {
        let write = |name| {
            assert_eq!(create(&server, name, if name < "c" { 300_000 } else { 10 }).0, 201);
            lose_power()
        };
        writers.map(|name| scope.spawn(move || write(name))).map(|writer| writer.join().unwrap())
    });
    assert_eq!(delete(&server, "small"), 200);
    let after_a_deletion = lose_power();
    drop(server);

    assert_eq!(names(&start(&launch(after_a_create.path()))), ["small"]);
    for (name, after) in writers.into_iter().zip(&after_concurrent_creates) {
        let found = names(&start(&launch(after.path())));
        assert!(found.iter().any(|it| it == name), "{name} is not among {found:?}");
    }
    assert_eq!(names(&start(&launch(after_a_deletion.path()))), writers);
}
