//! The framing of events in a watch response.

use api::meta::GroupVersionKind;
use bytes::Bytes;

use codec::{MediaType, protobuf};

/// The content type of a watch response.
pub(super) fn content_type(media_type: MediaType) -> &'static str {
    match media_type {
        MediaType::Protobuf => "application/vnd.kubernetes.protobuf;stream=watch",
        MediaType::Json | MediaType::Yaml => "application/json",
    }
}

/// How events are delimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EventFraming {
    /// The events form one byte stream. Each ends with a newline in JSON, or has a length prefix in
    /// protobuf.
    Stream,
    /// Each event is one WebSocket message. JSON keeps its trailing newline, as in kube-apiserver.
    Messages,
}

/// Encodes a watch event in `media_type`. `object` is given as JSON. Returns `None` if protobuf is
/// requested but cannot represent the object.
pub(super) fn write(
    media_type: MediaType,
    framing: EventFraming,
    event_type: &str,
    object: &[u8],
) -> Option<Bytes> {
    if media_type == MediaType::Protobuf {
        return write_protobuf(framing, event_type, &protobuf::known::write_text(object)?);
    }
    let mut line = Vec::with_capacity(object.len() + LINE_BYTES);
    push_json_event(&mut line, event_type, |line| line.extend_from_slice(object));
    Some(line.into())
}

/// An upper bound on the number of bytes that a JSON event adds to its object.
const LINE_BYTES: usize = 32;

/// Appends an event in JSON.
pub(super) fn push_json_event(
    out: &mut Vec<u8>,
    event_type: &str,
    object: impl FnOnce(&mut Vec<u8>),
) {
    out.extend_from_slice(b"{\"type\":\"");
    out.extend_from_slice(event_type.as_bytes());
    out.extend_from_slice(b"\",\"object\":");
    object(out);
    out.extend_from_slice(b"}\n");
}

/// Appends a protobuf watch event that wraps `message`, the encoded object.
pub(super) fn push_message(
    out: &mut Vec<u8>,
    framing: EventFraming,
    event_type: &str,
    kind: &GroupVersionKind,
    message: &protobuf::Message<'_>,
) {
    let start = out.len();
    if framing == EventFraming::Stream {
        out.extend([0; 4]);
    }
    protobuf::push_watch_event(out, event_type, kind, message);
    if framing == EventFraming::Stream {
        // The cast cannot overflow, because a stored object is far smaller than 4 GiB.
        let length = (out.len() - start - 4) as u32;
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }
}

/// Encodes an event for an object that is already in its protobuf envelope.
fn write_protobuf(framing: EventFraming, event_type: &str, object: &[u8]) -> Option<Bytes> {
    let event = protobuf::watch_event(event_type, object);
    match framing {
        EventFraming::Messages => Some(event.into()),
        EventFraming::Stream => protobuf::with_length(&event).map(Bytes::from),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATUS: &[u8] = br#"{"kind":"Status","apiVersion":"v1","metadata":{},"code":410}"#;

    #[test]
    fn each_json_event_is_one_line() {
        let line = write(MediaType::Json, EventFraming::Stream, "ERROR", b"{}").unwrap();
        assert_eq!(line, &b"{\"type\":\"ERROR\",\"object\":{}}\n"[..]);
    }

    #[test]
    fn protobuf_events_have_a_length_prefix() {
        let frame = write(MediaType::Protobuf, EventFraming::Stream, "ERROR", STATUS).unwrap();
        let length = u32::from_be_bytes([frame[0], frame[1], frame[2], frame[3]]);
        assert_eq!(usize::try_from(length).unwrap(), frame.len() - 4);
        assert!(frame.windows(4).any(|bytes| bytes == protobuf::PREFIX));
    }

    #[test]
    fn websocket_events_have_no_length_prefix() {
        let event = write(MediaType::Protobuf, EventFraming::Messages, "ERROR", STATUS).unwrap();
        let frame = write(MediaType::Protobuf, EventFraming::Stream, "ERROR", STATUS).unwrap();
        assert_eq!(event, frame[4..]);
        let line = write(MediaType::Json, EventFraming::Messages, "ERROR", b"{}").unwrap();
        assert!(line.ends_with(b"}\n"));
    }

    #[test]
    fn push_message_gives_the_same_bytes_as_write_protobuf() {
        let kind = GroupVersionKind::new("apps", "v1", "Deployment");
        for (framing, length) in [
            (EventFraming::Stream, 0),
            (EventFraming::Stream, 20_000),
            (EventFraming::Messages, 100),
        ] {
            let message = vec![7; length].into();
            let mut out = b"before".to_vec();
            push_message(&mut out, framing, "ADDED", &kind, &message);
            let sealed = protobuf::seal(&kind, &message);
            assert_eq!(out[6..], write_protobuf(framing, "ADDED", &sealed).unwrap());
        }
    }

    #[test]
    fn objects_without_a_protobuf_encoding_are_skipped() {
        assert_eq!(
            write(MediaType::Protobuf, EventFraming::Stream, "ADDED", br#"{"kind":"Table"}"#),
            None
        );
    }
}
