//! What only kube-apiserver supports fails a request instead of letting it pass.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use delegation::aggregation::{Aggregator, Sender};
use https::internal::NestedRestriction;
use https::webhook::Services;
use rustls_pki_types::PrivateKeyDer;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use crate::client::Client;
use crate::settings::{flag, start};
use crate::{NAMESPACES, wait_for_code};

#[tokio::test]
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

/// The address of every Service.
struct Everywhere(String);

impl Services for Everywhere {
    fn address(&self, _namespace: &str, _name: &str, _port: u16) -> Result<String, String> {
        Ok(self.0.clone())
    }
}

/// Responds with `code` over HTTP/2, and closes other connections without a TLS alert.
async fn serve_http2(tls: TlsAcceptor, socket: TcpStream, code: u16) -> Option<()> {
    let stream = tls.accept(socket).await.ok()?;
    stream.get_ref().1.alpn_protocol().filter(|protocol| *protocol == b"h2")?;
    let mut connection = h2::server::handshake(stream).await.ok()?;
    loop {
        let (_, mut respond) = connection.accept().await?.ok()?;
        respond.send_response(http::Response::builder().status(code).body(()).ok()?, true).ok()?;
    }
}

async fn http2_server(code: u16) -> Everywhere {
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
            tokio::spawn(serve_http2(tls.clone(), socket, code));
        }
    });
    Everywhere(address)
}

#[tokio::test]
async fn an_aggregated_server_that_needs_http2_is_a_restriction_and_a_broken_one_is_not() {
    let only_http2 = "cannot call a.b.svc: it responds only over HTTP/2";
    for (code, expected) in [(200, Some(only_http2)), (500, None)] {
        let (services, aggregator) = (http2_server(code).await, Aggregator::new(None, true));
        aggregator
            .set(&[json!({"metadata": {"name": "v1.c"}, "spec": {"group": "c", "version": "v1",
            "insecureSkipTLSVerify": true, "service": {"name": "a", "namespace": "b"}}})]);
        let remote = Arc::clone(aggregator.listing().remote("v1.c").unwrap());
        assert!(remote.check(&services).await.is_err());

        let (nested, user) = (NestedRestriction::default(), auth::User::new("alice"));
        let sender = Sender { user: &user, peer: [127, 0, 0, 1].into(), audit_id: "1" };
        let forwarding = remote.forward(&services, sender, http::Request::default());
        assert!(nested.clone().scope(forwarding).await.is_err());
        assert_eq!(nested.message().as_deref(), expected);
    }
}
