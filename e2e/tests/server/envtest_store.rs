//! Under envtest, objects last as long as the data directory of the `etcd` stub.

#![cfg(target_os = "linux")]

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use e2e::os::{self, Signal};
use e2e::server::Backend;
use e2e::target::Target;
use eventually::wait_for;
use flate2::read::GzDecoder;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::envtest::{assets, ready};
use crate::support::{CONFIG_MAPS, KillOnDrop, Requests as _, launch, named, names, send};

const WARNING: &str = "objects will not outlast this API server";

/// A running `etcd` or `kube-apiserver` from the assets folder. Each gets a new working folder, as
/// a restarted server does under envtest.
struct Program {
    process: KillOnDrop,
    target: Target,
    folder: TempDir,
}

impl Program {
    fn start(assets: &TempDir, name: &str, flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut command = Command::new(assets.path().join(name));
        command.args(flags).current_dir(&folder);
        command.stdout(File::create(folder.path().join(format!("{name}.out"))).unwrap());
        command.stderr(File::create(folder.path().join("log")).unwrap());
        let process = KillOnDrop(command.spawn().unwrap());
        Self { process, target: ready(folder.path(), name), folder }
    }

    fn stop(mut self, signal: Signal) {
        os::kill(self.process.0.id(), signal).unwrap();
        self.process.0.wait().unwrap();
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap()
    }

    #[track_caller]
    fn call_ok(&self, method: &str, suffix: &str, body: &Value) -> Value {
        let (status, response) =
            send(&self.target, method, &format!("{CONFIG_MAPS}{suffix}"), body);
        assert!((200..300).contains(&status), "{response}");
        response
    }

    fn create(&self, name: &str) -> Value {
        self.call_ok("POST", "", &named(name))
    }

    fn list(&self) -> Value {
        self.call_ok("GET", "", &Value::Null)
    }
}

struct EtcdStub {
    program: Program,
    assets: TempDir,
}

impl EtcdStub {
    fn start(data_dir: &str) -> Self {
        let assets = assets();
        let flags = ["--data-dir", data_dir, "--listen-client-urls=http://127.0.0.1:0"];
        Self { program: Program::start(&assets, "etcd", &flags), assets }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.program.folder.path().join(name)
    }

    fn start_server(&self, flags: &[&str]) -> Program {
        let etcd = format!("--etcd-servers=http://{}", self.program.target.address.authority());
        let tokens = e2e::binary::home().join("data/tokens.csv");
        let tokens = format!("--token-auth-file={}", tokens.display());
        let usual = ["--secure-port=0", "--cert-dir=certificates", &etcd, &tokens];
        Program::start(&self.assets, "kube-apiserver", &[&usual[..], flags].concat())
    }
}

fn revision(object: &Value) -> u64 {
    object["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap()
}

#[test]
fn objects_and_revisions_outlast_a_stop_and_a_kill() {
    let etcd = EtcdStub::start("data");
    let mut server = etcd.start_server(&[]);
    server.create("first");
    for (name, signal) in [("second", Signal::TERM), ("third", Signal::KILL)] {
        server.create("deleted");
        server.call_ok("DELETE", "/deleted", &json!({}));
        let before = server.list();
        server.stop(signal);
        server = etcd.start_server(&[]);
        assert_eq!(server.list()["items"], before["items"]);
        let resumed = format!("?watch=1&timeoutSeconds=10&resourceVersion={}", revision(&before));
        assert_eq!(server.call_ok("GET", &resumed, &Value::Null)["object"]["code"], 410);
        assert!(revision(&server.create(name)) > revision(&before));
    }
    let log = server.log();
    assert!(log.contains("data/apiserver-stores") && !log.contains("--etcd-servers"), "{log}");
    let stores = etcd.path("data/apiserver-stores").metadata().unwrap();
    assert_eq!(stores.permissions().mode() & 0o077, 0);
}

/// The test puts the store at the path where version 0.1.9 keeps it, so that path must not change.
#[test]
fn a_released_store_is_found_in_the_data_directory() {
    let folder = tempfile::tempdir().unwrap();
    let objects = folder.path().join("apiserver-stores/prefix-registry/objects");
    fs::create_dir_all(&objects).unwrap();
    for name in ["conf", "db", "tip"] {
        let packed = format!("data/release-0.1.9/data/objects/{name}.gz");
        let mut unpacked = GzDecoder::new(File::open(e2e::binary::home().join(packed)).unwrap());
        io::copy(&mut unpacked, &mut File::create(objects.join(name)).unwrap()).unwrap();
    }

    let etcd = EtcdStub::start(folder.path().to_str().unwrap());
    let server = etcd.start_server(&[]);
    let (_, list) = send(&server.target, "GET", "/api/v1/namespaces/shop/services", &Value::Null);
    assert_eq!(names(&list), ["exposed", "web"]);
}

#[test]
fn objects_belong_to_the_data_directory_and_the_prefix() {
    let folder = tempfile::tempdir().unwrap();
    let data_dir = folder.path().to_str().unwrap();
    EtcdStub::start(data_dir).start_server(&[]).create("kept");
    let etcd = EtcdStub::start(data_dir);
    for (flag, expected) in [
        ("--etcd-prefix=/../other", &[][..]),
        ("--storage-backend=memory", &[]),
        ("--storage-backend=etcd3", &["kept"]),
    ] {
        assert_eq!(names(&etcd.start_server(&[flag]).list()), expected, "{flag}");
    }
    fs::remove_dir_all(data_dir).unwrap();
    assert_eq!(etcd.start_server(&[]).list()["items"], json!([]));
}

#[test]
fn an_existing_store_below_the_certificates_stays_in_use() {
    let etcd = EtcdStub::start("data");
    let cert_dir = format!("--cert-dir={}", etcd.path("certificates").display());
    etcd.start_server(&[&cert_dir, "--storage-backend=sled"]).create("kept");
    let server = etcd.start_server(&[&cert_dir, "--storage-backend=etcd3"]);
    assert_eq!(names(&server.list()), ["kept"]);
}

#[test]
fn under_its_own_name_the_server_keeps_using_sled_beside_the_stub() {
    let etcd = EtcdStub::start("data");
    let folder = tempfile::tempdir().unwrap();
    let servers = format!("--etcd-servers=http://{}", etcd.program.target.address.authority());
    let launch =
        launch(folder.path(), Backend::Memory).flag("--storage-backend=etcd3").flag(servers);
    launch.start().unwrap().call_ok("POST", CONFIG_MAPS, named("kept"));
    assert!(names(&launch.start().unwrap().get(CONFIG_MAPS).1).contains(&"kept"));
}

#[test]
fn a_server_that_cannot_use_the_data_directory_warns_and_serves() {
    let in_use = EtcdStub::start("data");
    let owner = in_use.start_server(&[]);
    for (etcd, cause) in [
        (&EtcdStub::start(""), "no etcd stub with a --data-dir"),
        (&EtcdStub::start("log/data"), "Not a directory"),
        (&in_use, "in use"),
    ] {
        let server = etcd.start_server(&[]);
        server.create("in-memory");
        let log = server.log();
        assert!(log.contains(WARNING) && log.contains(cause), "{log}");
    }
    assert_eq!(owner.list()["items"], json!([]));
}

#[test]
fn a_silent_etcd_address_that_delays_the_start_is_logged() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let etcd = format!("--etcd-servers=http://{address}");
    let flags = ["--secure-port=0", "--cert-dir=certificates", "--storage-backend=memory", &etcd];
    let log = Program::start(&assets(), "kube-apiserver", &flags).log();
    assert!(log.contains(&format!("waited 5s for {address}")), "{log}");
}

#[test]
fn a_link_does_not_lead_the_server_into_another_directory() {
    let etcd = EtcdStub::start(".");
    let other = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(&other, etcd.path("apiserver-stores")).unwrap();
    let log = etcd.start_server(&[]).log();
    assert_eq!(fs::read_dir(&other).unwrap().count(), 0);
    assert!(log.contains("was not created by an etcd stub"), "{log}");
}

#[test]
fn a_damaged_store_ends_the_start_and_opens_after_its_repair() {
    let etcd = EtcdStub::start("data");
    etcd.start_server(&[]).create("kept");
    let tip = etcd.path("data/apiserver-stores/prefix-registry/objects/tip");
    let saved = fs::read(&tip).unwrap();
    fs::remove_file(&tip).unwrap();

    let servers = format!("--etcd-servers=http://{}", etcd.program.target.address.authority());
    let mut server = Command::new(etcd.assets.path().join("kube-apiserver"));
    server
        .args(["--secure-port=0", "--cert-dir=certificates", &servers])
        .current_dir(etcd.path(""));
    let mut server = KillOnDrop(server.stderr(Stdio::piped()).spawn().unwrap());
    let ended =
        wait_for("the end of the start").until(|| server.0.try_wait().unwrap(), Option::is_some);
    let log = io::read_to_string(server.0.stderr.take().unwrap()).unwrap();
    assert!(!ended.unwrap().success() && log.contains("--accept-loss"), "{log}");

    fs::write(&tip, saved).unwrap();
    assert_eq!(names(&etcd.start_server(&[]).list()), ["kept"]);
}

#[test]
fn a_client_of_the_etcd_api_is_told_how_to_get_a_real_etcd() {
    let etcd = EtcdStub::start("data");
    let target = &etcd.program.target;
    let (status, text) = send(target, "POST", "/v3/kv/put", &json!({}));
    assert!(status == 404 && text.to_string().contains("TEST_ASSET_ETCD"), "{text}");

    let address = target.address.authority();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let response = runtime.block_on(async {
        let stream = tokio::net::TcpStream::connect(&address).await.unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let request = http::Request::post(format!("http://{address}/etcdserverpb.KV/Put"));
        let request = request.header("content-type", "application/grpc").body(()).unwrap();
        client.send_request(request, true).unwrap().0.await.unwrap()
    });
    assert_eq!(response.headers()["grpc-status"], "12");
    let message = str::from_utf8(response.headers()["grpc-message"].as_bytes()).unwrap();
    assert!(message.contains("TEST_ASSET_ETCD"));
}

/// `etcdctl endpoint status` sends a URL as the HTTP/2 `:authority`. The `h2` client cannot do
/// that, so the test writes the frames itself.
#[test]
fn a_call_with_a_url_as_its_authority_gets_the_same_explanation() {
    let etcd = EtcdStub::start("data");
    let mut stream = TcpStream::connect(etcd.program.target.address.authority()).unwrap();
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    // A HEADERS frame with `:method` POST, `:scheme` http, `:path` / and the `:authority`.
    let headers = b"\0\0\x0f\x01\x05\0\0\0\x01\x83\x86\x84\x01\x0ahttp://a:1";
    stream.write_all(&[&preface[..], &settings, headers].concat()).unwrap();
    stream.shutdown(Shutdown::Write).unwrap();

    let mut response = Vec::new();
    stream.read_to_end(&mut response).unwrap();
    let response = String::from_utf8_lossy(&response);
    assert!(response.contains("set TEST_ASSET_ETCD"), "{response:?}");
}

#[test]
#[ignore = "slow: writes objects of several megabytes"]
fn objects_may_be_as_large_as_the_stub_allows() {
    let raised: &[&str] = &["--max-request-bytes=1800000"];
    let in_memory: &[&str] = &["--storage-backend=memory"];
    for (etcd_flags, server_flags, expected) in [
        (raised, in_memory, [201, 500]),
        (raised, &[], [201, 500]),
        (&[], &[], [500, 500]),
        (&["--max-request-bytes=0x1c0000"], &[], [201, 500]),
    ] {
        let assets = assets();
        let usual = ["--data-dir=data", "--listen-client-urls=http://127.0.0.1:0"];
        let program = Program::start(&assets, "etcd", &[&usual[..], etcd_flags].concat());
        let etcd = EtcdStub { program, assets };
        let server = etcd.start_server(server_flags);

        let statuses = [("a", 1_700_000), ("b", 1_900_000)].map(|(name, bytes)| {
            let object =
                json!({ "metadata": { "name": name }, "data": { "a": "x".repeat(bytes) } });
            let path = "/apis/apps/v1/namespaces/default/controllerrevisions";
            send(&server.target, "POST", path, &object).0
        });
        assert_eq!(statuses, expected, "{etcd_flags:?} {server_flags:?}");
    }
}

#[test]
fn the_default_service_account_is_created_only_if_its_controller_runs() {
    for (flags, expected) in [(&[][..], 201), (&["--controllers=serviceaccount"], 409)] {
        let etcd = EtcdStub::start("data");
        let server = etcd.start_server(&[flags, &["--kubeconfig-out=kubeconfig"]].concat());
        let path = "/api/v1/namespaces/default/serviceaccounts";
        assert_eq!(send(&server.target, "POST", path, &named("default")).0, expected, "{flags:?}");

        let kubeconfig = fs::read_to_string(server.folder.path().join("kubeconfig")).unwrap();
        let token = kubeconfig.lines().find_map(|line| line.trim().strip_prefix("token: "));
        let review = json!({ "spec": { "token": token.unwrap().trim_matches('"') } });
        let path = "/apis/authentication.k8s.io/v1/tokenreviews";
        let (_, review) = send(&server.target, "POST", path, &review);
        assert_eq!(review["status"]["user"]["username"], "system:serviceaccount:default:default");
    }
}
