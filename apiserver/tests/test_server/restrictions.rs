//! Front proxy CAs that the server refuses to trust, and aggregated servers that speak only HTTP/2.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use delegation::aggregation::{Aggregator, Sender};
use http_body_util::BodyExt as _;
use https::webhook::Services;
use rustls_pki_types::PrivateKeyDer;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use crate::support::{Client, NAMESPACES, flag, start, wait_for_code};

#[tokio::test]
#[ignore = "slow: waits for reloads of a CA"]
async fn a_client_whose_ca_is_withheld_from_the_front_proxies_cannot_name_a_user() {
    let former = rcgen::generate_simple_self_signed([]).unwrap().cert.pem();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, &former).unwrap();
    let proxies = flag("requestheader-client-ca-file", &file);
    let (server, mut open) = start(&[&proxies, "--requestheader-username-headers=X-User"]).await;
    open.headers.push(("x-user", "alice"));
    assert_eq!(open.get(NAMESPACES).await.0, 200);

    let kubeconfig = codec::yaml::parse(server.kubeconfig().as_bytes()).unwrap().into_value();
    let ca = kubeconfig["clusters"][0]["cluster"]["certificate-authority-data"].as_str().unwrap();
    std::fs::write(&file, [former.into_bytes(), STANDARD.decode(ca).unwrap()].concat()).unwrap();
    wait_for_code(&mut open, NAMESPACES, 401).await;
    let mut new = Client::connect(server.kubeconfig()).await;
    assert_eq!(new.get(NAMESPACES).await.0, 200);
    new.headers.push(("x-user", "alice"));
    assert_eq!(new.get(NAMESPACES).await.0, 401);
}

/// Resolves every Service to this address.
struct FixedServiceResolver(String);

impl Services for FixedServiceResolver {
    fn addresses(&self, _namespace: &str, _name: &str, _port: u16) -> Result<Vec<String>, String> {
        Ok(vec![self.0.clone()])
    }
}

/// Speaks only HTTP/2, one stream at a time. The response to `/watch` never ends. The response to
/// `…/cut` is reset after its first data frame has been sent.
async fn serve_http2(tls: TlsAcceptor, socket: TcpStream) -> Option<()> {
    let stream = tls.accept(socket).await.ok()?;
    stream.get_ref().1.alpn_protocol().filter(|protocol| *protocol == b"h2")?;
    let handshake =
        h2::server::Builder::new().max_concurrent_streams(1).handshake::<_, &'static [u8]>(stream);
    let mut connection = handshake.await.ok()?;

    let mut bodies = Vec::new();
    loop {
        let (request, mut respond) = connection.accept().await?.ok()?;
        assert_eq!(
            (request.uri().host(), request.headers().get("host")),
            (Some("a.default.svc"), None)
        );

        if request.uri().path().ends_with("/cut") {
            let mut body = respond.send_response(http::Response::new(()), false).ok()?;
            body.send_data(b"half", false).ok()?;
            let mut pings = connection.ping_pong()?;
            tokio::spawn(async move {
                pings.ping(h2::Ping::opaque()).await.unwrap();
                body.send_reset(h2::Reason::NO_ERROR);
            });
            continue;
        }

        let ends = request.uri().path() != "/watch";
        bodies.push(respond.send_response(http::Response::new(()), ends).ok()?);
    }
}

async fn http2_server() -> FixedServiceResolver {
    let made = rcgen::generate_simple_self_signed([]).unwrap();
    let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).unwrap();
    let mut tls = rustls::ServerConfig::builder_with_provider(Arc::new(https::crypto::provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key)
        .unwrap();
    tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let tls = TlsAcceptor::from(Arc::new(tls));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(serve_http2(tls.clone(), socket));
        }
    });
    FixedServiceResolver(address)
}

#[tokio::test]
async fn an_aggregated_server_is_called_over_http2_and_its_watches_hold_up_nothing() {
    let services = http2_server().await;
    let aggregator = Aggregator::new(None, true);
    aggregator.set(&[json!({"metadata": {"name": "v1.c"}, "spec": {"group": "c", "version": "v1",
        "insecureSkipTLSVerify": true, "service": {"name": "a", "namespace": "default"}}})]);
    let remote = Arc::clone(aggregator.listing().remote("v1.c").unwrap());
    remote.check(&services).await.unwrap();

    let user = auth::User::new("alice");
    let sender = Sender { user: &user, peer: [127, 0, 0, 1].into(), audit_id: b"1" };
    let mut watches = Vec::new();
    for _ in 0..3 {
        let request = http::Request::get("/watch").body("".into()).unwrap();
        let forwarding = Box::pin(remote.forward(&services, sender, request));
        let response = tokio::time::timeout(std::time::Duration::from_secs(30), forwarding).await;
        watches.push(response.unwrap().unwrap());
    }
    assert!(watches.iter().all(|watch| watch.status() == 200));
}

#[tokio::test]
async fn an_aggregated_response_that_is_cut_off_fails() {
    let port = http2_server().await.0.parse::<std::net::SocketAddr>().unwrap().port();
    let (_server, mut admin) = start(&[]).await;
    let service = json!({"metadata": {"name": "a"}, "spec": {"type": "ExternalName", "externalName": "localhost"}});
    assert_eq!(admin.call("POST", "/api/v1/namespaces/default/services", &service).await.0, 201);
    let api = json!({"metadata": {"name": "v1.c.d"}, "spec": {"group": "c.d", "version": "v1", "groupPriorityMinimum": 1,
        "versionPriority": 1, "insecureSkipTLSVerify": true, "service": {"name": "a", "namespace": "default", "port": port}}});
    assert_eq!(
        admin.call("POST", "/apis/apiregistration.k8s.io/v1/apiservices", &api).await.0,
        201
    );
    wait_for_code(&mut admin, "/apis/c.d/v1/whole", 200).await;

    let reading = async {
        let response = admin.try_send("GET", "/apis/c.d/v1/cut", &json!(null)).await?;
        response.into_body().collect().await
    };
    reading.await.unwrap_err();
}
