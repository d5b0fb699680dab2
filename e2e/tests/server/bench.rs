//! The cluster benchmarks at a tiny size. They check every response and event themselves.

use std::time::Duration;

use e2e::bench::Plan;
use e2e::bench::cluster::{self, Encoding, Size, Table, Unit};

const SIZE: Size = Size { pods: 24, nodes: 5 };

#[cfg(test)]
fn plan() -> Plan {
    Plan {
        server: e2e::binary::server().unwrap(),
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
fn the_parts_with_real_components_say_what_they_lack() {
    for (arguments, reason) in [
        ("bench --only=control-plane --server-binary=absent", "--kube-apiserver and --etcd"),
        ("bench-kubeadm 1 0", "only under e2e/cluster/run"),
    ] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_e2e"));
        let output = command.args(arguments.split(' ')).env_clear().output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(reason), "{output:?}");
    }
}
