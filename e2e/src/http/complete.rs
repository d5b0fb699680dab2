//! Detects cheaply whether a buffer holds a complete response.

use httparse::{EMPTY_HEADER, InvalidChunkSize, Response, Status, parse_chunk_size};

use crate::error::Error;

/// A response with more headers than this is an error.
const HEADERS_MAX: usize = 64;

/// The length of the CRLF after a chunk.
const CHUNK_END_BYTES: usize = 2;

/// Returns the status code if `bytes` are a complete response, and `None` if more is to come.
///
/// # Errors
///
/// [`Error::Http`] if the response is malformed, or is neither chunked nor has a `Content-Length`.
pub fn answered(bytes: &[u8]) -> Result<Option<u16>, Error> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut response = Response::new(&mut headers);
    let parsed = response.parse(bytes).map_err(|why| wrong(why.to_string()))?;
    let (Status::Complete(head), Some(status)) = (parsed, response.code) else { return Ok(None) };

    let value = |name: &str| {
        let mut headers = response.headers.iter();
        headers.find(|header| header.name.eq_ignore_ascii_case(name)).map(|header| header.value)
    };
    let body = &bytes[head..];
    let whole = if let Some(length) = value("content-length") {
        let length = std::str::from_utf8(length).ok().and_then(|text| text.parse().ok());
        body.len() >= length.ok_or_else(|| wrong("invalid Content-Length"))?
    } else if value("transfer-encoding").is_some() {
        all_chunks(body).map_err(|_| wrong("a chunk without a size"))?
    } else {
        return Err(wrong("neither Content-Length nor Transfer-Encoding"));
    };
    Ok(whole.then_some(status))
}

fn wrong(why: impl Into<String>) -> Error {
    Error::Http(why.into())
}

/// Whether a chunked body includes its final chunk.
fn all_chunks(mut rest: &[u8]) -> Result<bool, InvalidChunkSize> {
    while let Status::Complete((start, size)) = parse_chunk_size(rest)? {
        let size = usize::try_from(size).map_err(|_| InvalidChunkSize)?;
        let end = start.saturating_add(size).saturating_add(CHUNK_END_BYTES);
        match rest.get(end..) {
            Some(_) if size == 0 => return Ok(true),
            Some(after) => rest = after,
            None => return Ok(false),
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_complete_only_at_the_end(text: &str) {
        let bytes = text.as_bytes();
        for end in 0..bytes.len() {
            assert_eq!(answered(&bytes[..end]).unwrap(), None, "{:?}", &text[..end]);
        }
        assert_eq!(answered(bytes).unwrap(), Some(201));
    }

    #[test]
    fn a_response_is_complete_after_content_length_bytes() {
        assert_complete_only_at_the_end("HTTP/1.1 201 Created\r\ncontent-length: 3\r\n\r\nabc");
    }

    #[test]
    fn a_chunked_response_is_complete_after_the_last_chunk() {
        assert_complete_only_at_the_end(
            "HTTP/1.1 201 Created\r\nTransfer-Encoding: chunked\r\n\r\n\
             2\r\nab\r\n3\r\ncde\r\n0\r\n\r\n",
        );
    }

    #[test]
    fn a_malformed_response_or_one_without_a_length_is_rejected() {
        for text in [
            "SSH-2.0\r\n\r\n",
            "HTTP/1.1 200 OK\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
        ] {
            assert!(answered(text.as_bytes()).is_err(), "{text:?}");
        }
    }
}
