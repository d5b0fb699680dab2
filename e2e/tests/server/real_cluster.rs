//! Cluster mode: the program as `kube-apiserver`, with `--kubelet-client-certificate`. Every server
//! here is bound to 127.0.0.1; the unit tests of the flags check the default address.

use std::fs;
use std::io::{BufReader, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::case::{Body, Call};
use e2e::http::{Introduction, Timeouts, read_response};
use e2e::server::{Backend, Launch, Server};
use eventually::wait_for;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    KillOnDrop, Requests as _, json_call, launch, named, server_binary, start_etcd,
};

const BINDING: &str =
    "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/apiserver:administrators";

/// An etcd, and the certificates and keys that kubeadm would have generated.
struct Cluster {
    etcd: KillOnDrop,
    url: String,
    folder: TempDir,
}

impl Cluster {
    /// Starts this program's `etcd` stub if `has_stub`, and otherwise the etcd on the `PATH`.
    fn new(has_stub: bool) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let program = server_binary();
        for name in ["kube-apiserver", "etcd"] {
            std::os::unix::fs::symlink(&program, folder.path().join(name)).unwrap();
        }
        // Run a standalone server once. The files that it generates stand in for kubeadm's.
        drop(Launch::new(&program, folder.path(), Backend::Memory).start().unwrap());
        let etcd = if has_stub { folder.path().join("etcd") } else { "etcd".into() };
        let (etcd, address) = start_etcd(&etcd, folder.path());
        Self { etcd, url: format!("http://{address}"), folder }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join("data/pki").join(name)
    }

    fn directory(&self, name: &str) -> PathBuf {
        let directory = self.folder.path().join(name);
        fs::create_dir_all(&directory).unwrap();
        directory
    }

    /// A server with its own working directory, and without `--client-ca-file`.
    fn launch(&self, name: &str) -> Launch {
        let program = self.folder.path().join("kube-apiserver");
        let mut launch = Launch::new(&program, &self.directory(name), Backend::Memory);
        for (flag, file) in [
            ("tls-cert-file", "apiserver.crt"),
            ("tls-private-key-file", "apiserver.key"),
            ("kubelet-client-certificate", "client-admin.crt"),
            ("kubelet-client-key", "client-admin.key"),
            ("service-account-key-file", "sa.key"),
            ("service-account-signing-key-file", "sa.key"),
        ] {
            launch = launch.flag(format!("--{flag}={}", self.file(file).display()));
        }
        launch
            .flag("--service-account-issuer=https://kubernetes.default.svc.cluster.local")
            .flag("--advertise-address=192.0.2.7")
            .flag(format!("--etcd-servers={}", self.url))
    }
}

fn assert_test_defaults(launch: &Launch) {
    let server = launch.start().unwrap();
    assert!(launch.kubeconfig().exists());
    assert_eq!(server.get(BINDING).1["kind"], "ClusterRoleBinding");
}

#[test]
fn with_the_stub_for_etcd_the_test_defaults_stay() {
    let cluster = Cluster::new(true);
    assert_test_defaults(&cluster.launch("server").flag("--storage-backend="));
}

#[test]
#[ignore = "slow: starts and stops several servers"]
fn a_start_without_its_etcd_needs_the_memory_backend() {
    let mut cluster = Cluster::new(true);
    cluster.etcd.0.kill().unwrap();
    assert_test_defaults(&cluster.launch("in-memory").flag("--storage-backend=memory"));
    let launch = |name| cluster.launch(name).flag("--storage-backend=");
    // Storing elsewhere would lose the objects once this etcd is up.
    let envtest = launch("envtest").flag("--tls-cert-file=").flag("--tls-private-key-file=");
    let Err(error) = envtest.start() else { panic!("it started") };
    assert!(error.to_string().contains("pass --storage-backend=memory"), "{error}");
    // With a serving certificate and no storage backend, this could be a real cluster whose etcd is
    // not up yet. So the server enters cluster mode, which rejects the `--data-dir` of a `Launch`.
    let Err(error) = launch("doubt").start() else { panic!("it started") };
    assert!(error.to_string().contains("this is a real cluster"), "{error}");
}

/// etcd and etcdctl must be on the `PATH`.
mod etcd {
    use std::net::TcpStream;
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;

    const CONFIG_MAPS: &str = "/api/v1/namespaces/kube-system/configmaps";

    /// A launch without a data directory, an output kubeconfig or a storage backend. A [`Launch`]
    /// sets these flags, but kubeadm does not.
    fn as_kubeadm(cluster: &Cluster, name: &str) -> Launch {
        cluster
            .launch(name)
            .flag("--data-dir=")
            .flag("--kubeconfig-out=")
            .flag("--storage-backend=")
    }

    fn etcdctl(cluster: &Cluster, arguments: &[&str]) -> String {
        let mut command = Command::new("etcdctl");
        let output = command.args(["--endpoints", &cluster.url]).args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    fn has(server: &Server, name: &str) -> bool {
        server.get(&format!("{CONFIG_MAPS}/{name}")).1["kind"] == "ConfigMap"
    }

    /// The status code of a GET of `/api` with `identity`, a client certificate and its key in PEM.
    fn status_with(server: &Server, identity: (String, String), agent: &str) -> u16 {
        let client = Introduction { protocols: Vec::new(), identity: Some(identity) };
        let address = &server.target().address;
        let mut connection = address.connect_as(Timeouts::of_seconds(60), &client).unwrap();
        write!(connection, "GET /api HTTP/1.1\r\nHost: a\r\nUser-Agent: {agent}\r\n\r\n").unwrap();
        connection.flush().unwrap();
        read_response(&mut BufReader::new(connection), "GET").unwrap().head.status
    }

    fn user(cluster: &Cluster, context: &str) -> (String, String) {
        let read = |end| fs::read_to_string(cluster.file(&format!("client-{context}.{end}")));
        (read("crt").unwrap(), read("key").unwrap())
    }

    fn log(directory: &Path) -> String {
        fs::read_to_string(directory.join("stderr.log")).unwrap()
    }

    #[test]
    #[ignore = "needs etcd"]
    fn a_cluster_has_only_the_credentials_of_its_flags_and_outlives_its_servers() {
        let cluster = Cluster::new(false);
        let manifest = cluster.folder.path().join("loaded.yaml");
        let loaded =
            "{apiVersion: v1, kind: ConfigMap, metadata: {name: loaded, namespace: kube-system}}";
        fs::write(&manifest, loaded).unwrap();
        let first = as_kubeadm(&cluster, "first")
            .flag(format!("--client-ca-file={}", cluster.file("ca.crt").display()))
            .flag(format!("--load={}", manifest.display()));
        let server = first.start().unwrap();
        server.create(CONFIG_MAPS, named("kept"));

        assert_eq!(status_with(&server, user(&cluster, "admin"), "a"), 200);
        let published = server.get(&format!("{CONFIG_MAPS}/extension-apiserver-authentication")).1;
        let ca = fs::read_to_string(cluster.file("ca.crt")).unwrap();
        assert_eq!(published["data"]["client-ca-file"], ca);
        let address = &server.get("/api").1["serverAddressByClientCIDRs"][0]["serverAddress"];
        assert!(address.as_str().unwrap().starts_with("192.0.2.7:"), "{address}");

        for _ in 0..2 {
            assert_eq!(status_with(&server, user(&cluster, "node"), "kubelet/v1.20.0"), 200);
        }
        let count = || log(first.folder()).matches("outside the version skew").count();
        wait_for("the warning")
            .until(|| log(first.folder()), |log| log.contains("outside the version skew"));

        let second = as_kubeadm(&cluster, "second").start().unwrap();
        assert!(has(&second, "kept") && has(&second, "loaded"));
        assert_eq!(status_with(&second, user(&cluster, "admin"), "a"), 401, "it has no client CA");
        assert_eq!(count(), 1);
        drop((server, second));
        assert!(has(&first.start().unwrap(), "kept"));

        let keys = etcdctl(&cluster, &["get", "--prefix", "--keys-only", "/"]);
        assert!(keys.contains("clusterrolebindings/cluster-admin"), "{keys}");
        for generated in ["apiserver/keys", "/apiserver:", "/serviceaccounts/"] {
            assert!(!keys.contains(generated), "{generated}");
        }
        let files = fs::read_dir(first.folder()).unwrap().map(|file| file.unwrap().file_name());
        assert_eq!(files.collect::<Vec<_>>(), ["stderr.log"]);
    }

    #[test]
    #[ignore = "needs etcd"]
    fn a_store_with_generated_keys_opens_and_they_are_not_trusted() {
        let cluster = Cluster::new(false);
        // This standalone server copies the CA from `data/pki` into etcd, so the client
        // certificates in `data/pki` are signed by the stored CA.
        let earlier = launch(cluster.folder.path(), Backend::Memory)
            .flag("--storage-backend=etcd")
            .flag(format!("--etcd-servers={}", cluster.url));
        let server = earlier.start().unwrap();
        server.create(CONFIG_MAPS, named("kept"));
        assert_eq!(status_with(&server, user(&cluster, "admin"), "a"), 200);
        drop(server);

        let launch = as_kubeadm(&cluster, "server");
        let server = launch.start().unwrap();
        assert!(has(&server, "kept"));
        assert_eq!(status_with(&server, user(&cluster, "admin"), "a"), 401);
        let published = server.get(&format!("{CONFIG_MAPS}/extension-apiserver-authentication")).1;
        assert_eq!(published["kind"], "ConfigMap");
        assert_eq!(published["data"]["client-ca-file"], Value::Null);
        assert!(log(launch.folder()).contains("its generated keys are not used here"));
        drop(server);
        assert_eq!(status_with(&earlier.start().unwrap(), user(&cluster, "admin"), "a"), 200);
    }

    fn may_list(server: &Server, group: &str, api_group: &str, resource: &str) -> bool {
        let attributes = json!({ "verb": "list", "group": api_group, "resource": resource });
        let review = json!({ "spec": { "groups": [group], "resourceAttributes": attributes } });
        let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
        write(server, "POST", path, review)["status"]["allowed"] == true
    }

    fn write(server: &Server, method: &str, path: &str, object: Value) -> Value {
        server.call_ok(method, &format!("{path}?fieldManager=user"), object)
    }

    #[test]
    #[ignore = "needs etcd"]
    fn the_generated_bindings_grant_nothing_in_cluster_mode_until_a_user_writes_them() {
        let cluster = Cluster::new(false);
        let launch = as_kubeadm(&cluster, "server");
        let server = launch.start().unwrap();
        let standalone = crate::support::launch(cluster.folder.path(), Backend::Memory)
            .flag("--storage-backend=etcd")
            .flag(format!("--etcd-servers={}", cluster.url));
        let standalone = standalone.start().unwrap();

        let grants = |server: &Server| {
            // After this consistent read, `server` has seen the writes of the other replica.
            assert_eq!(server.get(BINDING).1["kind"], "ClusterRoleBinding");
            let flow_control = "flowcontrol.apiserver.k8s.io";
            [
                may_list(server, "apiserver:administrators", "", "secrets"),
                may_list(server, "apiserver:readers", "", "pods"),
                may_list(server, "apiserver:readers", flow_control, "flowschemas"),
            ]
        };
        assert_eq!(grants(&server), [false; 3]);
        drop(server);
        let server = launch.start().unwrap();
        assert_eq!(grants(&server), [false; 3]);
        assert_eq!(grants(&standalone), [true; 3]);

        let (bindings, _) = BINDING.rsplit_once('/').unwrap();
        let view = format!("{bindings}/apiserver:readers:view");
        for (field, value, is_edit) in
            [("finalizers", json!(["a.test/b"]), false), ("labels", json!({ "a": "b" }), true)]
        {
            let mut binding = server.get(&view).1;
            binding["metadata"][field] = value;
            write(&server, "PUT", &view, binding);
            assert_eq!(grants(&server), [false, is_edit, false], "{field}");
        }

        let mut same = server.get(BINDING).1;
        same["metadata"] = json!({ "name": "apiserver:administrators" });
        server.response(&Call::of("DELETE", BINDING));
        write(&server, "POST", bindings, same);
        assert_eq!(grants(&server), [true, true, false]);
    }

    /// The value of a series; 0 if it is absent.
    fn metric(server: &Server, series: &str) -> u64 {
        let text = server.metrics();
        let value = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        value.map_or(0, |value| value.parse().unwrap())
    }

    #[test]
    #[ignore = "needs etcd"]
    fn calls_to_etcd_are_counted_with_the_labels_of_the_kubernetes_version() {
        let cluster = Cluster::new(false);
        for (version, labels) in [
            ("1.33", r#"{operation="create",type="deployments.apps"}"#),
            ("1.34", r#"{group="apps",operation="create",resource="deployments"}"#),
        ] {
            let launch = as_kubeadm(&cluster, version).flag(format!("--etcd-prefix=/{version}"));
            let server = launch.flag(format!("--emulated-version={version}")).start().unwrap();
            let pod = json!({"metadata": {"labels": {"a": "b"}},
                "spec": {"containers": [{"name": "a", "image": "a"}]}});
            let body = Body::Json(json!({"metadata": {"name": "a"},
                "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": pod}}));
            let call = Call::of("POST", "/apis/apps/v1/namespaces/default/deployments");
            let call = call.with_body(body);
            assert_eq!([(); 2].map(|()| server.status(&call)), [201, 409]);
            let counts =
                ["requests_total", "request_duration_seconds_count", "request_errors_total"]
                    .map(|name| metric(&server, &format!("etcd_{name}{labels}")));
            assert_eq!(counts, [2, 2, 0], "{version}");
        }
    }

    /// Starts a TCP relay to etcd, and returns its address, which stands for another etcd member.
    /// The relay adds its sockets to `open`, so that the test can cut them.
    fn relay(cluster: &Cluster, open: &Arc<Mutex<Vec<TcpStream>>>) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let open = Arc::clone(open);
        let etcd = cluster.url.replace("http://", "");
        std::thread::spawn(move || {
            for near in listener.incoming().flatten() {
                let mut open = open.lock();
                let Ok(far) = TcpStream::connect(&etcd) else { continue };
                for ends in [[&near, &far], [&far, &near]] {
                    let [mut from, mut to] = ends.map(|end| end.try_clone().unwrap());
                    let _fast = to.set_nodelay(true);
                    std::thread::spawn(move || std::io::copy(&mut from, &mut to));
                }
                open.extend([near, far]);
            }
        });
        address
    }

    #[test]
    #[ignore = "needs etcd"]
    fn the_log_names_a_member_that_is_left_and_the_metrics_show_an_outage() {
        let mut cluster = Cluster::new(false);
        let open = Arc::default();
        let members = [(); 2].map(|()| relay(&cluster, &open));
        let cut_connections = || {
            for connection in open.lock().drain(..) {
                drop(connection.shutdown(std::net::Shutdown::Both));
            }
        };

        let launch = launch(cluster.folder.path(), Backend::Memory)
            .flag("--logging-format=json")
            .flag("--storage-backend=etcd")
            .flag(format!("--etcd-servers=http://{},http://{}", members[0], members[1]));
        let server = launch.start().unwrap();

        cut_connections();
        let find = || {
            let log = log(launch.folder());
            let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            lines.find(|line| line["message"] == "the server left a member of etcd")
        };
        let line = wait_for("the line").until(find, Option::is_some).unwrap();
        let [member, now_using, why] =
            ["member", "now_using", "why"].map(|field| line[field].as_str().unwrap().to_owned());
        assert!(members.contains(&member) && members.contains(&now_using), "{line}");
        assert!(!why.is_empty() && line["level"] == "WARN", "{line}");

        cluster.etcd.0.kill().and_then(|()| cluster.etcd.0.wait()).unwrap();
        cut_connections();
        let failed = r#"etcd_request_errors_total{group="",operation="connect",resource=""}"#;
        wait_for("a failed call").until(|| metric(&server, failed), |count| *count > 0);
    }

    #[test]
    #[ignore = "needs etcd"]
    fn an_endpoint_slice_of_another_family_is_replaced() {
        const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
        let cluster = Cluster::new(false);
        let path = format!("{SLICES}/kubernetes");
        let server = as_kubeadm(&cluster, "server").start().unwrap();
        let stale = json!({"metadata": {"name": "kubernetes"}, "addressType": "IPv6",
            "endpoints": [{"addresses": ["2001:db8::1"]}]});
        let replace = || {
            server.response(&Call::of("DELETE", &path));
            let create = json_call("POST", SLICES, stale.clone());
            server.status(&create)
        };
        wait_for("the stale slice").until(replace, |status| *status == 201);
        wait_for("the server's own slice").until(
            || server.get(&path).1,
            |slice| slice["endpoints"][0]["addresses"] == json!(["192.0.2.7"]),
        );
    }

    #[test]
    #[ignore = "needs etcd"]
    fn an_unreadable_file_for_kubelets_ends_the_start() {
        let cluster = Cluster::new(false);
        for flag in ["client-certificate", "client-key", "certificate-authority"] {
            let launch = as_kubeadm(&cluster, flag).flag(format!("--kubelet-{flag}=missing"));
            let Err(error) = launch.start() else { panic!("it started without its {flag}") };
            assert!(error.to_string().contains(&format!("--kubelet-{flag}")), "{error}");
        }
        assert_eq!(etcdctl(&cluster, &["get", "--prefix", "--keys-only", "/"]).trim(), "");
    }

    #[test]
    #[ignore = "needs etcd"]
    fn the_data_of_kube_apiserver_is_refused_and_untouched() {
        let cluster = Cluster::new(false);
        etcdctl(&cluster, &["put", "/registry/pods/a/b", "k8s"]);
        let all = || etcdctl(&cluster, &["get", "--prefix", "", "--write-out=json"]);
        let before = all();
        let Err(error) = as_kubeadm(&cluster, "server").start() else { panic!("it started") };
        assert!(error.to_string().contains("only a new cluster can use this server"), "{error}");
        assert_eq!(all(), before);
    }
}
