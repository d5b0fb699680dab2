//! Data written by a release opens intact, and released commands keep their flags. The README of
//! each `data/release-*` describes the files.
//!
//! The server binary is taken from `$APISERVER_BINARY`, or built if that is not set.

#![expect(clippy::unwrap_used, clippy::panic, reason = "all of this is tests")]

mod support;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

use e2e::binary;
use e2e::case::Call;
use e2e::server::{Backend, Launch, Server};
use eventually::wait_for;
use flate2::read::GzDecoder;
use serde_json::{Value, json};

use crate::support::{
    KillOnDrop, Requests as _, launch, named, server_binary, start_etcd, storage,
};

const STORE: [&str; 3] = ["data/objects/db", "data/objects/conf", "data/objects/tip"];
const PKI: [&str; 3] = ["data/pki/ca.crt", "data/pki/ca.key", "data/pki/sa.key"];

/// Without this flag, a controller adds the condition `Unused` to the claims that a release stored.
const CLAIMS_STAY: &str = "--feature-gates=PersistentVolumeClaimUnusedSinceTime=false";

/// The files of one store that a release wrote.
#[derive(Clone, Copy)]
struct Released {
    directory: &'static str,
    /// The revision of the store and the export.
    revision: u64,
    responses: usize,
    is_encrypted: bool,
}

const SIMULATED: [Released; 14] = [
    Released::new("release-0.1.2/simulated", 367, 39),
    Released::new("release-0.1.3/simulated", 422, 42),
    Released::new("release-0.1.4/simulated", 420, 42),
    Released::new("release-0.1.5/simulated", 422, 42),
    Released::new("release-0.1.6/simulated", 426, 42),
    Released::new("release-0.1.7/simulated", 421, 42),
    Released::new("release-0.1.8/simulated", 424, 42),
    Released::new("release-0.1.9/simulated", 420, 42),
    Released::new("release-0.1.10/simulated", 425, 42),
    Released::new("release-0.1.11/simulated", 419, 42),
    Released::new("release-0.1.12/simulated", 422, 42),
    Released::new("release-0.1.13/simulated", 421, 42),
    Released::new("release-0.1.14/simulated", 421, 42),
    Released::new("release-0.1.15/simulated", 421, 42),
];
const ON_SLED: [Released; 48] = [
    Released::new("release-0.1.0", 267, 15),
    Released::new("release-0.1.1", 255, 17),
    Released::new("release-0.1.2", 254, 17),
    Released::new("release-0.1.2/encrypted", 254, 17).encrypted(),
    Released::new("release-0.1.3", 257, 17),
    Released::new("release-0.1.3/encrypted", 256, 17).encrypted(),
    Released::new("release-0.1.4", 256, 17),
    Released::new("release-0.1.4/encrypted", 256, 17).encrypted(),
    Released::new("release-0.1.5", 258, 17),
    Released::new("release-0.1.5/encrypted", 258, 17).encrypted(),
    Released::new("release-0.1.6", 258, 17),
    Released::new("release-0.1.6/encrypted", 258, 17).encrypted(),
    Released::new("release-0.1.7", 256, 17),
    Released::new("release-0.1.7/encrypted", 256, 17).encrypted(),
    Released::new("release-0.1.8", 256, 17),
    Released::new("release-0.1.8/encrypted", 256, 17).encrypted(),
    Released::new("release-0.1.9", 256, 17),
    Released::new("release-0.1.9/encrypted", 256, 17).encrypted(),
    Released::new("release-0.1.10", 257, 17),
    Released::new("release-0.1.10/encrypted", 257, 17).encrypted(),
    Released::new("release-0.1.11", 256, 17),
    Released::new("release-0.1.11/encrypted", 256, 17).encrypted(),
    Released::new("release-0.1.12", 257, 17),
    Released::new("release-0.1.12/encrypted", 257, 17).encrypted(),
    Released::new("release-0.1.12/rewritten", 260, 17),
    Released::new("release-0.1.13", 256, 17),
    Released::new("release-0.1.13/encrypted", 256, 17).encrypted(),
    Released::new("release-0.1.13/rewritten", 261, 17),
    Released::new("release-0.1.14", 255, 17),
    Released::new("release-0.1.14/encrypted", 255, 17).encrypted(),
    Released::new("release-0.1.14/rewritten", 258, 17),
    Released::new("release-0.1.15", 253, 17),
    Released::new("release-0.1.15/encrypted", 253, 17).encrypted(),
    Released::new("release-0.1.15/rewritten", 256, 17),
    SIMULATED[0],
    SIMULATED[1],
    SIMULATED[2],
    SIMULATED[3],
    SIMULATED[4],
    SIMULATED[5],
    SIMULATED[6],
    SIMULATED[7],
    SIMULATED[8],
    SIMULATED[9],
    SIMULATED[10],
    SIMULATED[11],
    SIMULATED[12],
    SIMULATED[13],
];

impl Released {
    const fn new(directory: &'static str, revision: u64, responses: usize) -> Self {
        Self { directory, revision, responses, is_encrypted: false }
    }

    const fn encrypted(self) -> Self {
        Self { is_encrypted: true, ..self }
    }

    /// Whether the latest release wrote this store. The tests that go through the older stores of
    /// `ON_SLED` and `SIMULATED` are slow, so they are ignored by default.
    fn is_latest(&self) -> bool {
        let [.., latest] = SIMULATED;
        self.directory.split('/').next() == latest.directory.split('/').next()
    }

    fn file(&self, name: &str) -> Vec<u8> {
        let path = binary::home().join(format!("data/{}/{name}.gz", self.directory));
        let mut bytes = Vec::new();
        GzDecoder::new(File::open(path).unwrap()).read_to_end(&mut bytes).unwrap();
        bytes
    }

    /// Copies these files into `directory`, and returns launch settings for a server there.
    fn launch(&self, directory: &Path, files: &[&str]) -> Launch {
        let keys = self.is_encrypted.then_some("encryption.json");
        for name in files.iter().chain(&keys) {
            let path = directory.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, self.file(name)).unwrap();
        }
        let launch = launch(directory, Backend::Sled);
        match keys {
            Some(file) => launch.flag(format!("--encryption-provider-config={file}")),
            None => launch,
        }
    }

    /// Asserts that the store passes its check and exports the released data byte for byte.
    fn assert_stored(&self, launch: &Launch) {
        assert!(storage(launch, &["check"]).ends_with("nothing is broken\n"));
        assert!(storage(launch, &["export"]).as_bytes() == self.file("export.jsonl"));
    }

    fn responses(&self) -> BTreeMap<String, Value> {
        let responses: BTreeMap<_, _> =
            serde_json::from_slice(&self.file("responses.json")).unwrap();
        assert_eq!(responses.len(), self.responses);
        responses
    }

    fn assert_same_responses(&self, server: &Server) {
        for (path, expected) in self.responses() {
            assert_eq!(server.get(&path).1, expected, "{path}");
        }
    }

    /// Asserts that objects are served as the release served them, and that revisions continue.
    fn assert_served(&self, server: &Server) {
        self.assert_same_responses(server);
        let created = server.send("POST", "/api/v1/namespaces/shop/configmaps", named("deleted")).1;
        let revision: u64 =
            created["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap();
        assert!(revision > self.revision, "{created}");
    }

    fn assert_token_is_valid(&self, server: &Server) {
        let token = String::from_utf8(self.file("token")).unwrap();
        let review = json!({ "spec": { "token": token.trim() } });
        let review = server.send("POST", "/apis/authentication.k8s.io/v1/tokenreviews", review).1;
        assert_eq!(review["status"]["user"]["username"], "system:serviceaccount:shop:default");
    }
}

fn of_latest_release(stores: &[Released]) -> impl Iterator<Item = &Released> {
    stores.iter().filter(|store| store.is_latest())
}

fn of_older_releases(stores: &[Released]) -> impl Iterator<Item = &Released> {
    stores.iter().filter(|store| !store.is_latest())
}

#[test]
fn a_released_data_directory_opens_whole_with_its_ca_and_tokens() {
    for released in of_latest_release(&ON_SLED) {
        assert_directory_opens_whole(released);
    }
}

#[test]
#[ignore = "slow: starts a server on each store of each release"]
fn the_data_directories_of_older_releases_open_whole() {
    for released in of_older_releases(&ON_SLED) {
        assert_directory_opens_whole(released);
    }
}

fn assert_directory_opens_whole(released: &Released) {
    let directory = tempfile::tempdir().unwrap();
    let launch = released.launch(directory.path(), &[STORE, PKI].concat());
    released.assert_stored(&launch);
    let server = launch.flag(CLAIMS_STAY).start().unwrap();
    released.assert_served(&server);
    for name in PKI {
        assert_eq!(fs::read(directory.path().join(name)).unwrap(), released.file(name), "{name}");
    }
    released.assert_token_is_valid(&server);
}

/// sled does not sync its blob files, so a power loss can lose all writes that follow a blob.
#[test]
fn a_start_rewrites_a_released_store_without_its_blob_files() {
    let released = Released::new("release-0.1.6/blobs", 482, 55);
    let snapshot_and_blobs = [
        "data/objects/snap.00000000010A52C2",
        "data/objects/blobs/18734939",
        "data/objects/blobs/21417330",
    ];
    let directory = tempfile::tempdir().unwrap();
    let launch = released.launch(directory.path(), &[STORE, snapshot_and_blobs].concat());
    let blobs = directory.path().join("data/objects/blobs");
    let count_blobs = || fs::read_dir(&blobs).map_or(0, Iterator::count);
    assert_eq!(count_blobs(), 2);

    let server = launch.start().unwrap();
    released.assert_served(&server);
    let path = "/api/v1/namespaces/shop/configmaps";
    let written = server.send("POST", path, named("new")).1;
    assert_eq!(count_blobs(), 0);
    drop(server);

    assert!(storage(&launch, &["check"]).ends_with("nothing is broken\n"));
    let before = exported_keys(&String::from_utf8(released.file("export.jsonl")).unwrap());
    let lost = &before - &exported_keys(&storage(&launch, &["export"]));
    assert!(lost.is_empty(), "{lost:?}");

    let server = launch.start().unwrap();
    released.assert_same_responses(&server);
    assert_eq!(server.get(&format!("{path}/new")).1, written);
}

#[test]
fn a_released_store_that_was_copied_over_an_older_copy_opens_whole() {
    let released = Released::new("release-0.1.7/refreshed", 273, 3);
    let snapshots = ["data/objects/snap.000000000016BEFD", "data/objects/snap.0000000000C43A6D"];
    let files = [&STORE[..], &snapshots].concat();
    let directory = tempfile::tempdir().unwrap();
    let launch = released.launch(directory.path(), &files);
    released.assert_stored(&launch);
    for name in files {
        assert!(fs::read(directory.path().join(name)).unwrap() == released.file(name), "{name}");
    }
    released.assert_served(&launch.start().unwrap());
}

#[test]
fn the_released_store_of_a_killed_server_opens_whole_beside_its_marker() {
    let released = Released::new("release-0.1.11/killed", 256, 17);
    let files = [&STORE[..], &PKI, &["data/objects/in-use.b2d07cdbc21f6760"]].concat();
    let directory = tempfile::tempdir().unwrap();
    let launch = released.launch(directory.path(), &files);
    released.assert_stored(&launch);

    let server = launch.start().unwrap();
    released.assert_served(&server);
    released.assert_token_is_valid(&server);
    drop(server);
    released.assert_same_responses(&launch.start().unwrap());
}

fn exported_keys(export: &str) -> BTreeSet<String> {
    let records = export.lines().skip(1).map(|line| serde_json::from_str::<Value>(line).unwrap());
    records.map(|record| record["key"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_released_export_imports_whole() {
    for released in of_latest_release(&ON_SLED) {
        assert_export_imports_whole(released);
    }
}

#[test]
#[ignore = "slow: starts a server on each export of each release"]
fn the_exports_of_older_releases_import_whole() {
    for released in of_older_releases(&ON_SLED) {
        assert_export_imports_whole(released);
    }
}

fn assert_export_imports_whole(released: &Released) {
    let directory = tempfile::tempdir().unwrap();
    let launch = released.launch(directory.path(), &["export.jsonl"]);
    storage(&launch, &["import", "-f", "export.jsonl"]);
    assert!(storage(&launch, &["check"]).ends_with("nothing is broken\n"));
    // The header differs, because an import raises the store's revision.
    let export = String::from_utf8(released.file("export.jsonl")).unwrap();
    assert!(storage(&launch, &["export"]).lines().skip(1).eq(export.lines().skip(1)));
    released.assert_served(&launch.flag(CLAIMS_STAY).start().unwrap());
}

/// Up to version 0.1.10 the tip was never synced, so a power failure can leave it empty.
#[test]
fn a_released_store_opens_whole_with_an_empty_tip() {
    // From version 0.1.12 on, the log records that it has a tip, and is refused without it.
    let unflagged = ON_SLED.iter().take_while(|released| released.directory != "release-0.1.12");
    for released in unflagged.filter(|released| !released.directory.contains('/')) {
        let directory = tempfile::tempdir().unwrap();
        let launch = released.launch(directory.path(), &STORE);
        fs::write(directory.path().join("data/objects/tip"), "").unwrap();
        released.assert_stored(&launch);
    }
}

#[test]
fn a_released_simulation_goes_on_with_its_pods_and_revisions() {
    for released in of_latest_release(&SIMULATED) {
        assert_simulation_goes_on(released);
    }
}

#[test]
#[ignore = "slow: scales workloads on the store of each release"]
fn the_simulations_of_older_releases_go_on() {
    for released in of_older_releases(&SIMULATED) {
        assert_simulation_goes_on(released);
    }
}

fn assert_simulation_goes_on(simulated: &Released) {
    let directory = tempfile::tempdir().unwrap();
    let launch = simulated.launch(directory.path(), &[STORE, PKI].concat());
    let server = launch.flag("--simulate-nodes=2").start().unwrap();
    let apps = "/apis/apps/v1/namespaces/shop";

    let get = |path: &str| {
        let (_, object) = server.get(path);
        assert!(object.is_object(), "{path}: {object}");
        object
    };
    for workload in ["deployments/web", "statefulsets/db"] {
        let path = format!("{apps}/{workload}");
        let mut object = get(&path);
        object["spec"]["replicas"] = 4.into();
        server.send("PUT", &path, object);
        wait_for(&format!("4 ready replicas of {path}"))
            .until(|| get(&path), |object| object["status"]["readyReplicas"] == 4);
    }

    // If pod templates were hashed differently than in the release, the pods would have been
    // replaced.
    for (path, released) in simulated.responses() {
        assert_eq!(get(&path)["metadata"]["uid"], released["metadata"]["uid"], "{path}");
    }

    // A change of the spec makes the kubelet compare each image with the released status.
    let pods = simulated.responses().into_iter();
    for (path, released) in pods.filter(|(_, object)| object["status"]["phase"] == "Running") {
        server.call_ok("PATCH", &path, json!({ "spec": { "activeDeadlineSeconds": 1 << 30 } }));
        let pod = server.until(&path, |_, pod| pod["status"]["observedGeneration"] == 2);
        for field in ["containerID", "restartCount", "state"] {
            let [now, before] = [&pod, &released].map(|it| &it["status"]["containerStatuses"][0]);
            assert_eq!(now[field], before[field], "{path}");
        }
    }

    for (resource, count) in [("replicasets", 1), ("controllerrevisions", 2)] {
        assert_eq!(get(&format!("{apps}/{resource}"))["items"].as_array().unwrap().len(), count);
    }
}

#[test]
fn every_released_command_has_its_flags() {
    let directory = tempfile::tempdir().unwrap();
    let server = server_binary();
    let [kind, setup_envtest] = ["kind", "setup-envtest"].map(|name| directory.path().join(name));
    for link in [&kind, &setup_envtest] {
        std::os::unix::fs::symlink(&server, link).unwrap();
    }

    let releases = [
        include_str!("../data/release-0.1.1/flags.txt"),
        include_str!("../data/release-0.1.2/flags.txt"),
        include_str!("../data/release-0.1.3/flags.txt"),
        include_str!("../data/release-0.1.4/flags.txt"),
        include_str!("../data/release-0.1.5/flags.txt"),
        include_str!("../data/release-0.1.6/flags.txt"),
        include_str!("../data/release-0.1.7/flags.txt"),
        include_str!("../data/release-0.1.8/flags.txt"),
        include_str!("../data/release-0.1.9/flags.txt"),
        include_str!("../data/release-0.1.10/flags.txt"),
        include_str!("../data/release-0.1.11/flags.txt"),
        include_str!("../data/release-0.1.12/flags.txt"),
        include_str!("../data/release-0.1.13/flags.txt"),
        include_str!("../data/release-0.1.14/flags.txt"),
        include_str!("../data/release-0.1.15/flags.txt"),
    ];

    let mut commands = BTreeMap::<&str, BTreeSet<&str>>::new();
    for line in releases.into_iter().flat_map(str::lines) {
        let (command, flags) = line.split_once(':').unwrap();
        commands.entry(command).or_default().extend(flags.split_whitespace());
    }

    for (command, flags) in commands {
        let words: Vec<_> = command.split_whitespace().chain(["--help"]).collect();
        let (program, arguments) = match words.as_slice() {
            ["kind", arguments @ ..] => (&kind, arguments),
            ["setup-envtest", arguments @ ..] => (&setup_envtest, arguments),
            arguments => (&server, arguments),
        };

        let launch = Launch::new(program, directory.path(), Backend::Memory);
        let ended = launch.run_to_end(arguments).unwrap();
        assert!(ended.status.success(), "{ended:?}");
        let words: Vec<_> = ended.stdout.split([' ', '\n', ',', '[', '=']).collect();
        let lost: Vec<_> = flags.into_iter().filter(|flag| !words.contains(flag)).collect();
        assert!(lost.is_empty(), "{command}: {lost:?}");
    }
}

/// `etcd`, and either `etcdutl` or `etcdctl`, must be on the `PATH`.
mod etcd {
    use std::process::Command;

    use super::*;

    const ON_ETCD: [Released; 29] = [
        Released::new("release-0.1.1/etcd", 259, 17),
        Released::new("release-0.1.2/etcd", 260, 17),
        Released::new("release-0.1.2/etcd-encrypted", 260, 17).encrypted(),
        Released::new("release-0.1.3/etcd", 264, 17),
        Released::new("release-0.1.3/etcd-encrypted", 263, 17).encrypted(),
        Released::new("release-0.1.4/etcd", 261, 17),
        Released::new("release-0.1.4/etcd-encrypted", 262, 17).encrypted(),
        Released::new("release-0.1.5/etcd", 270, 17),
        Released::new("release-0.1.5/etcd-encrypted", 269, 17).encrypted(),
        Released::new("release-0.1.6/etcd", 269, 17),
        Released::new("release-0.1.6/etcd-encrypted", 268, 17).encrypted(),
        Released::new("release-0.1.7/etcd", 267, 17),
        Released::new("release-0.1.7/etcd-encrypted", 267, 17).encrypted(),
        Released::new("release-0.1.8/etcd", 266, 17),
        Released::new("release-0.1.8/etcd-encrypted", 266, 17).encrypted(),
        // From here on, they also have a compressed value.
        Released::new("release-0.1.9/etcd", 272, 18),
        Released::new("release-0.1.9/etcd-encrypted", 270, 18).encrypted(),
        Released::new("release-0.1.10/etcd", 272, 18),
        Released::new("release-0.1.10/etcd-encrypted", 270, 18).encrypted(),
        Released::new("release-0.1.11/etcd", 267, 18),
        Released::new("release-0.1.11/etcd-encrypted", 267, 18).encrypted(),
        Released::new("release-0.1.12/etcd", 269, 18),
        Released::new("release-0.1.12/etcd-encrypted", 270, 18).encrypted(),
        Released::new("release-0.1.13/etcd", 269, 18),
        Released::new("release-0.1.13/etcd-encrypted", 270, 18).encrypted(),
        Released::new("release-0.1.14/etcd", 269, 18),
        Released::new("release-0.1.14/etcd-encrypted", 269, 18).encrypted(),
        Released::new("release-0.1.15/etcd", 271, 18),
        Released::new("release-0.1.15/etcd-encrypted", 272, 18).encrypted(),
    ];
    const IN_CLUSTER_MODE: [Released; 12] = [
        Released::new("release-0.1.4/etcd-cluster", 270, 26),
        Released::new("release-0.1.5/etcd-cluster", 280, 26),
        Released::new("release-0.1.6/etcd-cluster", 278, 26),
        Released::new("release-0.1.7/etcd-cluster", 271, 26),
        Released::new("release-0.1.8/etcd-cluster", 279, 26),
        Released::new("release-0.1.9/etcd-cluster", 274, 26),
        Released::new("release-0.1.10/etcd-cluster", 271, 26),
        Released::new("release-0.1.11/etcd-cluster", 267, 26),
        Released::new("release-0.1.12/etcd-cluster", 271, 26),
        Released::new("release-0.1.13/etcd-cluster", 290, 26),
        Released::new("release-0.1.14/etcd-cluster", 269, 26),
        Released::new("release-0.1.15/etcd-cluster", 280, 26),
    ];

    /// Starts an etcd from the released snapshot. Returns the process and its client URL.
    fn restore(directory: &Path) -> (KillOnDrop, String) {
        let restore = |program| {
            let arguments = ["snapshot", "restore", "snapshot.db", "--data-dir=member"];
            Command::new(program).args(arguments).current_dir(directory).output()
        };
        // etcd 3.6 moved this command to `etcdutl`.
        let restored = restore("etcdutl").or_else(|_| restore("etcdctl")).unwrap();
        assert!(restored.status.success(), "{restored:?}");
        let (member, address) = start_etcd(Path::new("etcd"), directory);
        (member, format!("http://{address}"))
    }

    #[test]
    #[ignore = "needs etcd"]
    fn released_data_in_etcd_opens_whole_with_its_quota_ports_and_tokens() {
        for released in &ON_ETCD {
            assert_opens_whole(released);
        }
    }

    #[test]
    #[ignore = "needs etcd"]
    fn the_released_etcd_of_a_real_cluster_opens_whole_in_cluster_mode() {
        for released in &IN_CLUSTER_MODE {
            assert_opens_whole_in_cluster_mode(released);
        }
    }

    fn assert_opens_whole_in_cluster_mode(released: &Released) {
        let directory = tempfile::tempdir().unwrap();
        let files =
            ["snapshot.db", "pki/ca.crt", "pki/apiserver.crt", "pki/apiserver.key", "pki/sa.key"];
        let (_member, servers) =
            restore_whole(released, &released.launch(directory.path(), &files));

        let program = directory.path().join("kube-apiserver");
        let server = server_binary();
        std::os::unix::fs::symlink(server, &program).unwrap();
        let flags = "--storage-backend= --data-dir= --kubeconfig-out= --emulated-version=1.34 \
            --advertise-address=192.0.2.7 --enable-bootstrap-token-auth --client-ca-file=pki/ca.crt \
            --tls-cert-file=pki/apiserver.crt --tls-private-key-file=pki/apiserver.key \
            --kubelet-client-certificate=pki/apiserver.crt --kubelet-client-key=pki/apiserver.key \
            --service-account-key-file=pki/sa.key --service-account-signing-key-file=pki/sa.key \
            --service-account-issuer=https://kubernetes.default.svc.cluster.local";
        let launch = Launch::new(&program, directory.path(), Backend::Memory).flag(servers);
        let server = flags.split_whitespace().fold(launch, Launch::flag).start().unwrap();

        released.assert_served(&server);
        released.assert_token_is_valid(&server);
        assert_quota_and_node_ports_hold(&server);
        let review = json!({ "spec": { "token": "abcdef.0123456789abcdef" } });
        let review = server.send("POST", "/apis/authentication.k8s.io/v1/tokenreviews", review).1;
        assert_eq!(review["status"]["user"]["username"], "system:bootstrap:abcdef");
    }

    /// An import into etcd gives all keys new revisions in arbitrary order, so revisions do not
    /// show whether an object is older than its CRD.
    #[test]
    #[ignore = "needs etcd"]
    fn replicas_that_start_together_migrate_an_imported_object_in_a_removed_version() {
        const WIDGET: &str = "/apis/example.com/v1/namespaces/shop/widgets/one";
        let [released, ..] = &ON_ETCD;
        let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let launches =
            directories.each_ref().map(|it| released.launch(it.path(), &["snapshot.db"]));
        let first = &launches[0];
        let directory = directories[0].path();
        let (_member, url) = restore(directory);
        let servers = format!("--etcd-servers={url}");
        let prefix = "--etcd-prefix=/imported";
        export_when_up(first, &servers);

        let widget = |export: &str| -> Value {
            let line = export.lines().find(|line| line.contains("/example.com/widgets/shop/one"));
            serde_json::from_str(line.unwrap()).unwrap()
        };
        let export = String::from_utf8(released.file("export.jsonl")).unwrap();
        let stranded =
            export.replace(r#"Version\":\"example.com/v1"#, r#"Version\":\"example.com/v2"#);
        assert_ne!(widget(&stranded), widget(&export));
        fs::write(directory.join("stranded.jsonl"), stranded).unwrap();
        storage(first, &["import", "-f", "stranded.jsonl", &servers, prefix]);

        let serve = |launch: &Launch| {
            let launch = launch.clone().flag("--storage-backend=etcd").flag(&servers).flag(prefix);
            launch.start().unwrap().call(&Call::of("GET", WIDGET)).1
        };
        let [one, other] = std::thread::scope(|scope| {
            launches
                .each_ref()
                .map(|it| scope.spawn(move || serve(it)))
                .map(|it| it.join().unwrap())
        });
        assert_eq!(one["spec"], json!({ "size": 3 }), "{one}");
        assert_eq!([&other, &serve(first)], [&one; 2], "it is written once");
        let migrated = storage(first, &["export", &servers, prefix]);
        assert_eq!(widget(&migrated)["value"], widget(&export)["value"]);
    }

    /// Starts an etcd from the snapshot, and asserts that it exports the released data byte for
    /// byte. Returns the process and its `--etcd-servers` flag.
    fn restore_whole(released: &Released, launch: &Launch) -> (KillOnDrop, String) {
        let (member, url) = restore(launch.folder());
        let servers = format!("--etcd-servers={url}");
        let exported = export_when_up(launch, &servers);
        assert!(exported.stdout.as_bytes() == released.file("export.jsonl"));
        (member, servers)
    }

    /// Repeats an export until etcd, which has just been started, responds.
    fn export_when_up(launch: &Launch, servers: &str) -> e2e::server::Ended {
        let export = || launch.run_to_end(&["storage", "export", servers]);
        wait_for("etcd")
            .until(export, |it| it.as_ref().is_ok_and(|it| it.status.success()))
            .unwrap()
    }

    fn assert_opens_whole(released: &Released) {
        let directory = tempfile::tempdir().unwrap();
        let launch = released.launch(directory.path(), &["snapshot.db"]);
        let (_member, servers) = restore_whole(released, &launch);
        let server = launch.flag("--storage-backend=etcd").flag(servers).start().unwrap();
        released.assert_served(&server);
        released.assert_token_is_valid(&server);
        assert_quota_and_node_ports_hold(&server);
    }

    fn assert_quota_and_node_ports_hold(server: &Server) {
        // The quota allows three Services. Two exist, and one of them has the node port 30080.
        for (name, node_port, code) in
            [("a", 30080, json!(422)), ("b", 30081, Value::Null), ("c", 30082, json!(403))]
        {
            let spec =
                json!({ "type": "NodePort", "ports": [{ "port": 80, "nodePort": node_port }] });
            let service = json!({ "metadata": { "name": name }, "spec": spec });
            let response = server.send("POST", "/api/v1/namespaces/shop/services", service).1;
            assert!(response.is_object(), "{response}");
            assert_eq!(response["code"], code, "{response}");
        }
    }
}
