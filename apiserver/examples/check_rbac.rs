//! Checks RBAC manifests against a `TestServer`: `cargo run --example check_rbac`.
//!
//! Any client that reads a kubeconfig works. With the feature `kube`, `TestServer::client_as`
//! returns a kube-rs client, which replaces the function `get` below.

use std::error::Error;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use apiserver::TestServer;
use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

const MANIFESTS: &str = "
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: pod-reader}
rules: [{apiGroups: [''], resources: [pods], verbs: [list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: pod-reader}
roleRef: {kind: ClusterRole, name: pod-reader}
subjects: [{kind: Group, name: support}]
";

fn main() -> Result<(), Box<dyn Error>> {
    // The server is in memory on a free port, and stops when it is dropped.
    let server = TestServer::builder().manifest_text(MANIFESTS).start_blocking()?;
    let alice = server.kubeconfig_as("alice", &["support"]);

    assert_eq!(get(&alice, "/api/v1/pods")?, 200);
    assert_eq!(get(&alice, "/api/v1/secrets")?, 403);
    Ok(())
}

/// Sends a GET request as the user of a kubeconfig, and returns the status code.
fn get(kubeconfig: &str, path: &str) -> Result<u16, Box<dyn Error>> {
    let field = |key: &str| {
        let value = kubeconfig.split_whitespace().skip_while(|word| *word != key).nth(1);
        value.map(|value| value.trim_matches('"')).ok_or(format!("the kubeconfig has no {key}"))
    };
    let address = field("server:")?.trim_start_matches("https://");
    let token = field("token:")?;
    let authority = BASE64_STANDARD.decode(field("certificate-authority-data:")?)?;

    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(&authority)?)?;
    let config = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let tls = ClientConnection::new(config.into(), "127.0.0.1".try_into()?)?;
    let mut stream = StreamOwned::new(tls, TcpStream::connect(address)?);

    write!(stream, "GET {path} HTTP/1.1\r\nHost: {address}\r\n")?;
    write!(stream, "Authorization: Bearer {token}\r\n\r\n")?;
    let mut status_line = String::new();
    BufReader::new(stream).read_line(&mut status_line)?;
    Ok(status_line.split(' ').nth(1).ok_or("the response has no status")?.parse()?)
}
