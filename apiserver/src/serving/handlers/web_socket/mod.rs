//! Serves watches and pod logs over WebSockets. Each watch event or piece of a log is sent as one
//! message.

mod channel;
mod handshake;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::Stream;
use http::Response;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;

pub(super) use channel::MessageType;

use crate::serving::request::AuthorizedRequest;

/// The `code` label in the request metrics of a WebSocket watch. It is 0 because kube-apiserver
/// records no status code for such a watch.
const COUNTED_CODE: u16 = 0;

/// Responds to the handshake and, if it is valid, sends the events on the upgraded connection.
pub(super) fn answer(
    request: &mut AuthorizedRequest,
    events: impl Stream<Item = Bytes> + Send + 'static,
    message_type: MessageType,
) -> Response<Body> {
    let upgrade = request.parts.extensions.remove::<OnUpgrade>();
    let handshake = handshake::WebSocketHandshake::read(&request.parts.headers, upgrade.is_some());
    let (handshake, upgrade) = match (handshake, upgrade) {
        (Ok(handshake), Some(upgrade)) => (handshake, upgrade),
        (Ok(_), None) => return handshake::HandshakeError::NotUpgradable.response(),
        (Err(refusal), _) => return refusal.response(),
    };

    let watching = request.record.watching.lock().take();
    let record = Arc::clone(&request.record);
    let is_patient = request.connection.write_timeout_waiver.is_granted();
    let send_max = if is_patient { Duration::MAX } else { channel::SEND_MAX };
    request.connection.continue_with(async move {
        let _counted = watching.map(|watching| watching.answered(COUNTED_CODE));
        // The upgrade fails if the client disconnects before it gets the response.
        if let Ok(upgraded) = upgrade.await {
            channel::send(TokioIo::new(upgraded), events, message_type, send_max).await;
        }
        // Dropping the request context reports the end of the stream to the audit log.
        drop(record);
    });

    handshake.response()
}
