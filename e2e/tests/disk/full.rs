//! Disks that really fill up: through a file size limit, and on a small tmpfs.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use e2e::binary;
use e2e::case::{Body, Call};
use e2e::clock::Pace;
use e2e::server::{Backend, Launch, Server};
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{
    CONFIG_MAPS, call, create, delete, failing, launch, names, start, until_ready,
};

/// Creates objects, adding their names to `created`, until one is rejected. Returns that response.
fn fill(server: &Server, created: &mut Vec<String>, bytes: usize) -> (u16, Value) {
    for number in created.len()..500 {
        let name = format!("n{number:03}");
        let (status, response) = create(server, &name, bytes);
        if status != 201 {
            return (status, response);
        }
        created.push(name);
    }
    panic!("a full disk takes everything");
}

#[cfg(target_os = "linux")]
#[test]
fn hitting_the_file_size_limit_loses_no_data() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path());
    let server = start(&launch);
    let limit = |bytes| e2e::os::limit_file_size(server.pid(), bytes).unwrap();
    let db = folder.path().join("data/objects/db");
    limit(Some(db.metadata().unwrap().len() + (4 << 20)));
    let mut created = Vec::new();
    let (status, response) = fill(&server, &mut created, 200_000);
    assert_eq!(status, 503, "{response}");
    assert!(!failing(&server, "/readyz").is_empty());
    assert!(created.iter().all(|name| names(&server).contains(name)));
    limit(None);
    until_ready(&server);
    assert_eq!(create(&server, "z", 200_000).0, 201);
    created.push("z".to_owned());
    let found = names(&server);
    assert!(created.iter().all(|name| found.contains(name)), "{created:?} {found:?}");
    assert!(found.len() <= created.len() + 1, "only the refused one may be there besides");
    drop(server);
    let server = start(&launch);
    assert_eq!(names(&server), found);
}

/// Launch settings that run the server with a small tmpfs as its data directory; `None` if this
/// user cannot mount one.
fn on_small_disk(folder: &Path, megabytes: u32) -> Option<Launch> {
    let data = folder.join("data");
    std::fs::create_dir(&data).unwrap();
    let mount = format!("mount -t tmpfs -o size={megabytes}m none '{}'", data.display());
    let allowed = Command::new("unshare").args(["-rm", "sh", "-c", &mount]).output();
    if !allowed.is_ok_and(|output| output.status.success()) {
        return None;
    }
    let server = binary::server().unwrap_or_else(|why| panic!("{why}"));
    let script = folder.join("server");
    let text = format!(
        "#!/bin/sh\nexec unshare -rm sh -c '{} && exec \"$@\"' sh '{}' \"$@\"\n",
        mount.replace('\'', "\""),
        server.display()
    );
    std::fs::write(&script, text).unwrap();
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();
    Some(Launch::new(&script, folder, Backend::Sled).flag("--etcd-compaction-interval=200ms"))
}

/// Runs only where file systems can be mounted.
#[test]
fn deletes_free_space_on_a_full_file_system() {
    let folder = tempfile::tempdir().unwrap();
    let Some(launch) = on_small_disk(folder.path(), 48) else { return };
    let server = start(&launch);
    let mut created = Vec::new();
    let (status, response) = fill(&server, &mut created, 200_000);
    assert_eq!(status, 500, "{response}");
    assert_eq!(response["message"], "etcdserver: mvcc: database space exceeded");
    // A compaction may free a little space, so fill the disk again on each attempt.
    let fill_and_check = || {
        fill(&server, &mut created, 200_000);
        failing(&server, "/readyz")
    };
    wait_for("the full store to fail its readiness check")
        .with_log(&|| server.log_tail())
        .until(fill_and_check, |checks| *checks == ["[-]etcd-readiness failed: reason withheld"]);
    assert_eq!(names(&server), created);
    for name in &created[1..] {
        assert_eq!(delete(&server, name), 200);
    }
    until_ready(&server);
    wait_for("a write to succeed")
        .with_log(&|| server.log_tail())
        .until(|| create(&server, "again", 100_000), |(status, _)| *status == 201);
    assert_eq!(names(&server), ["again", "n000"]);
}

#[test]
fn repeated_overwrites_of_a_large_object_use_bounded_space() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path()).flag("--etcd-compaction-interval=100ms");
    let server = start(&launch);
    assert_eq!(create(&server, "large", 200_000).0, 201);
    // Limit the write rate, so that the history between compactions does not grow with machine
    // speed.
    let mut pace = Pace::new(Duration::from_millis(25));
    for round in 0..150_u8 {
        pace.wait();
        let filling = char::from(b'a' + round % 26).to_string().repeat(200_000);
        let object = json!({ "metadata": { "name": "large" }, "data": { "filling": filling } });
        let put = Call::of("PUT", format!("{CONFIG_MAPS}/large")).with_body(Body::Json(object));
        assert_eq!(call(&server, &put).0, 200);
    }
    let objects = folder.path().join("data/objects");
    let blobs = std::fs::read_dir(objects.join("blobs")).map_or(0, Iterator::count);
    assert_eq!(blobs, 0, "values became files of their own, which are never removed");
    // 30 MB were written, but only two compaction intervals besides the current one are kept.
    let bytes = objects.join("db").metadata().unwrap().len();
    assert!(bytes < 24 << 20, "{bytes} bytes");
}
