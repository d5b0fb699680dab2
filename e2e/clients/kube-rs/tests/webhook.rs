//! A mutating webhook made with kube-rs, which sends its patch as an array of bytes.

use std::sync::Arc;

use apiserver::TestServer;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, PostParams, ResourceExt as _};
use kube::core::admission::{AdmissionRequest, AdmissionResponse, AdmissionReview};
use serde_json::json;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::{ServerConfig, crypto};

/// Labels every ConfigMap, and denies the one that is called `forbidden`.
async fn mutate(request: Request<Incoming>) -> hyper::Result<Response<Full<Bytes>>> {
    let body = request.into_body().collect().await?.to_bytes();
    let review: AdmissionReview<ConfigMap> = serde_json::from_slice(&body).unwrap();
    let request: AdmissionRequest<ConfigMap> = review.try_into().unwrap();
    let response = AdmissionResponse::from(&request);
    let patch = json!([{ "op": "add", "path": "/metadata/labels", "value": { "by": "kube-rs" } }]);
    let response = match request.name.as_str() {
        "forbidden" => response.deny("not this one"),
        _ => response.with_patch(serde_json::from_value(patch).unwrap()).unwrap(),
    };
    Ok(Response::new(serde_json::to_vec(&response.into_review()).unwrap().into()))
}

/// Serves the webhook, and returns its configuration.
async fn start_webhook() -> String {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = made.signing_key.serialize_der().try_into().unwrap();
    let tls = ServerConfig::builder_with_provider(Arc::new(crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key);
    let acceptor = TlsAcceptor::from(Arc::new(tls.unwrap()));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/mutate", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let stream = TokioIo::new(acceptor.accept(socket).await.unwrap());
            tokio::spawn(http1::Builder::new().serve_connection(stream, service_fn(mutate)));
        }
    });

    let rule = json!({
        "apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"],
    });
    let configuration = json!({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "MutatingWebhookConfiguration",
        "metadata": { "name": "labels" },
        "webhooks": [{
            "name": "labels.example.com",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "clientConfig": { "url": url, "caBundle": ByteString(made.cert.pem().into()) },
            "rules": [rule],
        }],
    });
    configuration.to_string()
}

#[tokio::test]
async fn its_patch_is_applied_and_its_denial_reaches_the_client() {
    let server = TestServer::builder().manifest_text(start_webhook().await).start().await.unwrap();
    let config_maps = Api::<ConfigMap>::default_namespaced(server.client().unwrap());
    let create = async |name: &str| {
        let object = serde_json::from_value(json!({ "metadata": { "name": name } })).unwrap();
        config_maps.create(&PostParams::default(), &object).await
    };
    assert_eq!(create("a").await.unwrap().labels()["by"], "kube-rs");
    let denied = create("forbidden").await.unwrap_err().to_string();
    assert!(denied.contains("denied the request: not this one"), "{denied}");
}
