use futures_util::stream;
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::*;

/// The buffer size of the in-memory connection.
const PIPE_BYTES: usize = 1024;

struct TestSocket {
    client: WebSocketStream<DuplexStream>,
    /// Sends events; dropping it ends the watch.
    events: mpsc::Sender<Bytes>,
    ended: JoinHandle<()>,
}

async fn open_test_socket(message_type: MessageType) -> TestSocket {
    let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
    let (events, receiver) = mpsc::channel(16);
    let receiver = stream::unfold(receiver, |mut receiver| async {
        receiver.recv().await.map(|event| (event, receiver))
    });
    let ended = tokio::spawn(send(theirs, receiver, message_type, SEND_MAX));
    let client = WebSocketStream::from_raw_socket(ours, Role::Client, None).await;
    TestSocket { client, events, ended }
}

/// The code in the server's close frame.
async fn closing_code(client: &mut WebSocketStream<DuplexStream>) -> Option<CloseCode> {
    while let Some(Ok(message)) = client.next().await {
        if let Message::Close(frame) = message {
            return frame.map(|frame| frame.code);
        }
    }
    None
}

#[tokio::test(start_paused = true)]
async fn each_event_is_a_message() {
    let mut socket = open_test_socket(MessageType::Text).await;
    for text in ["{}\n", "{\"a\":1}\n"] {
        socket.events.send(text.into()).await.unwrap();
        assert_eq!(socket.client.next().await.unwrap().unwrap(), Message::text(text));
    }
    let mut socket = open_test_socket(MessageType::Binary).await;
    socket.events.send(Bytes::from_static(&[0xff, 0])).await.unwrap();
    let message = socket.client.next().await.unwrap().unwrap();
    assert_eq!(message, Message::binary(&[0xff, 0][..]));
}

#[tokio::test(start_paused = true)]
async fn events_may_exceed_the_client_message_limit() {
    let mut socket = open_test_socket(MessageType::Text).await;
    let large = "x".repeat(4 * CLIENT_MESSAGE_BYTES_MAX);
    socket.events.send(large.clone().into()).await.unwrap();
    assert_eq!(socket.client.next().await.unwrap().unwrap(), Message::text(large));
}

#[tokio::test(start_paused = true)]
async fn the_end_of_the_watch_is_a_normal_close() {
    let mut socket = open_test_socket(MessageType::Text).await;
    drop(socket.events);
    assert_eq!(closing_code(&mut socket.client).await, Some(CloseCode::Normal));
    let start = Instant::now();
    assert!(socket.client.next().await.is_none());
    socket.ended.await.unwrap();
    assert!(start.elapsed() < CLOSE_MAX);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_leaves_ends_the_watch() {
    let mut socket = open_test_socket(MessageType::Text).await;
    socket.client.close(None).await.unwrap();
    assert_eq!(socket.client.next().await.unwrap().unwrap(), Message::Close(None));
    socket.ended.await.unwrap();
    assert!(socket.events.is_closed());

    let TestSocket { client, events, ended } = open_test_socket(MessageType::Text).await;
    drop(client);
    ended.await.unwrap();
    assert!(events.is_closed());
}

#[tokio::test(start_paused = true)]
async fn pings_get_pongs_and_client_messages_are_ignored() {
    let mut socket = open_test_socket(MessageType::Text).await;
    socket.client.send(Message::text("hello")).await.unwrap();
    socket.client.send(Message::Ping("are you there".into())).await.unwrap();
    let pong = socket.client.next().await.unwrap().unwrap();
    assert_eq!(pong, Message::Pong("are you there".into()));
    socket.events.send("{}\n".into()).await.unwrap();
    assert_eq!(socket.client.next().await.unwrap().unwrap(), Message::text("{}\n"));
}

#[tokio::test(start_paused = true)]
async fn an_oversized_client_message_closes_the_socket() {
    let socket = open_test_socket(MessageType::Text).await;
    let (mut sink, mut stream) = socket.client.split();
    let sending = tokio::spawn(async move {
        // Sending may fail, because the server can close the socket before it has read the whole
        // message.
        drop(sink.send(Message::text("x".repeat(CLIENT_MESSAGE_BYTES_MAX + 1))).await);
        sink
    });
    let mut code = None;
    while let Some(Ok(message)) = stream.next().await {
        if let Message::Close(frame) = message {
            code = frame.map(|frame| frame.code);
        }
    }
    assert_eq!(code, Some(CloseCode::Size));
    socket.ended.await.unwrap();
    socket.events.closed().await;
    let _sink = sending.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn frames_that_are_not_masked_break_the_protocol() {
    let (mut ours, theirs) = tokio::io::duplex(PIPE_BYTES);
    let ended = tokio::spawn(send(theirs, stream::pending(), MessageType::Text, SEND_MAX));
    // An empty, unmasked text frame.
    ours.write_all(&[0x81, 0]).await.unwrap();
    let mut client = WebSocketStream::from_raw_socket(ours, Role::Client, None).await;
    assert_eq!(closing_code(&mut client).await, Some(CloseCode::Protocol));
    drop(client);
    ended.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_client_that_never_reads_times_out() {
    let socket = open_test_socket(MessageType::Text).await;
    let start = Instant::now();
    socket.events.send("x".repeat(4 * PIPE_BYTES).into()).await.unwrap();
    socket.ended.await.unwrap();
    assert!(start.elapsed() >= SEND_MAX && start.elapsed() < 2 * SEND_MAX);
}

#[tokio::test(start_paused = true)]
async fn the_closing_handshake_times_out() {
    let socket = open_test_socket(MessageType::Text).await;
    let start = Instant::now();
    drop(socket.events);
    socket.ended.await.unwrap();
    assert!(start.elapsed() >= CLOSE_MAX && start.elapsed() < 2 * CLOSE_MAX);
}
