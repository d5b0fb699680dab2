//! The commands that reach a cluster through kubectl, behind a gateway with a path prefix and its
//! own TLS server name. The tests are skipped without kubectl.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;

use apf::bootstrap;
use axum::Router;
use axum::routing::get;
use base64::Engine as _;
use eventually::{skip_without, wait_for};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tempfile::NamedTempFile;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio_rustls::TlsAcceptor;

const METRICS: &str = "apiserver_flowcontrol_upper_limit_seats{priority_level=\"exempt\"} 2250\n";

/// The only name in the gateway's certificate.
const SERVER_NAME: &str = "kube.gateway.test";
/// A credential plugin that fails unless it is given the cluster's URL with the path
/// `/clusters/prod`.
const PLUGIN: &str = r#"case $KUBERNETES_EXEC_INFO in *'/clusters/prod"'*) ;; *) exit 1 ;; esac
echo '{"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential","status":{"token":"t"}}'"#;

struct TlsListener(TcpListener, TlsAcceptor);

impl axum::serve::Listener for TlsListener {
    type Io = tokio_rustls::server::TlsStream<tokio::net::TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            let (stream, peer) = self.0.accept().await.unwrap();
            if let Ok(stream) = self.1.accept(stream).await {
                return (stream, peer);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

/// A mock gateway and its kubeconfig. The clusters of the contexts `prod`, `plugin`, `no-metrics`
/// and `off` lack the priority level `global-default`. The URL of the context `gone` gives 404.
struct Gateway {
    kubeconfig: NamedTempFile,
    _runtime: Runtime,
}

impl Gateway {
    fn start() -> Option<Self> {
        if skip_without("kubectl") {
            return None;
        }

        let mut levels: Vec<_> = bootstrap::priority_levels().map(|level| level.build()).collect();
        levels.retain(|level| level.metadata.name != "global-default");
        let schemas: Vec<_> = bootstrap::flow_schemas(features::Release::default())
            .map(|schema| schema.build())
            .collect();
        let [schemas, levels] = [json!({"items": schemas}), json!({"items": levels})];
        let group = "/clusters/{name}/apis/flowcontrol.apiserver.k8s.io/v1";
        let router = Router::new()
            .route(&format!("{group}/flowschemas"), get(schemas.to_string()))
            .route(&format!("{group}/prioritylevelconfigurations"), get(levels.to_string()))
            .route("/clusters/prod/metrics", get(METRICS))
            .route("/clusters/off/metrics", get("apiserver_request_total{code=\"200\"} 1\n"));
        let runtime = Runtime::new().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let pair = rcgen::generate_simple_self_signed([SERVER_NAME.to_owned()]).unwrap();
        let key = rustls_pki_types::PrivatePkcs8KeyDer::from(pair.signing_key.serialize_der());
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let tls = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![pair.cert.der().clone()], key.into())
            .unwrap();
        runtime
            .spawn(axum::serve(TlsListener(listener, Arc::new(tls).into()), router).into_future());
        let authority = base64::engine::general_purpose::STANDARD.encode(pair.cert.pem());
        let contexts = [
            ("prod", "clusters/prod", "token"),
            ("plugin", "clusters/prod", "plugin"),
            ("no-metrics", "clusters/test/", "token"),
            ("off", "clusters/off", "token"),
            ("gone", "", "token"),
        ];
        let plugin = json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "sh",
            "args": ["-c", PLUGIN], "provideClusterInfo": true, "interactiveMode": "Never"});
        let config = json!({"apiVersion": "v1", "kind": "Config", "current-context": "gone",
        "users": [{"name": "token", "user": {"token": "t"}}, {"name": "plugin", "user": {"exec": plugin}}],
        "contexts": contexts.map(|(name, _, user)| {
            json!({"name": name, "context": {"cluster": name, "user": user}})
        }),
        "clusters": contexts.map(|(name, path, _)| {
            json!({"name": name, "cluster": {"server": format!("https://{address}/{path}"),
                "tls-server-name": SERVER_NAME, "certificate-authority-data": authority}})
        })});
        let kubeconfig = NamedTempFile::new().unwrap();
        std::fs::write(&kubeconfig, config.to_string()).unwrap();
        Some(Self { kubeconfig, _runtime: runtime })
    }

    fn apf(&self, arguments: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_apiserver"));
        command.env("KUBECONFIG", self.kubeconfig.path()).arg("apf").args(arguments.split(' '));
        command
    }
}

#[test]
fn a_context_gives_the_objects_and_the_seats() {
    let Some(gateway) = Gateway::start() else { return };
    for (flags, code, expected) in [
        ("prod", 0, "level catch-all (nominal seats: 50)"),
        ("prod", 0, "Using the FlowSchemas and priority levels of context prod at https://"),
        ("off", 2, "API Priority and Fairness is off"),
        ("off --seats 450", 0, "Warning: API Priority and Fairness is off"),
        ("plugin", 0, "level catch-all (nominal seats: 50)"),
        ("no-metrics --seats 450", 0, "level catch-all (nominal seats: 10)"),
        ("no-metrics", 2, "cannot read the seats from /metrics: give --seats"),
        ("gone", 2, "cannot read /apis/flowcontrol"),
        ("unknown", 2, "context unknown"),
        ("prod --base now.yaml", 2, "--base"),
    ] {
        let output =
            gateway.apf(&format!("explain --as a /api --context {flags}")).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && text.contains(expected), "{flags}: {text}");
    }
}

#[test]
fn the_live_page_reads_through_a_path() {
    let Some(gateway) = Gateway::start() else { return };
    let view = gateway.apf("view --context prod").stdout(Stdio::piped()).spawn().unwrap();
    let mut view = TerminatedOnDrop(view);
    let url = BufReader::new(view.0.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let (address, token) = url.trim_start_matches("http://").split_once("/#token=").unwrap();
    let explain = || {
        let mut stream = TcpStream::connect(address).unwrap();
        let headers = format!("Host: localhost\r\nAuthorization: Bearer {token}\r\n");
        write!(stream, "GET /explain?user=a&request=/api HTTP/1.0\r\n{headers}\r\n").unwrap();
        std::io::read_to_string(stream).unwrap()
    };
    let response = wait_for("the configuration to be read")
        .until(explain, |text| !text.contains("have not been read"));
    assert!(response.contains("level catch-all (nominal seats: 50)"), "{response}");
}

struct TerminatedOnDrop(std::process::Child);

impl Drop for TerminatedOnDrop {
    fn drop(&mut self) {
        // Unlike SIGKILL, SIGTERM also ends the `kubectl proxy` that the command has started.
        kill_process(Pid::from_child(&self.0), Signal::TERM).unwrap();
        self.0.wait().unwrap();
    }
}
