//! Real out-of-space errors, caused by a file size limit or a small tmpfs.

use std::time::Duration;

use e2e::clock::Pace;
use e2e::server::{Backend, Server};
use eventually::wait_for;
use serde_json::Value;

use crate::config_maps::{create, delete, failing, names, overwrite, wait_until_ready};
use crate::small_disk::SmallDisk;
use crate::support::{launch, start};

/// Creates ConfigMaps until one is rejected, and returns that response. Adds the names of the
/// accepted ones to `created`.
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
    let launch = launch(folder.path(), Backend::Sled);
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
    wait_until_ready(&server);
    assert_eq!(create(&server, "z", 200_000).0, 201);
    created.push("z".to_owned());
    let found = names(&server);
    assert!(created.iter().all(|name| found.contains(name)), "{created:?} {found:?}");
    assert!(found.len() <= created.len() + 1, "only the refused one may be there besides");

    drop(server);
    let server = start(&launch);
    assert_eq!(names(&server), found);
}

/// Runs only where file systems can be mounted.
#[test]
fn deletes_free_space_on_a_full_file_system() {
    let Some(disk) = SmallDisk::mount(48) else { return };
    let server = start(&disk.launch());
    let mut created = Vec::new();
    let (status, response) = fill(&server, &mut created, 200_000);
    assert_eq!(status, 500, "{response}");
    assert_eq!(response["message"], "etcdserver: mvcc: database space exceeded");

    // A rewrite of the store's log may free a little space, so fill the disk again on each attempt.
    let fill_and_check = || {
        fill(&server, &mut created, 200_000);
        failing(&server, "/readyz")
    };
    wait_for("the full store to fail its readiness check")
        .with_log(&|| server.log_tail())
        .until(fill_and_check, |checks| *checks == ["[-]etcd-readiness failed: reason withheld"]);
    assert_eq!(names(&server), created);

    drop(server);
    let server = start(&disk.launch());
    assert_eq!(fill(&server, &mut created, 200_000).0, 500, "the reserve is only for the start");
    for name in &created[1..] {
        assert_eq!(delete(&server, name), 200);
    }

    wait_until_ready(&server);
    wait_for("a write to succeed")
        .with_log(&|| server.log_tail())
        .until(|| create(&server, "again", 100_000), |(status, _)| *status == 201);
    assert_eq!(names(&server), ["again", "n000"]);
}

#[test]
#[ignore = "slow: writes a large object many times"]
fn repeated_overwrites_of_a_large_object_use_bounded_space() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Sled).flag("--etcd-compaction-interval=100ms");
    let server = start(&launch);
    assert_eq!(create(&server, "large", 200_000).0, 201);

    // Limit the write rate, so that the history between compactions does not grow with machine
    // speed.
    let mut pace = Pace::new(Duration::from_millis(25));
    for round in 0..150 {
        pace.wait();
        assert_eq!(overwrite(&server, "large", 200_000 + round), 200);
    }

    let objects = folder.path().join("data/objects");
    let blobs = std::fs::read_dir(objects.join("blobs")).map_or(0, Iterator::count);
    assert_eq!(blobs, 0, "values became files of their own, which are never removed");
    // 30 MB were written, but compactions cause the log to be rewritten without the old versions.
    let bytes = objects.join("db").metadata().unwrap().len();
    assert!(bytes < 24 << 20, "{bytes} bytes");
}

#[test]
#[ignore = "slow: writes more than the disk holds"]
fn a_hot_loop_beside_small_objects_never_fills_a_small_disk() {
    let Some(disk) = SmallDisk::mount(32) else { return };
    let server = start(&disk.launch());
    assert_eq!(create(&server, "hot", 0).0, 201);
    for round in 0..100 {
        assert_eq!(overwrite(&server, "hot", 500_000 + round), 200, "round {round}");
        assert_eq!(create(&server, &format!("n{round}"), 200).0, 201, "round {round}");
    }

    assert_eq!(delete(&server, "hot"), 200);
    drop(server);
    assert_eq!(names(&start(&disk.launch())).len(), 100);
}

#[test]
#[ignore = "slow: fills a disk and waits for the recovery"]
fn a_store_without_room_for_a_copy_starts_and_recovers_through_deletions() {
    let Some(disk) = SmallDisk::mount(72) else { return };
    let mut created = Vec::new();
    fill(&start(&disk.launch()), &mut created, 200_000);
    disk.run("head -c 12M /dev/zero >data/spared; cat /dev/zero >data/other; rm data/spared");

    let server = start(&disk.launch());
    assert_eq!(create(&server, "refused", 10).0, 500);

    for name in &created[1..] {
        assert_eq!(delete(&server, name), 200);
    }
    wait_until_ready(&server);
    assert_eq!(create(&server, "again", 200_000).0, 201);
    assert_eq!(names(&server), ["again", "n000"]);
}

#[test]
fn a_store_on_a_disk_without_a_free_byte_can_be_rescued() {
    let Some(disk) = SmallDisk::mount(32) else { return };
    let launch = disk.launch();
    assert_eq!(create(&start(&launch), "kept", 200_000).0, 201);
    disk.run("cat /dev/zero >data/other; mkdir tmp");

    let flags = launch.flags();
    let ended = launch.run_to_end(&Vec::from_iter(flags.iter().map(String::as_str))).unwrap();
    assert_eq!((ended.status.code(), ended.stderr.lines().count()), (Some(1), 1), "{ended:?}");
    assert!(ended.stderr.contains("`apiserver storage export`"), "{ended:?}");

    // `rmdir` fails if a command has left its temporary copy of the store behind.
    disk.run(
        "export TMPDIR=tmp && $SERVER storage check && $SERVER storage export -f saved && rmdir tmp",
    );
    // Import and compaction must also work if the store's directory is a mount point.
    disk.run("rm data/other && mount -t tmpfs none data/objects && mkdir data/objects/lost+found");
    disk.run("$SERVER storage import -f saved && $SERVER storage compact");
    assert_eq!(names(&start(&launch)), ["kept"]);
}
