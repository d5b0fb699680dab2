//! The work estimator gets each of its inputs, and the priority levels use its estimate.

use e2e::case::Call;
use serde_json::json;

use super::clients::{PROTOCOLS, Protocol, SentRequest};
use super::cluster::{
    Cluster, STREAMING_LIST, TEMPLATE_BYTES, TEMPLATE_COUNT, TEMPLATES, as_user, get_as, queuing,
    rejecting,
};
use super::mock::AGGREGATED;
use super::table::{TestTable, assert_becomes};
use crate::support::{CRDS, DEFAULT, LEVELS, PODS, Requests as _, SECRETS, crd, crd_version};

/// The user of a level without queues. Such a level does not cap the seats of a request.
const UNCAPPED: &str = "uncapped";
const FROM_STORAGE: &str = "resourceVersion=1&resourceVersionMatch=Exact";
/// A custom resource with the plural of a built-in one.
const CUSTOM_TEMPLATES: &str = "/apis/example.com/v1/namespaces/default/podtemplates";

/// The initial seats, the final seats, and how long the request keeps them after its response.
type Estimate<'a> = (u32, u32, &'a str);

const ONE_SEAT: Estimate<'_> = (1, 0, "0s");

fn start(flags: &[&str]) -> Cluster {
    let cluster = Cluster::start(flags);
    cluster.route(UNCAPPED, "catch-all");
    cluster
}

/// Repeats the request until the estimate matches, because the server counts objects only
/// periodically.
fn assert_estimate(cluster: &Cluster, user: &str, call: &Call, expected: Estimate<'_>) {
    let (initial_seats, final_seats, latency) = expected;
    assert_becomes("the estimate", [format!("{initial_seats} {final_seats} {latency}")], || {
        let held = cluster.hold(&as_user(user, call.clone()));
        let lines = cluster.dump_where("dump_requests", "UserName", user);
        held.end();
        let columns = ["InitialSeats", "FinalSeats", "AdditionalLatency"];
        Vec::from_iter(lines.iter().map(|line| columns.map(|column| &*line[column]).join(" ")))
    });
}

fn assert_seats(cluster: &Cluster, user: &str, path: &str, seats: u32) {
    assert_estimate(cluster, user, &Call::of("GET", path), (seats, 0, "0s"));
}

#[test]
fn a_read_takes_seats_for_the_bytes_that_it_loads() {
    let cluster = start(&[]);
    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    cluster.create(CRDS, crd("podtemplates", "Custom", &[crd_version("v1", &schema)]));
    cluster.store_templates(TEMPLATE_COUNT, TEMPLATE_BYTES);
    cluster.wait_for_status(CUSTOM_TEMPLATES, 200);
    let custom =
        json!({ "apiVersion": "example.com/v1", "kind": "Custom", "a": "x".repeat(450_000) });
    cluster.store(CUSTOM_TEMPLATES, "a", custom);
    // Kubernetes stores a Secret as protobuf, in which this base64 is 570,000 bytes.
    cluster.store(SECRETS, "large", json!({ "data": { "a": "x".repeat(760_000) } }));
    cluster.store(SECRETS, "empty", json!({}));

    let mut table = TestTable::default();
    for (name, query, seats) in [
        ("a selector loads half of the objects", "continue=a&limit=1&labelSelector=a", 54),
        ("so does a field selector", "continue=a&limit=1&fieldSelector=a%3Db", 54),
        ("a selector in the cache", "resourceVersion=0&limit=1&labelSelector=a", 3),
        ("a consistent list", "", 10),
        ("a list of any version", "resourceVersion=0", 10),
        ("a list of a newer version", "resourceVersion=1&resourceVersionMatch=NotOlderThan", 10),
        ("a list of an exact version", FROM_STORAGE, 100),
        ("a first page", "limit=2", 6),
        ("a later page", "limit=5&continue=a", 15),
        ("a page of a version", "limit=7&resourceVersion=1", 21),
        ("a list of one name", "fieldSelector=metadata.name%3Dt0", 3),
        ("a query that cannot be decoded", "limit=many", 100),
        ("a streaming list", STREAMING_LIST, 10),
        ("a streaming list from a version", &format!("{STREAMING_LIST}&resourceVersion=1"), 10),
        ("a watch with initial events", "watch=1", 10),
        ("a watch from any version", "watch=1&resourceVersion=0", 10),
        ("a watch of one name", "watch=1&fieldSelector=metadata.name%3Dt0", 3),
        ("a watch from a version", "watch=1&resourceVersion=1", 1),
    ] {
        table
            .row(name, || assert_seats(&cluster, UNCAPPED, &format!("{TEMPLATES}?{query}"), seats));
    }

    for (name, path, seats) in [
        ("a get", &*format!("{TEMPLATES}/t0"), 1),
        ("all namespaces", "/api/v1/podtemplates?resourceVersion=0", 10),
        ("an empty namespace", "/api/v1/namespaces/empty/podtemplates?resourceVersion=0", 10),
        ("the old path of a watch", "/api/v1/watch/podtemplates", 10),
        ("a resource without objects", PODS, 1),
        ("objects that are smaller in protobuf", SECRETS, 6),
        ("a custom resource", CUSTOM_TEMPLATES, 5),
        ("an unknown resource", "/apis/apps/v1/podtemplates", 1),
        ("no resource", "/version?limit=many", 1),
    ] {
        table.row(name, || assert_seats(&cluster, UNCAPPED, path, seats));
    }

    table.row("a deletecollection", || {
        assert_estimate(&cluster, UNCAPPED, &Call::of("DELETE", TEMPLATES), ONE_SEAT);
    });

    // A level with queues caps a request at the lower of two limits: 15% of its nominal seats, and
    // its nominal seats divided by its hand size.
    let largest = format!("{TEMPLATES}?{FROM_STORAGE}");
    for (level, seats) in
        [("global-default", 8), ("leader-election", 4), ("workload-low", 37), ("exempt", 100)]
    {
        table.row(&format!("the cap of {level}"), || {
            let user = cluster.unique_name();
            cluster.route(&user, level);
            assert_seats(&cluster, &user, &largest, seats);
            let _held = cluster.hold(&get_as(&user, &largest));
            assert_eq!(cluster.seats_of(&user), u64::from(seats));
        });
    }

    table.row("the cap of a streaming list", || {
        assert_seats(&cluster, "anybody", &format!("{TEMPLATES}?{STREAMING_LIST}"), 8);
    });
    table.row("the caps follow a change of the levels", || {
        // The new level has 55 of 300 shares, which is 110 seats. `global-default` drops to 40.
        cluster.add_level("new", &queuing(55, 16, 10));
        assert_seats(&cluster, "new", &largest, 11);
        assert_seats(&cluster, "anybody", &largest, 6);
        let patch = json!({ "spec": { "limited": queuing(55, 16, 2) } });
        cluster.call_ok("PATCH", &format!("{LEVELS}/new"), patch);
        assert_seats(&cluster, "new", &largest, 17);
    });
    table.row("a list that is wider than its level runs alone", || {
        cluster.add_level("small", &rejecting(5));
        let _held = cluster.hold(&get_as("small", &largest));
        assert_eq!(cluster.status(&get_as("small", "/version")), 429);
    });
    table.row("an object that has shrunk, and then is gone", || {
        let path = format!("{CUSTOM_TEMPLATES}/a");
        cluster.call_ok("PATCH", &path, json!({ "a": "x".repeat(150_000) }));
        assert_seats(&cluster, UNCAPPED, CUSTOM_TEMPLATES, 2);
        assert_eq!(cluster.delete(&path).0, 200);
        assert_seats(&cluster, UNCAPPED, CUSTOM_TEMPLATES, 1);
    });

    table.row("all seats are returned", || cluster.assert_idle());
    table.assert_all_passed();
}

#[test]
fn the_release_and_its_gates_choose_the_estimator() {
    let mut table = TestTable::default();
    let queries = [FROM_STORAGE, "resourceVersion=0", STREAMING_LIST, "watch=1"];
    // Without size-based estimates, a list takes one seat per 100 objects, and objects that are
    // read from storage count twice.
    for (flag, count, bytes, seats) in [
        ("--emulated-version=1.33", 101, 1, [3, 2, 1, 1]),
        ("--emulated-version=1.34", 1, TEMPLATE_BYTES, [3, 3, 3, 1]),
        ("--feature-gates=WatchList=false", 1, TEMPLATE_BYTES, [3, 3, 1, 1]),
        ("--feature-gates=SizeBasedListCostEstimate=false", 101, 1, [3, 2, 2, 2]),
    ] {
        let cluster = start(&[flag]);
        cluster.store_templates(count, bytes);
        for (query, seats) in queries.into_iter().zip(seats) {
            table.row(&format!("{flag}, {query}"), || {
                assert_seats(&cluster, UNCAPPED, &format!("{TEMPLATES}?{query}"), seats);
            });
        }
    }
    table.assert_all_passed();
}

/// kube-apiserver does not measure Events, and assumes 1.5 MB for each.
#[test]
fn a_list_of_small_events_takes_the_seats_of_the_largest_objects() {
    const EVENTS: &str = "/api/v1/namespaces/default/events";
    let mut table = TestTable::default();
    for (release, from_cache, from_storage, capped) in
        [("1.33", 1, 1, 1), ("1.34", 10, 30, 8), ("1.37", 10, 30, 8)]
    {
        let cluster = start(&[&format!("--emulated-version={release}")]);
        table.row(&format!("{release}, no Events"), || assert_seats(&cluster, UNCAPPED, EVENTS, 1));

        let event =
            json!({ "involvedObject": { "kind": "Pod", "namespace": "default", "name": "a" } });
        cluster.store(EVENTS, "a", event.clone());
        cluster.store(EVENTS, "b", event);
        for (name, user, path, seats) in [
            ("a list", UNCAPPED, EVENTS, from_cache),
            ("a list from storage", UNCAPPED, &format!("{EVENTS}?{FROM_STORAGE}"), from_storage),
            ("the cap of global-default", "anybody", &format!("{EVENTS}?limit=1"), capped),
            ("the group that has no count", UNCAPPED, "/apis/events.k8s.io/v1/events", 1),
        ] {
            table.row(&format!("{release}, {name}"), || assert_seats(&cluster, user, path, seats));
        }

        table.row(&format!("{release}, the metric of their size"), || {
            let size = r#"apiserver_resource_size_estimate_bytes{group="",resource="events"}"#;
            assert_eq!(cluster.metric(size), (release != "1.33").then_some(-1.0));
        });
    }
    table.assert_all_passed();
}

fn open_watches(
    cluster: &Cluster,
    protocol: Protocol,
    count: usize,
    path: &str,
) -> Vec<Box<dyn SentRequest>> {
    let open = |_| {
        let mut watch = protocol.send(&cluster.server, &Call::of("GET", path));
        assert_eq!(watch.status(), 200);
        watch
    };
    (0..count).map(open).collect()
}

#[test]
fn a_write_takes_a_seat_for_every_ten_watches_that_it_notifies() {
    let cluster = Cluster::start(&[]);
    cluster.register_mock();
    let writer = cluster.new_user();

    let watch = |count, path: &str| {
        open_watches(&cluster, Protocol::Http1, count, &format!("{path}watch=1&resourceVersion=0"))
    };
    // kube-apiserver would count one more watch: that of its own pod informer.
    let _watches = [
        watch(9, "/api/v1/pods?"),
        watch(1, &format!("{PODS}?labelSelector=a&")),
        watch(11, &format!("{PODS}?fieldSelector=metadata.name%3Dwatched&")),
        watch(1, "/api/v1/namespaces/kubelet/pods?fieldSelector=spec.nodeName%3Dn1&"),
        watch(1, "/api/v1/namespaces/scheduler/pods?fieldSelector=spec.nodeName%3D&"),
        watch(10, "/api/v1/serviceaccounts?"),
        watch(10, "/apis/apps/v1/deployments?"),
        watch(101, &format!("{TEMPLATES}?")),
    ];

    let mut table = TestTable::default();
    let watched = &*format!("{PODS}/watched");
    for (name, method, path, expected) in [
        ("nine watches", "POST", "/api/v1/namespaces/other/pods", ONE_SEAT),
        ("a tenth in the namespace", "POST", PODS, (1, 1, "5ms")),
        ("a tenth of one node's pods", "POST", "/api/v1/namespaces/kubelet/pods", ONE_SEAT),
        ("a tenth of unscheduled pods", "POST", "/api/v1/namespaces/scheduler/pods", (1, 1, "5ms")),
        ("an update of a watched name", "PUT", watched, (1, 3, "5ms")),
        ("a patch", "PATCH", watched, (1, 3, "5ms")),
        ("a delete", "DELETE", watched, (1, 3, "5ms")),
        ("a dry run", "DELETE", &format!("{watched}?dryRun=All"), (1, 3, "5ms")),
        ("a subresource", "PUT", &format!("{watched}/status"), (1, 3, "5ms")),
        ("another name", "PUT", &format!("{PODS}/other"), (1, 1, "5ms")),
        ("a get", "GET", watched, ONE_SEAT),
        ("a deletecollection", "DELETE", PODS, ONE_SEAT),
        ("another resource", "POST", SECRETS, ONE_SEAT),
        ("another group", "POST", "/apis/apps/v1/namespaces/default/pods", ONE_SEAT),
        ("a named group", "POST", "/apis/apps/v1/namespaces/default/deployments", (1, 1, "5ms")),
        ("a token", "POST", &format!("{DEFAULT}/serviceaccounts/a/token"), ONE_SEAT),
        ("over a hundred watches", "POST", TEMPLATES, (1, 10, "5.5ms")),
    ] {
        table.row(name, || assert_estimate(&cluster, &writer, &Call::of(method, path), expected));
    }

    let create = Call::of("POST", TEMPLATES);
    table.row("the cap of a level", || {
        assert_estimate(&cluster, "anybody", &create, (1, 8, "6.875ms"));
    });
    table.row("the final seats are held from the start", || {
        let user = cluster.new_user();
        let _held = cluster.hold(&as_user(&user, create.clone()));
        assert_eq!(cluster.seats_of(&user), 10);
        assert_eq!(cluster.metric_sum("flowcontrol_work_estimated_seats_sum", &[&user]), 10);
        assert_eq!(cluster.metric_sum("flowcontrol_watch_count_samples_sum", &[&user]), 101);
    });

    table.row("the next request waits for the additional latency", || {
        // The level has three seats, and caps each request at one.
        cluster.add_level("narrow", &queuing(1, 1, 1));
        let [write, _second, _third] =
            [(); 3].map(|()| cluster.hold(&as_user("narrow", create.clone())));
        let mut next = cluster.begin(&get_as("narrow", "/version"));
        assert_becomes("the queue's length", 1, || cluster.queue_length("narrow"));
        let before = e2e::clock::now();
        write.end();
        assert_eq!(next.status(), 200);
        // A busy machine can only lengthen the wait.
        assert!(before.elapsed().as_millis() >= 55, "it waited {:?}", before.elapsed());
    });

    for protocol in PROTOCOLS {
        table.row(&format!("a watch counts until its client leaves, {protocol:?}"), || {
            let path = format!("{DEFAULT}/replicationcontrollers");
            let mut watches =
                open_watches(&cluster, protocol, 10, &format!("{path}?watch=1&resourceVersion=0"));
            assert_estimate(&cluster, &writer, &Call::of("POST", &path), (1, 1, "5ms"));
            watches[0].leave();
            assert_estimate(&cluster, &writer, &Call::of("POST", &path), ONE_SEAT);
        });
    }

    table.row("watches of an aggregated server", || {
        let call = get_as("anybody", &format!("{AGGREGATED}?watch=1"));
        let [first, _others @ ..] = [(); 10].map(|()| {
            let mut watch = cluster.intercept(AGGREGATED, Protocol::Http1, &call).held();
            watch.mock_call.begin_response("{}\n");
            assert_eq!(watch.client.status(), 200);
            watch
        });
        assert_estimate(&cluster, &writer, &Call::of("POST", AGGREGATED), (1, 1, "5ms"));
        first.mock_call.end_response();
        assert_estimate(&cluster, &writer, &Call::of("POST", AGGREGATED), ONE_SEAT);
    });

    table.row("all seats are returned", || cluster.assert_idle());
    table.assert_all_passed();
}
