//! Clusters that earlier releases created. `data/release-0.1.3/README.md` describes the files.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use e2e::os::Signal;
use eventually::wait_for;
use flate2::read::GzDecoder;
use rustix::fs::{FlockOperation, fcntl_lock};
use serde_json::Value;

use super::{CONFIG, Home, STATE};

const RELEASES: [&str; 13] = [
    "0.1.3", "0.1.4", "0.1.5", "0.1.6", "0.1.7", "0.1.8", "0.1.9", "0.1.10", "0.1.11", "0.1.12",
    "0.1.13", "0.1.14", "0.1.15",
];
const CLUSTERS: [&str; 2] = ["dev", "plain"];
const LOCK_VARIABLE: &str = "E2E_HELD_LOCK";

fn data(release: &str, name: &str) -> PathBuf {
    e2e::binary::home().join(format!("data/release-{release}/clusters/{name}"))
}

fn unpacked(path: &Path) -> String {
    let mut text = String::new();
    GzDecoder::new(File::open(path).unwrap()).read_to_string(&mut text).unwrap();
    text
}

/// A home directory as the release left it.
fn released_home(release: &str) -> Home {
    let home = Home::new();
    home.write(CONFIG, &unpacked(&data(release, "config.gz")));
    home.write("other", &unpacked(&data(release, "other.gz")));
    for name in CLUSTERS {
        let directory = home.path(STATE).join(name);
        DirBuilder::new().recursive(true).mode(0o700).create(&directory).unwrap();
        for file in
            data(release, "state").join(name).read_dir().unwrap().map(|it| it.unwrap().path())
        {
            let text = unpacked(&file).replace("$HOME", home.0.path().to_str().unwrap());
            fs::write(directory.join(file.file_stem().unwrap()), text).unwrap();
        }
    }
    home
}

fn assert_listed(home: &Home, status: &str, [dev, plain]: [String; 2]) {
    let list = home.ok("apiserver cluster list");
    let rows = list.lines().skip(1).map(|row| row.split_whitespace().collect::<Vec<_>>().join(" "));
    let expected = [
        format!("dev {status} kind-dev https://127.0.0.1:37061 {dev}"),
        format!("plain {status} apiserver-plain https://127.0.0.1:42353 {plain}"),
    ];
    assert_eq!(rows.collect::<Vec<_>>(), expected);
}

fn assert_nothing_is_left(release: &str, home: &Home) {
    let before = unpacked(&data(release, "before.gz"));
    assert_eq!([&home.read(CONFIG), &home.read("other")], [&before; 2]);
    assert_eq!(home.files(STATE), [""; 0]);
}

#[test]
fn stopped_clusters_are_listed_and_deleted_with_their_entries() {
    for release in RELEASES {
        for delete_dev in ["kind delete clusters --all", "apiserver cluster delete dev"] {
            let home = released_home(release);
            assert_listed(&home, "stopped", ["-"; 2].map(str::to_owned));
            home.ok(delete_dev);
            assert_eq!(home.files(STATE), ["plain"]);
            home.ok("apiserver cluster delete plain");
            assert_nothing_is_left(release, &home);
        }
    }
}

#[test]
fn a_kind_cluster_is_recognised_at_another_address() {
    for release in RELEASES {
        let home = released_home(release);
        let edited = home.read(CONFIG).replace("127.0.0.1:37061", "dev-control-plane:6443");
        assert!(edited.contains("dev-control-plane:6443"));
        home.write(CONFIG, &edited);
        home.ok("kind delete cluster --name dev; apiserver cluster delete plain");
        assert_nothing_is_left(release, &home);
    }
}

#[test]
fn stopped_clusters_are_replaced() {
    for release in RELEASES {
        let home = released_home(release);
        home.ok("kind create cluster --name dev; apiserver cluster create plain");
        assert_eq!(home.ok("kind get nodes --name dev"), "dev-control-plane\n");
        home.ok("apiserver cluster delete plain; kind --loglevel info delete cluster --name dev");
        assert_nothing_is_left(release, &home);
    }
}

/// Imitates the release's server with a process that holds a write lock on `ID.lock`. The process
/// is this test program, and exits when its stdin is closed.
fn hold_lock(home: &Home, name: &str) -> Child {
    let directory = format!("{STATE}/{name}");
    let lock = home.files(&directory).into_iter().find(|file| file.contains(".lock")).unwrap();
    let mut program = Command::new(std::env::current_exe().unwrap());
    program.args(["--exact", "background::released::running_clusters_are_used_and_deleted"]);
    program.env(LOCK_VARIABLE, home.path(&directory).join(lock));
    program.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap()
}

#[test]
fn running_clusters_are_used_and_deleted() {
    if let Some(path) = std::env::var_os(LOCK_VARIABLE) {
        let lock = File::options().write(true).open(path).unwrap();
        fcntl_lock(&lock, FlockOperation::LockExclusive).unwrap();
        io::copy(&mut io::stdin(), &mut io::sink()).unwrap();
        return;
    }
    for release in RELEASES {
        use_and_delete_running_clusters(release);
    }
}

fn use_and_delete_running_clusters(release: &str) {
    let home = released_home(release);
    let servers = CLUSTERS.map(|name| hold_lock(&home, name));
    wait_for("running clusters")
        .until(|| home.ok("apiserver cluster list"), |list| !list.contains("stopped"));
    assert_listed(&home, "running", servers.each_ref().map(|it| it.id().to_string()));
    assert_eq!(home.ok("kind get clusters"), "dev\n");
    let nodes = home.ok("kind get nodes --name dev");
    assert_eq!(nodes, "dev-control-plane\ndev-worker\ndev-worker2\n");
    home.fails("kind create cluster --name dev", "already exist");

    for name in CLUSTERS {
        let printed = home.ok(&format!("apiserver cluster kubeconfig {name}"));
        let stored = home.read(&format!("{STATE}/{name}/credentials.json"));
        let stored: Value = serde_json::from_str(&stored).unwrap();
        assert!(printed.contains(stored["user"]["client-key-data"].as_str().unwrap()), "{printed}");
    }

    // This rewrites the release's `cluster.json`.
    home.ok("kind export kubeconfig --name dev");
    assert!(home.read(CONFIG).contains("current-context: kind-dev"));

    home.ok("kind delete cluster --name dev; apiserver cluster delete plain");
    for mut server in servers {
        assert_eq!(server.wait().unwrap().signal(), Some(Signal::TERM.as_raw()));
    }
    assert_nothing_is_left(release, &home);
}
