//! Many streams on one HTTP/2 connection, in virtual time.

use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;

use super::limits::serve_pipe;
use settings::config::STREAMS_MAX;

use super::*;

async fn connect(pki: &TestPki) -> SendRequest<Bytes> {
    let stream = tls_handshake(&pki.connector("h2", None), serve_pipe(pki).0).await;
    let mut builder = h2::client::Builder::new();
    builder.max_concurrent_reset_streams(1_000);
    let (client, connection) = builder.handshake(stream).await.unwrap();
    tokio::spawn(connection);
    client
}

/// Sends a request with a body of that size. Dropping the result cancels it.
async fn post(client: &SendRequest<Bytes>, path: &str, bytes: usize) -> h2::client::ResponseFuture {
    let request = Request::post(format!("https://localhost{path}")).body(()).unwrap();
    let mut client = client.clone().ready().await.unwrap();
    let (response, mut body) = client.send_request(request, false).unwrap();
    body.send_data(vec![0; bytes].into(), true).unwrap();
    response
}

/// Waits until client and server are idle.
async fn settle() {
    tokio::time::sleep(Duration::from_secs(1)).await;
}

#[tokio::test(start_paused = true)]
async fn unread_request_bodies_do_not_starve_another_stream() {
    let client = connect(&new_pki()).await;
    let mut queued = Vec::new();
    for _ in 1..STREAMS_MAX {
        queued.push(post(&client, "/wait", 300_000).await);
    }
    settle().await;
    let read = read_body(post(&client, "/read", 2_000_000).await);
    assert_eq!(tokio::time::timeout(Duration::from_secs(10), read).await.unwrap(), "2000000");
}

#[tokio::test(start_paused = true)]
async fn the_connection_survives_many_requests_whose_bodies_are_not_read() {
    let client = connect(&new_pki()).await;
    for _ in 0..20 {
        let mut rejected = Vec::new();
        for _ in 0..200 {
            rejected.push(post(&client, "/", 40_000).await);
        }
        for response in rejected {
            assert_eq!(response.await.unwrap().status(), StatusCode::OK);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_stream_of_a_rejected_body_that_never_ends_is_reset() {
    let client = connect(&new_pki()).await;
    for (path, seconds_per_byte, lasts) in [("", 100, 5), ("", 4, 30), ("close", 4, 0)] {
        let start = tokio::time::Instant::now();
        let request = Request::post(format!("https://localhost/{path}")).body(()).unwrap();
        let mut client = client.clone().ready().await.unwrap();
        let (response, mut body) = client.send_request(request, false).unwrap();
        read_body(response).await;
        assert_eq!(start.elapsed().as_secs(), 0);
        let pause = Duration::from_secs(seconds_per_byte);
        while tokio::time::timeout(pause, std::future::poll_fn(|context| body.poll_reset(context)))
            .await
            .is_err()
        {
            body.send_data(Bytes::from_static(b"x"), false).unwrap();
        }
        assert_eq!(start.elapsed().as_secs(), lasts);
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_larger_than_the_socket_buffer_is_flushed_to_a_silent_client() {
    let pki = new_pki();
    let stream = tls_handshake(&pki.connector("h2", None), serve_pipe(&pki).0).await;
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(1 << 30).initial_connection_window_size(1 << 30);
    let (client, connection) = builder.handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let read = read_body(post(&client, "/large", 0).await);
    let body = tokio::time::timeout(Duration::from_secs(1), read).await.unwrap();
    assert_eq!(body.len(), LARGE_BYTES);
}
