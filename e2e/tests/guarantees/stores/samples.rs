//! The stores that the commands are run on.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use e2e::server::Backend;
use flate2::read::GzDecoder;
use serde_json::{Value, json};

use crate::support::{NAMESPACES, Requests as _, launch, named, start, storage};

/// The content of each file, by its path below the store's directory.
pub(super) type StoreFiles = BTreeMap<PathBuf, Vec<u8>>;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum StoreHealth {
    /// The store opens with all its objects, although unused files or bytes may be damaged.
    Intact,
    /// The store has lost data, or its `tip` or `conf` is damaged. Every command must refuse it.
    Broken,
}

#[derive(Clone)]
pub(super) struct Sample {
    pub(super) name: &'static str,
    pub(super) health: StoreHealth,
    pub(super) files: StoreFiles,
    /// The output of `storage export`. The test's own objects are in the namespace `shop`.
    pub(super) export: String,
}

impl Sample {
    /// Writes a store whose log spans two sled segments, with a snapshot in the second. The server
    /// is killed after a deletion.
    pub(super) fn written() -> Self {
        let folder = tempfile::tempdir().unwrap();
        // Turn off the small test thresholds, with which a log rewrite would remove the snapshot.
        let launch = launch(folder.path(), Backend::Sled).variable("APISERVER_TEST_SEED", "");
        let path = "/api/v1/namespaces/shop/configmaps";
        let mut server = start(&launch);
        server.create(NAMESPACES, named("shop"));
        server.wait_for_status("/api/v1/namespaces/shop/serviceaccounts/default", 200);
        server.wait_for_status(&format!("{path}/kube-root-ca.crt"), 200);
        server.create(path, named("deleted"));

        let log = folder.path().join("data/objects/db");
        for round in 0.. {
            let data = json!({ "data": { "a": format!("{round:010}").repeat(10_000) } });
            server.call_ok("PATCH", &format!("{path}/deleted"), data);
            if log.metadata().unwrap().len() > 2 << 20 {
                break;
            }
        }

        drop(server);
        server = start(&launch);

        let data = json!({ "a": "in two chunks ".repeat(3000) });
        server.create(path, json!({ "metadata": { "name": "newest" }, "data": data }));
        assert_eq!(server.delete(&format!("{path}/deleted")).0, 200);
        drop(server);

        let files = read_files(&folder.path().join("data/objects"));
        let export = storage(&launch, &["export"]);
        assert!(export.contains(data["a"].as_str().unwrap()) && !export.contains("/shop/deleted"));
        Self { name: "healthy", health: StoreHealth::Intact, files, export }
    }

    /// Loads a store that a release wrote. The README of each `data/release-*` describes that
    /// release's stores.
    pub(super) fn released(name: &'static str) -> Self {
        let directory = e2e::binary::home().join("data").join(name);
        let objects = directory.join("data/objects");
        let packed = read_files(&objects).into_keys();
        let files = packed.map(|file| (file.with_extension(""), unpack(&objects.join(file))));
        let export = String::from_utf8(unpack(&directory.join("export.jsonl.gz"))).unwrap();
        Self { name, health: StoreHealth::Intact, files: files.collect(), export }
    }

    /// A variant with a change to the first file whose path begins with `file`, or to a new file.
    pub(super) fn with(
        &self,
        name: &'static str,
        health: StoreHealth,
        file: &str,
        change: impl FnOnce(&mut Vec<u8>),
    ) -> Self {
        let mut sample = Self { name, health, ..self.clone() };
        let found = self.files.keys().find(|path| path.to_str().unwrap().starts_with(file));
        change(sample.files.entry(found.cloned().unwrap_or_else(|| file.into())).or_default());
        sample
    }

    /// A variant without the files whose paths begin with `prefix`.
    pub(super) fn without(&self, name: &'static str, health: StoreHealth, prefix: &str) -> Self {
        let mut sample = Self { name, health, ..self.clone() };
        sample.files.retain(|path, _| !path.to_str().unwrap().starts_with(prefix));
        sample
    }

    pub(super) fn write_to(&self, directory: &Path) {
        fs::create_dir_all(directory.join("blobs")).unwrap();
        for (file, content) in &self.files {
            let path = directory.join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
    }

    /// Whether `export` has the test's objects unchanged, and no lower revision. Other objects are
    /// ignored, because a start may rewrite the server's own objects and `kube-root-ca.crt`.
    pub(super) fn is_whole_after_start(&self, export: &str) -> bool {
        let is_own = |line: &&str| line.contains("/shop/") && !line.contains("/kube-root-ca.crt");
        let revision = |export: &str| {
            let header: Value = export.lines().next()?.parse().ok()?;
            header["revision"].as_u64()
        };
        revision(export) >= Some(revision(&self.export).unwrap())
            && export.lines().filter(is_own).eq(self.export.lines().filter(is_own))
    }
}

/// The offsets of all occurrences of `text` in a log. sled writes a record again whenever it splits
/// the record's leaf, and uses only the last copy.
pub(super) fn offsets(log: &[u8], text: &str) -> Vec<usize> {
    let starts = (0..log.len()).filter(|start| log[*start] == text.as_bytes()[0]);
    starts.filter(|start| log[*start..].starts_with(text.as_bytes())).collect()
}

pub(super) fn read_files(directory: &Path) -> StoreFiles {
    let mut files = StoreFiles::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let name = PathBuf::from(entry.file_name());
        if entry.path().is_dir() {
            let below = read_files(&entry.path()).into_iter();
            files.extend(below.map(|(file, content)| (name.join(file), content)));
        } else {
            files.insert(name, fs::read(entry.path()).unwrap());
        }
    }
    files
}

fn unpack(path: &Path) -> Vec<u8> {
    let mut bytes = Vec::new();
    GzDecoder::new(File::open(path).unwrap()).read_to_end(&mut bytes).unwrap();
    bytes
}
