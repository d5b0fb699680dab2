//! HTTP/2 support. kube-apiserver offers HTTP/2 to aggregated API servers, to webhooks on loopback,
//! and to webhooks that are configured by a kubeconfig.

use std::time::Duration;

use bytes::Bytes;
use http::Request;
use http::uri::Authority;
use rustls::ClientConfig;

use super::Cause;
use super::destination::with_authority;

/// The pauses before a request that was not processed is sent again.
const RETRY_PAUSES_MS: [u64; 7] = [0, 10, 100, 1000, 2000, 4000, 8000];

/// Lets the server choose HTTP/2.
#[must_use]
pub fn offering_http2(mut tls: ClientConfig) -> ClientConfig {
    tls.alpn_protocols.insert(0, b"h2".to_vec());
    tls
}

/// Sends a request, and retries it after each of `RETRY_PAUSES_MS` while the server reports that it
/// did not process the request.
pub(super) async fn until_processed<T, F: Future<Output = Result<T, Cause>>>(
    send: impl Fn() -> F,
) -> Result<T, Cause> {
    let mut pauses = RETRY_PAUSES_MS.into_iter();
    loop {
        let pause = match send().await {
            Err(failure @ Cause::NotProcessed(_)) => pauses.next().ok_or(failure)?,
            outcome => return outcome,
        };
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
}

/// Removes a URL's user and password, which would be sent as part of `:authority`.
pub(super) fn remove_user(request: &mut Request<Bytes>) -> Result<(), Cause> {
    let parts = request.uri().authority().and_then(|it| it.as_str().rsplit_once('@'));
    let Some(host) = parts.and_then(|(_, host)| host.parse::<Authority>().ok()) else {
        return Ok(());
    };
    *request.uri_mut() = with_authority(request.uri(), &host)?;
    request.headers_mut().remove(http::header::HOST);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use http_body_util::BodyExt as _;
    use serde_json::{Value, json};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::client::{Address, Client, Roots, client_config};
    use crate::testing::server_config;
    use crate::webhook::Webhook;
    use crate::webhook::testing::NoServices;

    const SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];
    const GO_AWAY: &[u8] = &[0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    const REFUSE_STREAM_1: &[u8] = &[0, 0, 4, 3, 0, 0, 0, 0, 1, 0, 0, 0, 7];
    /// The status 200 and the body `{}`.
    const OK_ON_STREAM_1: &[u8] = b"\0\0\x01\x01\x04\0\0\0\x01\x88\0\0\x02\0\x01\0\0\0\x01{}";
    const OK_ON_STREAM_3: &[u8] = b"\0\0\x01\x01\x04\0\0\0\x03\x88\0\0\x02\0\x01\0\0\0\x03{}";
    /// The status 200 with the header `Keep-Alive`.
    const KEEP_ALIVE: &[u8] = b"\0\0\x0f\x01\x05\0\0\0\x01\x88\0\x0akeep-alive\x01a";
    const OK_IN_HTTP1: &[u8] = b"HTTP/1.0 200 OK\r\n\r\n{}";

    /// Responds to each HEADERS frame, or to one request in HTTP/1, with the next reply.
    async fn serve(tls: TlsAcceptor, socket: TcpStream, replies: Vec<&'static [u8]>) -> Option<()> {
        let mut stream = tls.accept(socket).await.ok()?;
        let mut replies = replies.into_iter();
        if stream.get_ref().1.alpn_protocol() != Some(b"h2") {
            stream.read_u8().await.ok()?;
            stream.write_all(replies.next()?).await.ok()?;
            stream.shutdown().await.ok()?;
            return stream.read_to_end(&mut Vec::new()).await.ok().map(drop);
        }
        let mut preface = [0; 24];
        let mut head = [0_u8; 9];
        stream.read_exact(&mut preface).await.ok()?;
        stream.write_all(SETTINGS).await.ok()?;
        loop {
            stream.flush().await.ok()?;
            stream.read_exact(&mut head).await.ok()?;
            let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
            stream.read_exact(&mut payload).await.ok()?;
            if head[3] == 1 {
                stream.write_all(replies.next()?).await.ok()?;
            }
        }
    }

    /// Starts a server that speaks only HTTP/2, and returns its `clientConfig`. `connections` has
    /// the replies for each connection.
    async fn server(connections: [Vec<&'static [u8]>; 2]) -> Value {
        server_speaking(&["h2"], connections.into()).await
    }

    async fn server_speaking(protocols: &[&str], connections: Vec<Vec<&'static [u8]>>) -> Value {
        let (mut tls, certificate) = server_config();
        tls.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        let tls = TlsAcceptor::from(Arc::new(tls));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            for replies in connections {
                let (socket, _) = listener.accept().await.unwrap();
                tokio::spawn(serve(tls.clone(), socket, replies));
            }
        });
        json!({"url": url, "caBundle": STANDARD.encode(certificate)})
    }

    async fn webhook(connections: [Vec<&'static [u8]>; 2]) -> Webhook {
        Webhook::new(
            &server(connections).await,
            Duration::from_secs(30),
            &crate::webhook::CredentialsByHost::default(),
        )
        .unwrap()
    }

    #[tokio::test]
    async fn too_many_empty_frames_are_a_restriction_of_this_client() {
        let (head, end) = OK_ON_STREAM_1.split_at(10);
        let frames = b"\0\0\0\0\0\0\0\0\x01".repeat(200);
        let config = server([vec![[head, frames.as_slice(), end].concat().leak()], vec![]]).await;
        let tls = offering_http2(client_config(Roots::Unverified, None).unwrap());
        let request = Request::get(config["url"].as_str().unwrap()).body(Bytes::new()).unwrap();
        let error = Client::for_url(tls, None, 99).send(&request).await.unwrap_err();
        assert!(crate::restriction::is_client_restriction(&error), "{error}");
    }

    #[tokio::test]
    async fn a_reset_without_an_error_cuts_off_a_body_that_has_not_ended() {
        const RESET: &[u8] = &[0, 0, 4, 3, 0, 0, 0, 0, 1, 0, 0, 0, 0];
        const DATA: &[u8] = b"\0\0\x02\0\0\0\0\0\x01{}";
        const TRAILERS: &[u8] = b"\0\0\x05\x01\x05\0\0\0\x01\0\x01a\x01b";
        let (head, last_data) = OK_ON_STREAM_1.split_at(10);
        for (frames, is_whole) in [
            ([head, DATA, RESET], false),
            ([head, DATA, GO_AWAY], false),
            ([head, last_data, RESET], true),
            ([head, DATA, TRAILERS], true),
        ] {
            let webhook = webhook([vec![frames.concat().leak()], vec![]]).await;
            let outcome = webhook.call(&NoServices, Bytes::new()).await;
            assert_eq!(outcome.is_ok(), is_whole, "{frames:?}: {outcome:?}");
        }
    }

    #[tokio::test]
    async fn many_small_frames_wait_for_a_slow_reader() {
        let (head, end) = OK_ON_STREAM_1.split_at(10);
        let frames = b"\0\0\x01\0\0\0\0\0\x01 ".repeat(11_000);
        let reply: &'static [u8] = [head, frames.as_slice(), end].concat().leak();
        let config = server([vec![reply, OK_ON_STREAM_3], vec![OK_ON_STREAM_1]]).await;
        let tls = offering_http2(client_config(Roots::Unverified, None).unwrap());
        let client = Client::for_url(tls, None, 99);
        let request = Request::get(config["url"].as_str().unwrap()).body(Bytes::new()).unwrap();
        let unread = client.stream(request.clone(), None).await.unwrap().into_body();
        // This response arrives only after all the small frames of the first one.
        client.exchange(request, None).await.unwrap();
        assert_eq!(unread.collect().await.unwrap().to_bytes().len(), 11_002);
    }

    #[tokio::test]
    async fn a_webhook_on_loopback_is_called_over_http2_until_it_takes_the_request() {
        let webhook = webhook([vec![GO_AWAY], vec![REFUSE_STREAM_1, OK_ON_STREAM_3]]).await;
        assert_eq!(webhook.call(&NoServices, Bytes::new()).await.unwrap(), "{}");
    }

    #[tokio::test]
    async fn a_webhook_that_sends_keep_alive_is_called_over_http1_from_then_on() {
        let replies = vec![vec![KEEP_ALIVE], vec![OK_IN_HTTP1], vec![OK_IN_HTTP1]];
        let config = server_speaking(&["h2", "http/1.1"], replies).await;
        let webhook = Webhook::new(
            &config,
            Duration::from_secs(30),
            &crate::webhook::CredentialsByHost::default(),
        )
        .unwrap();
        for _ in 0..2 {
            assert_eq!(webhook.call(&NoServices, Bytes::new()).await.unwrap(), "{}");
        }
    }

    #[tokio::test]
    async fn after_keep_alive_a_read_is_repeated_and_a_write_is_not() {
        for (method, is_repeated) in [("GET", true), ("POST", false), ("DELETE", false)] {
            let replies = vec![vec![KEEP_ALIVE], vec![OK_IN_HTTP1], vec![OK_IN_HTTP1]];
            let config = server_speaking(&["h2", "http/1.1"], replies).await;
            let tls = offering_http2(client_config(Roots::Unverified, None).unwrap());
            let client = Client::for_url(tls, None, 99);
            let request = Request::builder().method(method).uri(config["url"].as_str().unwrap());
            let request = request.body(Bytes::new()).unwrap();
            let replicas = [Address(request.uri().authority().unwrap().clone())];
            let send = || client.stream_to_any(&replicas, |_| request.clone());
            assert_eq!(send().await.is_ok(), is_repeated, "{method}");
            send().await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_write_that_meets_a_closed_connection_is_not_repeated_and_keeps_the_fallback() {
        let replies = vec![vec![KEEP_ALIVE], vec![], vec![OK_IN_HTTP1]];
        let config = server_speaking(&["h2", "http/1.1"], replies).await;
        let tls = offering_http2(client_config(Roots::Unverified, None).unwrap());
        let client = Client::for_url(tls, None, 99);
        let request = Request::post(config["url"].as_str().unwrap()).body(Bytes::new()).unwrap();
        for succeeds in [false, false, true] {
            assert_eq!(client.send(&request).await.is_ok(), succeeds);
        }
    }

    #[tokio::test]
    async fn a_server_without_http1_is_still_called_after_a_rejected_response() {
        let replies = vec![vec![KEEP_ALIVE], vec![], vec![OK_ON_STREAM_1]];
        let config = server_speaking(&["h2"], replies).await;
        let webhook = Webhook::new(
            &config,
            Duration::from_secs(30),
            &crate::webhook::CredentialsByHost::default(),
        )
        .unwrap();
        webhook.call(&NoServices, Bytes::new()).await.unwrap_err();
        assert_eq!(webhook.call(&NoServices, Bytes::new()).await.unwrap(), "{}");
    }

    #[tokio::test]
    async fn a_call_that_hangs_holds_up_no_other() {
        const SILENCE: &[u8] = &[];
        let webhook = webhook([vec![OK_ON_STREAM_1, SILENCE], vec![OK_ON_STREAM_1]]).await;
        let call = || Box::pin(webhook.call(&NoServices, Bytes::new()));
        call().await.unwrap();
        let first = tokio::select! { outcome = call() => outcome, outcome = call() => outcome };
        assert_eq!(first.unwrap(), "{}");
    }

    #[test]
    fn a_password_is_not_sent_with_the_host() {
        let mut request = Request::post("https://a:secret@b:1/c").body(Bytes::new()).unwrap();
        remove_user(&mut request).unwrap();
        assert_eq!(request.uri().to_string(), "https://b:1/c");
        assert!(request.headers().is_empty());
    }
}
