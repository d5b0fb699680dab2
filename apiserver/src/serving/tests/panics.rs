//! A request that panics still gets a response, and releases its seats. The test uses a real
//! socket, and causes the panic through the server's clock.

use std::sync::Arc;
use std::time::SystemTime;

use api::time::{Clock, SystemClock};
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, ServerName};
use system::shutdown::Shutdown;
use tokio::net::TcpStream;
use tokio::task::{self, Id};
use tokio_rustls::TlsConnector;

use crate::start;

/// More than the seats of a priority level, given that both in-flight limits are 1.
const PANICS: usize = 20;

/// A clock that, once armed, panics when a task reads it for the second time. A request reads it
/// first during authentication, and then in its handler. The test sends one request at a time.
#[derive(Default)]
struct PanickingClock {
    /// The tasks that have read the clock since it was armed; `None` while it is not armed.
    asked: Mutex<Option<Vec<Id>>>,
}

impl Clock for PanickingClock {
    fn now(&self) -> SystemTime {
        // Controllers read the clock too, but they run on the test's own thread.
        if std::thread::current().name() != Some("connections") {
            return SystemClock.now();
        }
        let mut state = self.asked.lock();
        if let (Some(asked), Some(task)) = (state.as_mut(), task::try_id()) {
            if asked.contains(&task) {
                *state = None;
                drop(state);
                std::panic::panic_any("the clock broke");
            }
            asked.push(task);
        }
        SystemClock.now()
    }
}

/// Starts a server. Returns its address and its CA certificate.
async fn serve(folder: &std::path::Path, clock: Arc<PanickingClock>) -> (String, Vec<u8>) {
    let tokens = folder.join("tokens");
    let data = folder.join("data");
    std::fs::write(&tokens, "alicetoken,alice,uid\n").unwrap();

    let flags = [
        "--controllers=".to_owned(),
        "--secure-port=0".to_owned(),
        "--storage-backend=memory".to_owned(),
        "--authorization-mode=AlwaysAllow".to_owned(),
        // Keep the renewal of the identity Lease from reading the clock.
        "--feature-gates=APIServerIdentity=false".to_owned(),
        "--max-requests-inflight=1".to_owned(),
        "--max-mutating-requests-inflight=1".to_owned(),
        format!("--data-dir={}", data.display()),
        format!("--kubeconfig-out={}", folder.join("kubeconfig").display()),
        format!("--token-auth-file={}", tokens.display()),
    ];
    let settings = settings::flags::parse_temporary(flags.map(Into::into).into()).unwrap();

    let starting = start::start_program(&settings, Shutdown::default(), clock);
    let (ready, started) = Box::pin(starting).await.unwrap();
    let address = started.kubeconfig.server.strip_prefix("https://").unwrap().to_owned();
    tokio::spawn(ready.run());
    (address, std::fs::read(data.join("pki/ca.crt")).unwrap())
}

async fn connect(address: &str, authority: &[u8]) -> SendRequest<Full<Bytes>> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority).unwrap()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let host = address.rsplit_once(':').unwrap().0.to_owned();
    let socket = TcpStream::connect(address).await.unwrap();
    let connector = TlsConnector::from(Arc::new(config));
    let stream = connector.connect(ServerName::try_from(host).unwrap(), socket).await.unwrap();
    let (client, connection) = handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    client
}

async fn create(client: &mut SendRequest<Full<Bytes>>, name: &str) -> (StatusCode, String) {
    let body = format!(r#"{{"metadata":{{"name":"{name}"}}}}"#);
    let request = Request::post("/api/v1/namespaces/default/configmaps")
        .header("host", "a")
        .header("authorization", "Bearer alicetoken")
        .header("content-type", "application/json")
        .body(Full::from(body))
        .unwrap();
    client.ready().await.unwrap();
    let answer = client.send_request(request).await.unwrap();
    let code = answer.status();
    let body = answer.into_body().collect().await.unwrap();
    (code, String::from_utf8(body.to_bytes().to_vec()).unwrap())
}

#[tokio::test]
async fn a_request_that_panics_is_answered_and_gives_its_seats_back() {
    let folder = tempfile::tempdir().unwrap();
    let clock = Arc::new(PanickingClock::default());
    let (address, authority) = serve(folder.path(), Arc::clone(&clock)).await;
    let mut client = connect(&address, &authority).await;
    for number in 0..PANICS {
        *clock.asked.lock() = Some(Vec::new());
        let (code, text) = create(&mut client, &format!("broken-{number}")).await;
        assert_eq!(code, StatusCode::INTERNAL_SERVER_ERROR, "{text}");
        assert!(text.starts_with("This request caused apiserver to panic."), "{text}");
        assert!(clock.asked.lock().is_none(), "nothing has panicked");
        // The next request uses the same connection, and needs the seats of the one that panicked.
        let (code, text) = create(&mut client, &format!("whole-{number}")).await;
        assert_eq!(code, StatusCode::CREATED, "{text}");
    }
}
