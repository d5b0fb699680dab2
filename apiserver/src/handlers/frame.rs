//! How the events of a watch follow each other in its answer.

use bytes::Bytes;

use codec::{MediaType, protobuf};

/// The content type of a watch's answer.
pub(super) fn content_type(media_type: MediaType) -> &'static str {
    match media_type {
        MediaType::Protobuf => "application/vnd.kubernetes.protobuf;stream=watch",
        MediaType::Json | MediaType::Yaml => "application/json",
    }
}

/// How an event is told from the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Framing {
    /// By itself, in one stream of bytes: JSON by the end of its line, protobuf by its length.
    Stream,
    /// By what carries it, as a WebSocket does. The end of line stays: kube-apiserver leaves it.
    Messages,
}

/// An event about an object that is given as JSON. `None` for what has no form in protobuf.
pub(super) fn write(
    media_type: MediaType,
    framing: Framing,
    event_type: &str,
    object: &[u8],
) -> Option<Bytes> {
    if media_type == MediaType::Protobuf {
        return write_protobuf(framing, event_type, &protobuf::known::write_text(object)?);
    }
    let mut line = Vec::with_capacity(object.len() + LINE_BYTES);
    push_line(&mut line, event_type, |line| line.extend_from_slice(object));
    Some(line.into())
}

/// What a line of JSON adds to its object, at most.
const LINE_BYTES: usize = 32;

/// Appends an event in JSON.
pub(super) fn push_line(out: &mut Vec<u8>, event_type: &str, object: impl FnOnce(&mut Vec<u8>)) {
    out.extend_from_slice(b"{\"type\":\"");
    out.extend_from_slice(event_type.as_bytes());
    out.extend_from_slice(b"\",\"object\":");
    object(out);
    out.extend_from_slice(b"}\n");
}

/// An event about an object that is in its envelope already.
pub(super) fn write_protobuf(framing: Framing, event_type: &str, object: &[u8]) -> Option<Bytes> {
    let event = protobuf::watch_event(event_type, object);
    match framing {
        Framing::Messages => Some(event.into()),
        Framing::Stream => protobuf::with_length(&event).map(Bytes::from),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATUS: &[u8] = br#"{"kind":"Status","apiVersion":"v1","metadata":{},"code":410}"#;

    #[test]
    fn in_json_an_event_is_a_line() {
        let line = write(MediaType::Json, Framing::Stream, "ERROR", b"{}").unwrap();
        assert_eq!(line, &b"{\"type\":\"ERROR\",\"object\":{}}\n"[..]);
    }

    #[test]
    fn in_protobuf_an_event_has_its_length_in_front() {
        let frame = write(MediaType::Protobuf, Framing::Stream, "ERROR", STATUS).unwrap();
        let length = u32::from_be_bytes([frame[0], frame[1], frame[2], frame[3]]);
        assert_eq!(usize::try_from(length).unwrap(), frame.len() - 4);
        assert!(frame.windows(4).any(|bytes| bytes == protobuf::PREFIX));
    }

    #[test]
    fn where_each_event_is_a_message_it_has_no_length_in_front() {
        let event = write(MediaType::Protobuf, Framing::Messages, "ERROR", STATUS).unwrap();
        let frame = write(MediaType::Protobuf, Framing::Stream, "ERROR", STATUS).unwrap();
        assert_eq!(event, frame[4..]);
        let line = write(MediaType::Json, Framing::Messages, "ERROR", b"{}").unwrap();
        assert!(line.ends_with(b"}\n"));
    }

    #[test]
    fn what_has_no_form_in_protobuf_is_left_out() {
        assert_eq!(
            write(MediaType::Protobuf, Framing::Stream, "ADDED", br#"{"kind":"Table"}"#),
            None
        );
    }
}
