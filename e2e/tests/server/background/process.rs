//! A background server is detached from the command that started it, and ends with its cluster.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use e2e::os::{self, Signal};
use eventually::wait_for;
use rustix::process::{Pid, getsid};

use super::{CONFIG, Home, PRODUCTION, STATE, without_current};
use crate::wait_for_exit;

#[test]
#[ignore = "slow: waits until the server notices that its state is gone"]
fn the_server_is_detached_and_private_and_ends_with_its_state() {
    let home = Home::new();
    home.write("ns", "{apiVersion: v1, kind: Namespace, metadata: {name: a}}");
    // This returns only if the server has closed all inherited copies of the output pipes.
    home.ok("umask 0; apiserver cluster create a --load - --load /dev/fd/4 <ns 4<ns 3>&1 9>&2");
    let server = home.server();
    let id = Pid::from_raw(server.try_into().unwrap());
    assert_eq!(getsid(id).ok(), id);
    let directory = format!("{STATE}/a");
    for file in home.files(&directory).into_iter().chain([".".to_owned()]) {
        assert_eq!(fs::metadata(home.path(&directory).join(file)).unwrap().mode() & 0o077, 0);
    }
    assert!(home.ok("apiserver cluster kubeconfig a").contains(&home.listed("SERVER")));
    assert_eq!(home.ok("kind get clusters; kind delete clusters --all"), "");
    assert_eq!(home.listed("STATUS"), "running");

    let log = fs::File::create(home.path(&directory).join("apiserver.log")).unwrap();
    log.set_len(17 << 20).unwrap();
    wait_for("a shorter log").until(|| log.metadata().unwrap().len(), |bytes| *bytes < 1 << 20);

    home.fails(&format!("chmod 777 {STATE}; apiserver cluster list"), "others can write to it");
    drop(home);
    wait_for_exit(server);
}

#[test]
fn a_killed_cluster_is_listed_as_stopped_and_can_be_created_again() {
    let home = Home::new();
    home.ok("kind create cluster -n a");
    os::kill(home.server(), Signal::KILL).unwrap();
    wait_for("the status stopped").until(|| home.listed("STATUS"), |it| it == "stopped");
    assert_eq!(home.ok("kind get clusters"), "");
    home.fails("kind get kubeconfig -n a", "is not running");

    home.ok(&format!("apiserver cluster create a --data-dir {STATE}/a/data"));
    let server = home.server();
    home.ok("apiserver cluster delete a");
    wait_for_exit(server);
    assert_eq!((home.read(CONFIG), home.listed("NAME")), (without_current(PRODUCTION), "".into()));
    assert!(home.path(&format!("{STATE}/a/data/pki/ca.crt")).exists());
}

#[test]
#[ignore = "slow: waits for the server's periodic check"]
fn a_server_whose_record_is_damaged_or_lost_is_not_stranded() {
    let home = Home::new();
    home.ok("apiserver cluster create a");
    let server = home.server();
    home.write(&format!("{STATE}/a/cluster.json"), "\0\0\0");
    home.write(&format!("{STATE}/a/.tmpAb12Cd"), "the draft of a killed command");
    assert_eq!(home.listed("NAME"), "");
    home.ok("apiserver cluster delete a");
    assert_eq!((home.read(CONFIG), home.files(STATE).len()), (without_current(PRODUCTION), 0));
    wait_for_exit(server);

    home.ok("apiserver cluster create a");
    let server = home.server();
    fs::remove_file(home.path(&format!("{STATE}/a/cluster.json"))).unwrap();
    wait_for_exit(server);
    home.ok("apiserver cluster create a; apiserver cluster delete a");
    assert_eq!(home.files(STATE).len(), 0);
}

#[test]
fn the_variable_can_name_standard_input_and_other_descriptors() {
    let home = Home::new();
    home.write("ns", "{apiVersion: v1, kind: Namespace, metadata: {name: a}}");
    for input in ["-", "/dev/fd/0"] {
        let flags = format!("APISERVER_FLAGS='--load {input} --load=/dev/fd/4'");
        home.ok(&format!("{flags} kind create cluster <ns 4<ns; kind delete cluster"));
    }
}

#[test]
fn a_create_that_fails_or_is_killed_leaves_nothing() {
    let home = Home::new();
    for name in ["..", "../a", "/a", "a/b", "''", "A", &"a".repeat(64)] {
        for verb in ["create", "delete"] {
            home.fails(&format!("apiserver cluster {verb} {name}"), "not a valid cluster name");
        }
    }

    home.fails("apiserver --anonymous-auth=false cluster create a", "must come after");
    home.fails("apiserver cluster create a --secure-port=x", "--secure-port");
    home.fails("apiserver cluster create a --load missing", "missing: No such file");
    assert_eq!(home.files(STATE).len(), 0);

    let mut create = home.spawn("mkfifo pipe; exec apiserver cluster create a --load pipe");
    wait_for("the status starting").until(|| home.listed("STATUS"), |it| it == "starting");
    let server = home.server();
    create.kill().unwrap();
    create.wait().unwrap();
    wait_for_exit(server);
    wait_for("the removal of the cluster's files").until(|| home.files(STATE), Vec::is_empty);
    assert_eq!(home.read(CONFIG), PRODUCTION);
}

#[test]
#[ignore = "slow: waits until the deletion kills the server"]
fn delete_ends_a_start_that_hangs() {
    let home = Home::new();
    let mut create = home.spawn("mkfifo pipe; exec apiserver cluster create a --load pipe");
    wait_for("the status starting").until(|| home.listed("STATUS"), |it| it == "starting");
    let server = home.server();
    home.ok("kind delete clusters --all");
    assert_eq!(home.ok("apiserver cluster delete a 2>&1"), "Deleted cluster \"a\"\n");
    assert_eq!(create.wait().unwrap().code(), Some(1));
    assert!(!os::is_running(server));
    assert_eq!((home.read(CONFIG), home.files(STATE).len()), (PRODUCTION.into(), 0));
}

#[test]
fn the_start_line_is_in_the_log_and_not_on_the_terminal() {
    let home = Home::new();
    let printed = home.ok("apiserver cluster create ci --emulated-version=1.34 2>&1");
    assert!(!printed.contains("the server has started"), "{printed}");
    let log = home.read(&format!("{STATE}/ci/apiserver.log"));
    assert!(log.contains("the server has started") && log.contains("\"1.34\""), "{log}");
}
