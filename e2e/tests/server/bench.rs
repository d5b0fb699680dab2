//! Runs the benchmarks of clusters and of request shapes at a tiny size. The benchmarks themselves
//! check the status codes and watch events that they receive.

use std::time::Duration;

use e2e::bench::Plan;
use e2e::bench::cluster::{self, Encoding, Size, Table, Unit};

use crate::support::server_binary;

const SIZE: Size = Size { pods: 24, nodes: 5 };
const SURVEY_HEADER: [&str; 3] = ["request", "sent by", "default start, ms"];

#[cfg(test)]
fn plan() -> Plan {
    Plan {
        server: server_binary(),
        baseline: None,
        connections: 1,
        each: Duration::ZERO,
        starts: 0,
        objects: 0,
        watchers: 0,
        events: 0,
    }
}

#[cfg(test)]
fn names(table: &Table, unit: Unit) -> Vec<&str> {
    let [(_, figures)] = &table.columns[..] else { panic!("not one server: {table}") };
    let figures = figures.iter().filter(|figure| figure.unit == unit);
    figures.map(|figure| figure.name.as_str()).collect()
}

#[test]
#[ignore = "slow: runs a benchmark"]
fn the_workload_runs_in_both_encodings() {
    for encoding in [Encoding::Json, Encoding::Protobuf] {
        let table = cluster::workload(&plan(), SIZE, encoding, Duration::ZERO).unwrap();

        assert_eq!(
            names(&table, Unit::ProcessorMilliseconds),
            [
                "create a pod",
                "create a pod, without etcd",
                "get a pod",
                "list the pods of one node",
                "list pods by label",
                "patch a pod's status",
                "a patch under 5 watches by node",
                "a patch under 100 watches of all pods",
                "a patch under 100 watches over HTTP/2",
                "apply a custom resource",
                "update a custom resource's status",
                "create objects of mixed shapes",
                "delete a pod",
            ]
        );

        assert_eq!(names(&table, Unit::Seconds), ["restart until pods are listed"]);
        let last = table.columns[0].1.last().unwrap();
        assert_eq!(last.name, "memory 0 s after deleting all pods");
        assert!(last.value > 1.0, "{table}");
    }
}

#[test]
fn writes_are_measured_at_two_sizes() {
    let table = cluster::scale(&plan(), SIZE, 8, Encoding::Protobuf).unwrap();
    assert_eq!(
        names(&table, Unit::ProcessorMilliseconds),
        [
            "create at 8 pods",
            "create at 24 pods",
            "watched patch at 8 pods",
            "watched patch at 24 pods"
        ]
    );
    assert!(cluster::scale(&plan(), SIZE, SIZE.pods, Encoding::Json).is_err());
}

#[test]
#[ignore = "slow: runs a benchmark"]
fn the_floor_is_measured_for_each_binary() {
    let server = plan().server.display().to_string();
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_e2e"))
        .args(["bench", "--only=floor", "--pods=2", "--nodes=1"])
        .args([format!("--server-binary={server}"), format!("--also=second={server}")])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let table = String::from_utf8(output.stdout).unwrap();
    let floors = table.lines().filter(|line| line.contains("at a time: the floor"));
    assert_eq!(floors.map(|line| line.matches(" ms").count()).collect::<Vec<_>>(), [2, 2]);
    assert!(table.contains("second  times better"), "{table}");
}

#[test]
fn the_parts_say_what_they_lack() {
    for (arguments, reason) in [
        ("bench --only=control-plane --server-binary=absent", "--kube-apiserver and --etcd"),
        ("bench --only=isolation --server-binary=absent --modes=cluster", "it needs --etcd"),
        ("bench --only=survey --server-binary=absent --row=absent", "\nget a pod: Table, gzip\n"),
        ("bench-kubeadm 1 0", "only under e2e/cluster/run"),
    ] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_e2e"));
        let output = command.args(arguments.split(' ')).env_clear().output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(reason), "{output:?}");
    }
}

/// Runs a part of the benchmark with few objects, and returns the cells of all table rows,
/// including the headers.
#[cfg(test)]
fn rows_of(part: &str, flags: &[&str]) -> Vec<Vec<String>> {
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_e2e"))
        .args(["bench", "--stored=12", "--row-seconds=0", "--runs=1", "--connections=2"])
        .args([format!("--only={part}"), format!("--server-binary={}", plan().server.display())])
        .args(flags)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    let rows = text.lines().filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |"));
    let rows = rows.filter(|row| !row.starts_with("---"));
    rows.map(|row| row.split(" | ").map(str::to_owned).collect()).collect()
}

#[test]
fn every_load_runs_beside_a_victim_that_is_not_refused() {
    let rows = rows_of("isolation", &[]);
    let [loads @ .., _, worst] = &rows[..] else { panic!("{rows:?}") };
    let loads: Vec<_> = loads.iter().filter(|row| row[0] != "load").collect();
    assert_eq!(loads.len(), 22, "{rows:?}");
    for row in &loads {
        let [.., refused, rate, _, _] = &row[..] else { panic!("{row:?}") };
        assert_eq!(refused, "0", "{row:?}");
        assert!(rate.parse::<f64>().unwrap() > 0.0, "{row:?}");
    }
    assert_eq!(worst[0], "default start");
    assert!(loads.iter().any(|row| row[0] == worst[1] && row[2] == worst[2]), "{rows:?}");
}

#[test]
#[ignore = "slow: runs a benchmark"]
fn every_shape_of_the_survey_gets_the_expected_response() {
    let rows = rows_of("survey", &[]);
    let tables: Vec<_> = rows.split(|row| *row == SURVEY_HEADER).collect();
    let [[], first, repeated] = tables[..] else { panic!("{rows:?}") };
    assert!(first.len() > 50 && repeated.len() > 100, "{rows:?}");
    assert!(first.iter().chain(repeated).all(|row| row[2].parse::<f64>().is_ok()), "{rows:?}");
}

#[test]
fn a_list_is_measured_as_a_first_and_as_a_repeated_request() {
    let list = "list Deployments for an informer: protobuf";
    let rows = rows_of("survey", &[&format!("--row={list}"), "--row=renew a Lease"]);
    let mut names: Vec<_> = rows.iter().map(|row| row[0].as_str()).collect();
    names[3..].sort_unstable();
    assert_eq!(names, ["request", list, "request", list, "renew a Lease: protobuf"]);
}

#[test]
#[ignore = "slow: runs a benchmark"]
fn every_feature_gets_the_expected_response() {
    let rows = rows_of("features", &[]);
    assert_eq!(rows[0], ["feature", "default start"]);
    assert!(rows.len() > 25, "{rows:?}");
    assert!(rows[1..].iter().all(|row| row[1].parse::<f64>().is_ok()), "{rows:?}");
}

#[test]
#[ignore = "slow: runs a benchmark"]
fn list_memory_is_measured_for_chosen_rows_and_each_binary() {
    let also = format!("--also=second={}", plan().server.display());
    let rows = rows_of("list-memory", &["--row=stream large custom resources: table", &also]);
    assert_eq!(rows[0], ["request", "default start, MB", "second: default start, MB"]);
    assert_eq!(rows.len(), 2);
    assert_eq!(rows[1][0], "stream large custom resources: Table");
}

#[test]
fn a_busy_store_is_measured_with_its_files() {
    let rows = rows_of("busy-store", &["--row=of 5 kB"]);
    assert_eq!(rows[1][..3], ["100 Secrets of 5 kB", "default start", "96"]);
    assert!(rows[1][5].parse::<f64>().unwrap() > 0.5, "{rows:?}");
}

#[test]
#[ignore = "slow: runs a benchmark"]
fn growth_and_the_memory_of_a_pod_are_measured_at_ten_times_the_objects() {
    let rows = rows_of("list-growth,pod-memory", &["--row=all pages"]);
    assert_eq!(rows[0], ["request", "12 objects, ms", "120 objects, ms", "times as much"]);
    let names: Vec<_> = rows[1..].iter().map(|row| row[0].as_str()).collect();
    assert_eq!(names, ["list pods, all pages: Table, gzip", "server", "default start"]);
}

#[test]
#[ignore = "slow: runs a benchmark"]
fn every_simulated_workload_rolls_out_and_is_deleted_beside_informers() {
    let rows = rows_of("simulation", &["--pods=6", "--nodes=3"]);
    let count = |phase: &str| rows.iter().filter(|row| row[0] == phase && row[8] == "0").count();
    assert_eq!(["Rollout", "Update", "Growth", "Deletion"].map(count), [10, 1, 1, 7], "{rows:?}");
}
