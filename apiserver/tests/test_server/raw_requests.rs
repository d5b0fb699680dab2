//! Requests that a client library would not send.

use std::sync::Arc;

use apiserver::TestServer;
use https::client::{Roots, client_config};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::support::{CONFIG_MAPS, flag, start};

/// The head and the body of the response, after which the server must close the connection.
async fn exchange(server: &TestServer, request: &str) -> (String, String) {
    let tls = client_config(Roots::Unverified, None).unwrap();
    let address = server.url().trim_start_matches("https://");
    let socket = tokio::net::TcpStream::connect(address).await.unwrap();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(tls));
    let mut stream = connector.connect("localhost".try_into().unwrap(), socket).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.to_owned(), body.to_owned())
}

#[tokio::test]
async fn a_character_that_must_be_escaped_is_named_in_a_status() {
    let server = TestServer::start().await.unwrap();
    for (url, escaped) in [("/api?a=\"b\"", "%22"), ("/api?a`=<", "%3C"), ("/a\"`", "%60")] {
        let (head, body) =
            exchange(&server, &format!("GET {url} HTTP/1.1\r\nHost: a\r\n\r\n")).await;
        assert!(head.starts_with("HTTP/1.1 400 "), "{head}");
        let status: Value = serde_json::from_str(&body).unwrap();
        assert_eq!((&status["reason"], &status["code"]), (&json!("BadRequest"), &json!(400)));
        assert!(status["message"].as_str().unwrap().ends_with(escaped), "{status}");
    }
}

#[tokio::test]
async fn a_large_list_in_yaml_has_a_length_over_http_1_0() {
    let tokens = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&tokens, "secret,admin,1,system:masters").unwrap();
    let (server, mut admin) = start(&[&flag("token-auth-file", &tokens)]).await;
    for name in ["a", "b", "c"] {
        let large = json!({"metadata": {"name": name}, "data": {"a": "x".repeat(100_000)}});
        assert_eq!(admin.call("POST", CONFIG_MAPS, &large).await.0, 201);
    }
    let headers = "Authorization: Bearer secret\r\nAccept: application/yaml\r\n";
    let request = format!("GET {CONFIG_MAPS} HTTP/1.0\r\n{headers}\r\n");
    let (head, body) = exchange(&server, &request).await;
    assert!(head.contains(&format!("content-length: {}", body.len())), "{head}");
    assert!(body.len() > 300_000 && body.contains("\nkind: ConfigMapList\n"));
}
