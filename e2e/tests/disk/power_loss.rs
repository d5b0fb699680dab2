//! Simulated power losses. Killing the server cannot reveal a missing sync, because the page cache
//! stays intact.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::server::{Backend, Launch};
use eventually::wait_for;

use crate::config_maps::{create, delete, overwrite};
use crate::preload::library;
use crate::support::{launch, server_binary, start};

/// A log of the server's syncs, renames and unlinks, written by `synced_copy.c`. The test adds a
/// line for each acknowledged write.
struct SyncRecording {
    folder: tempfile::TempDir,
    launch: Launch,
}

impl SyncRecording {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let library = library(folder.path(), include_str!("synced_copy.c"));
        let launch = launch(folder.path(), Backend::Sled).variable("LD_PRELOAD", library);
        Self { launch: launch.variable("SYNCED_COPIES", folder.path()), folder }
    }

    fn events(&self) -> String {
        fs::read_to_string(self.folder.path().join("events")).unwrap()
    }

    /// Logs that the ConfigMap `name` is `present`, `absent` or `uncertain` from this point on.
    fn note(&self, state: &str, name: &str) {
        let events = fs::File::options().append(true).open(self.folder.path().join("events"));
        events.unwrap().write_all(format!("{state}\t{name}\n").as_bytes()).unwrap();
    }

    /// Simulates a power loss after each acknowledged write and each later change of a directory,
    /// and asserts that the store still has the acknowledged state.
    fn assert_nothing_can_be_lost(&self) {
        let store = self.folder.path().canonicalize().unwrap().join("data/objects");
        let events = self.events();
        let mut disk = DiskModel::default();
        let mut expected = BTreeMap::new();
        let mut exports = BTreeMap::new();

        for event in events.lines() {
            let fields: Vec<_> = event.split('\t').collect();
            match fields[..] {
                [state @ ("present" | "absent"), name] => {
                    expected.insert(name, state == "present");
                }
                ["uncertain", name] => {
                    expected.remove(name);
                }
                _ => disk.apply(&fields),
            }

            if fields[0] == "file" || expected.is_empty() {
                continue;
            }
            for files in disk.outcomes() {
                let export = exports.entry(files).or_insert_with_key(|files| export(&store, files));
                for (name, exists) in &expected {
                    let key = format!("/configmaps/default/{name}\"");
                    assert_eq!(export.contains(&key), *exists, "{name} after {event}:\n{events}");
                }
            }
        }
    }
}

/// Maps the path of each file to the copy of its synced content, or to `None` if it was not synced.
type Files<'a> = BTreeMap<PathBuf, Option<&'a str>>;

/// Models a disk after a power loss. Only synced contents survive, and each rename or unlink that
/// was not synced may or may not survive.
#[derive(Default)]
struct DiskModel<'a> {
    /// Maps each inode to the copy of its last synced content.
    contents: BTreeMap<&'a str, &'a str>,
    /// Every mapping from paths to inodes that a power loss could leave.
    path_maps: Vec<BTreeMap<PathBuf, &'a str>>,
}

impl<'a> DiskModel<'a> {
    fn apply(&mut self, event: &[&'a str]) {
        match *event {
            ["file", inode, copy] => {
                self.contents.insert(inode, copy);
            }
            ["directory", path, ref entries @ ..] => {
                let path = Path::new(path);
                self.path_maps.resize_with(self.path_maps.len().max(1), BTreeMap::new);
                for path_map in &mut self.path_maps {
                    path_map.retain(|file, _| file.parent() != Some(path));
                    path_map.extend(entries.chunks(2).map(|entry| (path.join(entry[1]), entry[0])));
                }
                self.path_maps.sort();
                self.path_maps.dedup();
            }
            ["rename" | "unlink", from, ref target @ ..] => {
                for mut path_map in self.path_maps.clone() {
                    path_map.remove(Path::new(from));
                    if let [to, inode] = *target {
                        path_map.insert(to.into(), inode);
                    }
                    self.path_maps.push(path_map);
                }
            }
            _ => panic!("{event:?}"),
        }
    }

    fn outcomes(&self) -> BTreeSet<Files<'a>> {
        assert!(!self.path_maps.is_empty(), "the store's directory was never synced");
        let file =
            |(path, inode): (&PathBuf, &&str)| (path.clone(), self.contents.get(*inode).copied());
        self.path_maps.iter().map(|path_map| path_map.iter().map(file).collect()).collect()
    }
}

/// Rebuilds the directory `store` from `files` in a temporary directory, and returns the output of
/// `storage export` for it.
fn export(store: &Path, files: &Files<'_>) -> String {
    let data = tempfile::tempdir().unwrap();
    for (path, content) in files {
        let path = data.path().join("objects").join(path.strip_prefix(store).unwrap());
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content.map_or_else(Vec::new, |copy| fs::read(copy).unwrap())).unwrap();
    }
    let mut program = Command::new(server_binary());
    let output =
        program.args(["storage", "export", "--data-dir"]).arg(data.path()).output().unwrap();
    assert!(output.status.success(), "{}{files:#?}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn an_acknowledged_write_survives_a_power_loss() {
    let recording = SyncRecording::new();
    let server = start(&recording.launch);
    let write = |name| {
        assert_eq!(create(&server, name, if name < "c" { 300_000 } else { 10 }).0, 201);
        recording.note("present", name);
    };

    write("small");
    // Concurrent writes share a sync.
    std::thread::scope(|scope| {
        for name in ["a", "b", "c", "d", "e", "f", "g", "h"] {
            scope.spawn(move || write(name));
        }
    });

    recording.note("uncertain", "small");
    assert_eq!(delete(&server, "small"), 200);
    recording.note("absent", "small");

    drop(server);
    recording.assert_nothing_can_be_lost();
}

#[test]
#[ignore = "slow: opens the store again for each step of a rewrite"]
fn a_power_loss_at_any_step_of_a_rewrite_loses_nothing() {
    let recording = SyncRecording::new();
    let server = start(&recording.launch);
    assert_eq!(create(&server, "hot", 0).0, 201);
    for round in 0..12 {
        assert_eq!(overwrite(&server, "hot", 500_000 + round), 200);
    }
    recording.note("present", "hot");
    drop(server);

    // The second start gives the old log a sled snapshot, and the first compaction rewrites the
    // log.
    let server = start(&recording.launch.clone().flag("--etcd-compaction-interval=500ms"));
    wait_for("a swap").until(|| recording.events(), |events| events.contains("/db.rewrite/db\t"));
    assert_eq!(create(&server, "after", 10).0, 201);
    recording.note("present", "after");
    drop(server);
    recording.assert_nothing_can_be_lost();
}

#[test]
fn the_blob_files_of_a_released_store_are_synced_by_a_start() {
    let recording = SyncRecording::new();
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/data/release-0.1.6/blobs/data");
    let mut unpack = Command::new("sh");
    unpack.args(["-c", r#"cp -R "$0" . && gunzip -r data"#, released]);
    assert!(unpack.current_dir(&recording.folder).status().unwrap().success());

    let blobs = fs::read_dir(recording.folder.path().join("data/objects/blobs")).unwrap();
    // Keep the files open, so that their inode numbers are not reused.
    let blobs = Vec::from_iter(blobs.map(|blob| fs::File::open(blob.unwrap().path()).unwrap()));
    assert_eq!(blobs.len(), 2);

    drop(start(&recording.launch));
    let events = recording.events();
    assert!(events.contains("/objects/blobs\t"), "{events}");
    for blob in blobs {
        let inode = blob.metadata().unwrap().ino();
        assert!(events.contains(&format!("file\t{inode}\t")), "{inode}: {events}");
    }
}
