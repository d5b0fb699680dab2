//! A minimal HTTPS client that is configured by the text of a kubeconfig.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// One connection, as the kubeconfig's first user.
pub(crate) struct Client {
    sender: SendRequest<Full<Bytes>>,
    pub(crate) token: Option<String>,
    /// Sent with every request.
    pub(crate) headers: Vec<(&'static str, &'static str)>,
}

impl Client {
    pub(crate) async fn connect(kubeconfig: &str) -> Self {
        let kubeconfig = codec::yaml::parse(kubeconfig.as_bytes()).unwrap().into_value();
        let cluster = &kubeconfig["clusters"][0]["cluster"];
        let user = &kubeconfig["users"][0]["user"];
        let pem = |data: &Value| STANDARD.decode(data.as_str().unwrap()).unwrap();
        let certificate = |data| CertificateDer::from_pem_slice(&pem(data)).unwrap();

        let mut roots = RootCertStore::empty();
        roots.add(certificate(&cluster["certificate-authority-data"])).unwrap();
        // This panics unless the server's start has installed a default provider.
        #[expect(deprecated, reason = "users' clients still call it")]
        let config = ClientConfig::builder().with_root_certificates(roots);
        let token = user["token"].as_str().map(str::to_owned);
        let config = match token {
            Some(_) => config.with_no_client_auth(),
            None => {
                let key = PrivateKeyDer::from_pem_slice(&pem(&user["client-key-data"])).unwrap();
                config
                    .with_client_auth_cert(vec![certificate(&user["client-certificate-data"])], key)
                    .unwrap()
            }
        };

        let address = cluster["server"].as_str().unwrap().strip_prefix("https://").unwrap();
        let socket = TcpStream::connect(address).await.unwrap();
        let connector = TlsConnector::from(Arc::new(config));
        let stream = connector.connect("127.0.0.1".try_into().unwrap(), socket).await.unwrap();
        let (sender, connection) = handshake(TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection.with_upgrades());
        Self { sender, token, headers: Vec::new() }
    }

    pub(crate) async fn send(
        &mut self,
        method: &str,
        path: &str,
        body: &Value,
    ) -> Response<Incoming> {
        self.try_send(method, path, body).await.unwrap()
    }

    pub(crate) async fn try_send(
        &mut self,
        method: &str,
        path: &str,
        body: &Value,
    ) -> hyper::Result<Response<Incoming>> {
        let mut request = Request::builder().method(method).uri(path).header("host", "localhost");
        if self.headers.iter().all(|(name, _)| *name != "content-type") {
            request = request.header("content-type", "application/json");
        }
        for (name, value) in &self.headers {
            request = request.header(*name, value.as_bytes());
        }
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}").into_bytes());
        }
        let body = if body.is_null() { String::new() } else { body.to_string() };
        self.sender.ready().await.unwrap();
        self.sender.send_request(request.body(body.into()).unwrap()).await
    }

    /// The status code, and the body if it is JSON.
    pub(crate) async fn call(&mut self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        let response = self.send(method, path, body).await;
        let code = response.status().as_u16();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (code, api::json::parse(&body).unwrap_or_default())
    }

    pub(crate) async fn get(&mut self, path: &str) -> (u16, Value) {
        self.call("GET", path, &Value::Null).await
    }
}
