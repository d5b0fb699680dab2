//! `apiserver apf view` and the samples of `apf top` against real servers, without a browser.
//! `e2e/clients/view` tests the page's script.

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::io::{self, BufRead as _, BufReader};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use e2e::case::Call;
use e2e::http::Address;
use e2e::server::{Server, Signal};
use e2e::target::Target;
use eventually::{skip_without, wait_for};
use parking_lot::Mutex;
use regex::Regex;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    Requests as _, Running, cluster_role, cluster_role_binding, kubeconfig_for, server_binary,
    with_default_signals, write_program,
};

const SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
const LEVELS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations";
const FAULTS: &str = "/apis/rehearsal.apiserver.test/v1alpha1/faults";
const EXPLAIN_ALICE: &str = "/explain?user=alice&request=GET+/api/v1/pods";

/// An `apf` command for the server on `port`, with its kubeconfig and temporary files in `folder`.
fn apf_command(name: &str, port: u16, user: &Value, folder: &Path) -> Command {
    let server = format!("https://127.0.0.1:{port}");
    let cluster = json!({"server": server, "insecure-skip-tls-verify": true});
    let kubeconfig = folder.join("kubeconfig");
    fs::write(&kubeconfig, kubeconfig_for(&cluster, user).to_string()).unwrap();

    let mut command = with_default_signals(server_binary());
    command.args(["apf", name, "--kubeconfig"]).arg(kubeconfig).env("TMPDIR", folder);
    command
}

/// A running `apf view`.
struct View {
    process: Child,
    page: Target,
    /// Its temporary directory.
    folder: TempDir,
}

impl View {
    fn start(port: u16, user: &Value) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut command = apf_command("view", port, user, folder.path());
        let mut process = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();

        let url = BufReader::new(process.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let (address, token) = url.split_once("/#token=").unwrap();
        let page = Target::new(Address::parse(address).unwrap(), &format!("admin={token}"));
        Self { process, page, folder }
    }

    fn as_admin(port: u16) -> Self {
        Self::start(port, &json!({"token": "admintoken"}))
    }

    fn get(&self, path: &str) -> (u16, String) {
        let response = self.page.call(&Call::of("GET", path)).unwrap();
        (response.head.status, String::from_utf8(response.body).unwrap())
    }

    /// Waits until the words of the page match a regular expression, and returns them.
    #[track_caller]
    fn wait_for_text(&self, pattern: &str) -> String {
        let markup = Regex::new(r"(\s|<[^>]*>)+").unwrap();
        let expected = Regex::new(pattern).unwrap();
        wait_for(pattern).until(
            || markup.replace_all(&self.get("/content").1, " ").into_owned(),
            |text| expected.is_match(text),
        )
    }

    #[track_caller]
    fn wait_for_429s(&self, total: u32) -> String {
        self.wait_for_text(&format!(r"live, .* Longest wait now \w+ 429s in \d+ \w+ {total} "))
    }
}

impl Drop for View {
    fn drop(&mut self) {
        // SIGKILL would leave kubectl running.
        if matches!(self.process.try_wait(), Ok(None)) {
            drop(e2e::os::kill(self.process.id(), Signal::TERM));
            drop(self.process.wait());
        }
    }
}

/// One address that passes its connections on to the server that the test chooses, or to several
/// servers in turn.
struct Balancer {
    port: u16,
    route: Arc<Mutex<Route>>,
}

#[derive(Default)]
struct Route {
    /// The first one gets the next connection.
    server_ports: VecDeque<u16>,
    clients: Vec<TcpStream>,
}

impl Balancer {
    fn start(server: &Server) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let balancer = Self { port: listener.local_addr().unwrap().port(), route: Arc::default() };
        balancer.switch_to(&[server]);

        let route = Arc::clone(&balancer.route);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                drop(route.lock().connect(client));
            }
        });
        balancer
    }

    /// Closes the open connections, so that the client has to follow.
    fn switch_to(&self, servers: &[&Server]) {
        let mut route = self.route.lock();
        route.server_ports = servers.iter().copied().map(port_of).collect();
        for client in route.clients.drain(..) {
            drop(client.shutdown(Shutdown::Both));
        }
    }
}

impl Route {
    fn connect(&mut self, client: TcpStream) -> io::Result<()> {
        let port = self.server_ports.pop_front().ok_or(io::ErrorKind::ConnectionRefused)?;
        self.server_ports.push_back(port);
        let server = TcpStream::connect(("127.0.0.1", port))?;
        for (from, to) in [(&client, &server), (&server, &client)] {
            let mut from = from.try_clone()?;
            let mut to = to.try_clone()?;
            std::thread::spawn(move || {
                drop(io::copy(&mut from, &mut to));
                drop(to.shutdown(Shutdown::Both));
            });
        }
        self.clients.push(client);
        Ok(())
    }
}

fn port_of(server: &Server) -> u16 {
    server.target().address.port()
}

/// The FlowSchema `alice`, which sends her requests for pods to a level.
fn schema_for_alice(level: &str) -> Value {
    let pods =
        json!({"verbs": ["*"], "apiGroups": [""], "resources": ["pods"], "clusterScope": true});
    json!({"metadata": {"name": "alice"}, "spec": {
        "matchingPrecedence": 50,
        "priorityLevelConfiguration": {"name": level},
        "rules": [{"subjects": [{"kind": "User", "user": {"name": "alice"}}], "resourceRules": [pods]}],
    }})
}

/// A server whose level `jail` rejects all of alice's requests for pods.
fn server_with_full_jail() -> Running {
    with_full_jail(Running::with(&["--enable-rehearsal"]))
}

/// Like [`server_with_full_jail`], but avoids a start one second after `first`, by which the two
/// would be taken for one server.
fn second_server_with_full_jail(first: &Running) -> Running {
    let started = |server: &Running| server.metric("process_start_time_seconds").unwrap();
    loop {
        let second = server_with_full_jail();
        if (started(&second) - started(first) - 1.0).abs() > 0.02 {
            return second;
        }
    }
}

fn with_full_jail(server: Running) -> Running {
    let spec = json!({"type": "Limited", "limited": {"limitResponse": {"type": "Reject"}}});
    server.create(LEVELS, json!({"metadata": {"name": "jail"}, "spec": spec}));
    server.create(SCHEMAS, schema_for_alice("jail"));

    let spec = json!({"occupy": {"priorityLevel": "jail"}});
    server.create(FAULTS, json!({"metadata": {"name": "full"}, "spec": spec}));
    server.until(&format!("{FAULTS}/full"), |_, fault| fault["status"]["holding"] == 1);
    server
}

fn reject(server: &Server, count: usize) {
    let list = Call::of("GET", "/api/v1/pods").with_header("Impersonate-User", "alice");
    for _ in 0..count {
        assert_eq!(server.status(&list), 429);
    }
}

#[test]
fn the_429s_of_two_servers_behind_one_address_are_summed_from_their_first_response() {
    if skip_without("kubectl") {
        return;
    }
    let first = server_with_full_jail();
    let second = second_server_with_full_jail(&first);
    reject(&first, 20);
    reject(&second, 40);
    let balancer = Balancer::start(&first);
    let view = View::as_admin(balancer.port);
    view.wait_for_429s(0);

    reject(&first, 3);
    view.wait_for_429s(3);

    balancer.switch_to(&[&second]);
    view.wait_for_text("2 API servers seen .*Another API server responded");
    reject(&second, 4);
    view.wait_for_429s(7);

    reject(&first, 2);
    balancer.switch_to(&[&first]);
    let page = view.wait_for_429s(9);
    let row = "alice jail The level's seats were taken, and it has no queues. concurrency-limit 9 ";
    assert!(page.contains(row) && page.contains("2 API servers seen"), "{page}");
}

#[test]
fn the_total_of_429s_outlasts_a_restart_and_a_deleted_level() {
    if skip_without("kubectl") {
        return;
    }
    let server = server_with_full_jail();
    let balancer = Balancer::start(&server);
    let view = View::as_admin(balancer.port);
    view.wait_for_429s(0);
    reject(&server, 3);
    view.wait_for_429s(3);

    balancer.switch_to(&[]);
    view.wait_for_text("last read at .* ([3-9]|[0-9]{2,}) seconds ago");
    let server = server_with_full_jail();
    reject(&server, 5);
    balancer.switch_to(&[&server]);
    let page = view.wait_for_429s(8);
    let seats_chart = page.split("current limit").last().unwrap().split("429s").next().unwrap();
    assert!(seats_chart.contains(": unknown"), "{page}");

    assert_eq!(server.delete(&format!("{FAULTS}/full")).0, 200);
    assert_eq!(server.delete(&format!("{LEVELS}/jail")).0, 200);
    wait_for("the level to disappear")
        .until(|| view.get("/content").1, |page| !page.contains("data-level=\"jail\""));
    view.wait_for_429s(8);
}

#[test]
fn an_expired_login_is_shown_and_a_reload_logs_in_again() {
    if skip_without("kubectl") {
        return;
    }
    let server = Running::new();
    let folder = tempfile::tempdir().unwrap();
    let plugin = folder.path().join("login");
    write_program(&plugin, "#!/bin/sh\nexec cat \"$0.json\"\n");
    let credential = folder.path().join("login.json");
    let version = "client.authentication.k8s.io/v1";
    let issue = |token: &str| {
        // kubectl runs the plugin for each request, because this time has passed.
        let status = json!({"token": token, "expirationTimestamp": "2000-01-01T00:00:00Z"});
        let text = json!({"apiVersion": version, "kind": "ExecCredential", "status": status});
        let draft = folder.path().join("draft");
        fs::write(&draft, text.to_string()).unwrap();
        fs::rename(draft, &credential).unwrap();
    };

    issue("admintoken");
    let exec = json!({"apiVersion": version, "command": plugin, "interactiveMode": "Never"});
    let view = View::start(port_of(&server), &json!({"exec": exec}));
    view.wait_for_text("live, ");

    for (token, reason) in
        [(Some("expired"), "the cluster does not accept"), (None, "getting credentials")]
    {
        match token {
            Some(token) => issue(token),
            None => fs::remove_file(&credential).unwrap(),
        }
        view.wait_for_text(&format!("last read at .* The login failed: {reason}"));
        let (status, answer) = view.get(EXPLAIN_ALICE);
        assert!(status == 503 && answer.contains("The login failed"), "{status} {answer}");

        issue("admintoken");
        assert_eq!(view.get("/login").0, 200);
        // No alert stands between the state and the numbers.
        view.wait_for_text(r"live, \S+ UTC, 1 API server seen Seats in use");
    }
}

#[test]
fn explain_uses_the_flow_schemas_of_this_moment() {
    if skip_without("kubectl") {
        return;
    }
    let server = Running::new();
    let view = View::as_admin(port_of(&server));
    view.wait_for_text("Lint");
    let assert_explains = |expected: &str| {
        let (_, answer) = view.get(EXPLAIN_ALICE);
        assert!(answer.contains(expected), "{expected}: {answer}");
    };

    server.create(SCHEMAS, schema_for_alice("workload-low"));
    assert_explains("level workload-low");
    assert_eq!(server.delete(&format!("{SCHEMAS}/alice")).0, 200);
    assert_explains("level global-default");
    drop(server);
    assert_explains("The connection to the cluster is lost");
}

#[test]
fn a_user_who_may_read_only_the_metrics_sees_seats_and_429s() {
    if skip_without("kubectl") {
        return;
    }
    let server = server_with_full_jail();
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    let rules = json!([{"verbs": ["get"], "nonResourceURLs": ["/metrics"]}]);
    server.create(&format!("{rbac}/clusterroles"), cluster_role("a", &rules));
    server.create(&format!("{rbac}/clusterrolebindings"), cluster_role_binding("a", "User", "bob"));

    let view = View::start(port_of(&server), &json!({"token": "bobtoken"}));
    view.wait_for_text("Queues, users and flows cannot be read. A permission is missing");
    reject(&server, 3);
    view.wait_for_429s(3);
    view.wait_for_text(r"global-default 1 of \d+ ");
}

#[test]
fn a_viewer_in_a_full_level_is_told_what_happens_to_the_pages_own_requests() {
    if skip_without("kubectl") {
        return;
    }
    let server = Running::with(&["--enable-rehearsal"]);
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    let rules = json!([{"verbs": ["get"], "nonResourceURLs": ["*"]}]);
    server.create(&format!("{rbac}/clusterroles"), cluster_role("a", &rules));
    server.create(&format!("{rbac}/clusterrolebindings"), cluster_role_binding("a", "User", "bob"));
    let view = View::start(port_of(&server), &json!({"token": "bobtoken"}));
    view.wait_for_text("live, ");

    let spec = json!({"occupy": {"priorityLevel": "global-default"}});
    server.create(FAULTS, json!({"metadata": {"name": "full"}, "spec": spec}));
    view.wait_for_text("They go to level global-default, and may wait");
}

#[test]
#[cfg(target_os = "linux")]
fn a_signal_ends_kubectl_too() {
    use std::os::unix::net::UnixStream;

    if skip_without("kubectl") {
        return;
    }
    let server = Running::new();
    for signal in [Signal::HUP, Signal::QUIT, Signal::TERM] {
        let mut view = View::as_admin(port_of(&server));
        let files = || fs::read_dir(view.folder.path()).unwrap().map(|it| it.unwrap().path());
        let private = files().find(|path| path.is_dir()).unwrap();
        // A second name, by which the socket can be tried after its directory is removed.
        let socket = view.folder.path().join("socket");
        fs::hard_link(private.join("proxy"), &socket).unwrap();
        UnixStream::connect(&socket).unwrap();

        e2e::os::kill(view.process.id(), signal).unwrap();
        view.process.wait().unwrap();
        assert!(UnixStream::connect(&socket).is_err(), "kubectl still listens after {signal:?}");
        assert!(!private.exists(), "{signal:?}");
    }
}

#[test]
fn top_reports_the_429s_up_to_a_ctrl_c() {
    if skip_without("kubectl") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let policy = folder.path().join("policy.yaml");
    let rules = "omitStages: [RequestReceived]\nrules: [{level: Metadata}]\n";
    fs::write(&policy, format!("apiVersion: audit.k8s.io/v1\nkind: Policy\n{rules}")).unwrap();
    let log = folder.path().join("audit.log");
    let server = with_full_jail(Running::with(&[
        "--enable-rehearsal",
        &format!("--audit-policy-file={}", policy.display()),
        &format!("--audit-log-path={}", log.display()),
    ]));
    reject(&server, 20);

    let admin = json!({"token": "admintoken"});
    let mut command = apf_command("top", port_of(&server), &admin, folder.path());
    command.args(["--duration=5m", "-o", "json"]).stdout(Stdio::piped()).process_group(0);
    let top = command.spawn().unwrap();

    // The fourth dump belongs to the second sample, so the first one is complete.
    wait_for("top's second sample").until(
        || fs::read_to_string(&log).unwrap().matches("\"requestURI\":\"/debug/").count(),
        |dumps| *dumps > 3,
    );
    reject(&server, 3);

    // As a terminal does, signal kubectl too.
    let group = format!("-{}", top.id());
    assert!(Command::new("sh").args(["-c", "kill -INT $0", &group]).status().unwrap().success());
    let output = top.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let reasons = json!([{"schema": "alice", "reason": "concurrency-limit", "rejected": 3}]);
    assert_eq!(report["levels"][0]["reasons"], reasons, "{report}");
    assert!(!report["limits"].to_string().contains("cannot be read"), "{report}");
}

#[test]
fn top_fails_without_waiting_if_it_may_read_nothing() {
    if skip_without("kubectl") {
        return;
    }
    let server = Running::new();
    let folder = tempfile::tempdir().unwrap();
    let mut top =
        apf_command("top", port_of(&server), &json!({"token": "bobtoken"}), folder.path());
    let output = top.arg("--duration=5m").output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(2) && error.contains("permission is missing"), "{error}");
}

/// The report of `apf top` on one second, as JSON.
fn top_report(port: u16, user: &Value, flags: &[&str]) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let mut top = apf_command("top", port, user, folder.path());
    let output = top.args(["--duration=1s", "-o", "json"]).args(flags).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn top_reaches_each_server_behind_a_load_balancer() {
    if skip_without("kubectl") {
        return;
    }
    let quiet = Running::new();
    let full = second_server_with_full_jail(&quiet);
    let balancer = Balancer::start(&quiet);
    let admin = json!({"token": "admintoken"});

    // Some builds of kubectl first ask for the server's version, on a connection of its own.
    balancer.switch_to(&[&quiet, &quiet, &full]);
    let report = std::thread::scope(|scope| {
        let port = balancer.port;
        let admin = &admin;
        let top = scope.spawn(move || top_report(port, admin, &["--connections=4"]));
        while !top.is_finished() {
            reject(&full, 1);
        }
        top.join().unwrap()
    });
    assert_eq!(report["servers"], 2, "{report}");
    let level = &report["levels"][0];
    assert!(level["name"] == "jail" && level["server"] == 2, "{report}");

    balancer.switch_to(&[&quiet, &full]);
    assert_eq!(top_report(balancer.port, &admin, &["--connections=1"])["servers"], 1);
}

#[test]
fn top_opens_no_connection_after_a_failed_login() {
    if skip_without("kubectl") {
        return;
    }
    let server = Running::new();
    let folder = tempfile::tempdir().unwrap();
    let version = "client.authentication.k8s.io/v1";
    let status = json!({"token": "admintoken"});
    let credential = json!({"apiVersion": version, "kind": "ExecCredential", "status": status});
    // The login fails for each kubectl beside the first, and notes its process ID.
    let plugin = folder.path().join("login");
    let script =
        r#"set -- "$TMPDIR"/apf-proxy-*; [ $# -lt 2 ] || { echo $PPID >>"$0.failed"; exit 1; }"#;
    write_program(&plugin, &format!("#!/bin/sh\n{script}\necho '{credential}'\n"));

    let exec = json!({"apiVersion": version, "command": plugin, "interactiveMode": "Never"});
    let limits = top_report(port_of(&server), &json!({"exec": exec}), &[])["limits"].to_string();
    assert!(limits.contains("No further API server was tried. The login failed"), "{limits}");
    assert!(limits.contains("repeat the command") && !limits.contains("reload"), "{limits}");
    let failed = fs::read_to_string(folder.path().join("login.failed")).unwrap();
    assert_eq!(BTreeSet::from_iter(failed.lines()).len(), 1, "{failed}");
}

#[test]
fn faults_appear_after_a_restart_that_enables_them() {
    if skip_without("kubectl") {
        return;
    }
    let server = Running::new();
    let balancer = Balancer::start(&server);
    let view = View::as_admin(balancer.port);
    view.wait_for_text(r"live, .* 429s in ([2-9]|\d\d+) s .*Lint");

    let server = server_with_full_jail();
    balancer.switch_to(&[&server]);
    view.wait_for_text("Faults Name Matched Fired Holding full ");
}

#[test]
fn an_untrusted_certificate_is_reported_with_the_way_out() {
    if skip_without("kubectl") {
        return;
    }
    let server = Running::new();
    let folder = tempfile::tempdir().unwrap();
    let admin = json!({"token": "admintoken"});
    let mut top = apf_command("top", port_of(&server), &admin, folder.path());
    let cluster = json!({"server": format!("https://127.0.0.1:{}", port_of(&server))});
    let verifying = kubeconfig_for(&cluster, &admin).to_string();
    fs::write(folder.path().join("kubeconfig"), verifying).unwrap();

    let error = String::from_utf8(top.output().unwrap().stderr).unwrap();
    assert!(error.contains("x509") && error.contains("start this command again"), "{error}");
}
