//! Serves documents like static files, with conditional and range requests.

use std::ops::Range;

use api::time::Timestamp;
use axum::body::Body;
use bytes::Bytes;
use http::header::{
    ACCEPT_RANGES, CONTENT_RANGE, ETAG, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_RANGE, LAST_MODIFIED,
    RANGE, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, Response, StatusCode};
use jiff::fmt::rfc2822::DateTimeParser;

use super::documents::{insert, raw_response};
use https::header_text;

/// A document with its ETag and modification time.
#[derive(Debug, Clone)]
pub(super) struct StaticDocument {
    pub(super) bytes: Bytes,
    /// The quoted ETag; empty if the document has none.
    etag: String,
    modified: Timestamp,
}

/// Which part of a document to send, according to the request's conditional and `Range` headers.
#[derive(Debug, PartialEq, Eq)]
enum RequestedContent {
    Whole,
    Part(Range<usize>),
    /// The client's cached copy is current.
    Nothing,
    /// An invalid or unsatisfiable range, with the error message.
    Impossible(&'static str),
}

impl StaticDocument {
    pub(super) fn new(bytes: Bytes, etag: String, modified: Timestamp) -> Self {
        Self { bytes, etag, modified }
    }

    /// Whether a request with these headers gets the whole document.
    pub(super) fn is_requested_in_full(&self, headers: &HeaderMap) -> bool {
        self.requested_content(headers) == RequestedContent::Whole
    }

    /// The response to a request with these headers: 200, 206, 304 or 416.
    pub(super) fn answer(&self, headers: &HeaderMap, content_type: &'static str) -> Response<Body> {
        let mut response = match self.requested_content(headers) {
            RequestedContent::Whole => raw_response(200, content_type, self.bytes.clone()),
            RequestedContent::Part(part) => {
                let length = self.bytes.len();
                let shown = format!("bytes {}-{}/{length}", part.start, part.end - 1);
                let mut response = raw_response(206, content_type, self.bytes.slice(part));
                insert(response.headers_mut(), CONTENT_RANGE, &shown);
                response
            }
            RequestedContent::Nothing => {
                let mut response = empty_response(StatusCode::NOT_MODIFIED);
                self.insert_etag(response.headers_mut());
                return response;
            }
            RequestedContent::Impossible(why) => return self.range_not_satisfiable(why),
        };
        self.insert_cache_headers(response.headers_mut());
        response
    }

    /// Adds the headers that clients need for conditional and range requests.
    pub(super) fn insert_cache_headers(&self, headers: &mut HeaderMap) {
        self.insert_etag(headers);
        insert(headers, ACCEPT_RANGES, "bytes");
        insert(headers, LAST_MODIFIED, &http_date(self.modified));
    }

    fn insert_etag(&self, headers: &mut HeaderMap) {
        if !self.etag.is_empty() {
            insert(headers, ETAG, &self.etag);
        }
    }

    fn range_not_satisfiable(&self, why: &str) -> Response<Body> {
        let mut response =
            raw_response(416, "text/plain; charset=utf-8", format!("{why}\n").into());
        let headers = response.headers_mut();
        insert(headers, X_CONTENT_TYPE_OPTIONS, "nosniff");
        insert(headers, CONTENT_RANGE, &format!("bytes */{}", self.bytes.len()));
        response
    }

    fn requested_content(&self, headers: &HeaderMap) -> RequestedContent {
        if self.is_cached_by_client(headers) {
            return RequestedContent::Nothing;
        }
        let range = header_text(headers, &RANGE);
        let condition = header_text(headers, &IF_RANGE);
        let is_same = condition == self.etag || condition == http_date(self.modified);
        // A request for several ranges gets the whole document, which HTTP allows.
        if range.is_empty() || range.contains(',') || !(condition.is_empty() || is_same) {
            return RequestedContent::Whole;
        }
        parse_range(&range, self.bytes.len())
    }

    fn is_cached_by_client(&self, headers: &HeaderMap) -> bool {
        let tags = header_text(headers, &IF_NONE_MATCH);
        if !tags.is_empty() {
            let mut tags = tags.split(',').map(|tag| tag.trim().trim_start_matches("W/"));
            return tags.any(|tag| tag == "*" || (tag == self.etag && !tag.is_empty()));
        }
        let since = header_text(headers, &IF_MODIFIED_SINCE);
        let since = DateTimeParser::new().parse_timestamp(&*since);
        since.is_ok_and(|since| self.modified.unix_seconds() <= since.as_second())
    }
}

/// Parses a `Range` header with one range: `bytes=A-B`, `bytes=A-` or `bytes=-N`.
fn parse_range(range: &str, length: usize) -> RequestedContent {
    const INVALID: RequestedContent = RequestedContent::Impossible("invalid range");
    let Some((start, end)) = range.strip_prefix("bytes=").and_then(|range| range.split_once('-'))
    else {
        return INVALID;
    };
    let start = start.trim();
    let end = end.trim();
    let number = |text: &str| text.parse::<usize>().ok();
    let part = match (number(start), number(end)) {
        (None, Some(last)) if start.is_empty() => length.saturating_sub(last)..length,
        (Some(start), None) if end.is_empty() => start..length,
        (Some(start), Some(end)) if start <= end => start..length.min(end.saturating_add(1)),
        _ => return INVALID,
    };
    if part.is_empty() {
        return RequestedContent::Impossible("invalid range: failed to overlap");
    }
    RequestedContent::Part(part)
}

fn http_date(time: Timestamp) -> String {
    let time = jiff::Timestamp::from_second(time.unix_seconds()).unwrap_or_default();
    time.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string()
}

/// A response without a body or headers.
pub(super) fn empty_response(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

#[cfg(test)]
mod tests {
    use http::HeaderName;

    use super::*;

    fn requested_content(headers: &[(HeaderName, &str)]) -> RequestedContent {
        let modified = Timestamp::from_unix_seconds(1_000_000_000).unwrap();
        let file = StaticDocument::new("0123456789".into(), "\"tag\"".to_owned(), modified);
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            insert(&mut map, name.clone(), value);
        }
        file.requested_content(&map)
    }

    #[test]
    fn a_matching_etag_or_date_means_not_modified() {
        for (header, value, expected) in [
            (IF_NONE_MATCH, "\"tag\"", RequestedContent::Nothing),
            (IF_NONE_MATCH, "\"x\", W/\"tag\"", RequestedContent::Nothing),
            (IF_NONE_MATCH, "*", RequestedContent::Nothing),
            (IF_NONE_MATCH, "\"x\"", RequestedContent::Whole),
            (IF_MODIFIED_SINCE, "Sun, 09 Sep 2001 01:46:40 GMT", RequestedContent::Nothing),
            (IF_MODIFIED_SINCE, "Sun, 09 Sep 2001 01:46:39 GMT", RequestedContent::Whole),
            (IF_MODIFIED_SINCE, "yesterday", RequestedContent::Whole),
        ] {
            assert_eq!(requested_content(&[(header, value)]), expected, "{value}");
        }
    }

    #[test]
    fn a_range_header_selects_a_part() {
        for (range, expected) in [
            ("bytes=2-4", RequestedContent::Part(2..5)),
            ("bytes=7-", RequestedContent::Part(7..10)),
            ("bytes=-3", RequestedContent::Part(7..10)),
            ("bytes=5-99", RequestedContent::Part(5..10)),
            ("bytes=0-1,4-5", RequestedContent::Whole),
            ("bytes=10-", RequestedContent::Impossible("invalid range: failed to overlap")),
            ("bytes=4-2", RequestedContent::Impossible("invalid range")),
            ("bytes=-", RequestedContent::Impossible("invalid range")),
            ("lines=1-2", RequestedContent::Impossible("invalid range")),
        ] {
            assert_eq!(requested_content(&[(RANGE, range)]), expected, "{range}");
        }
        let other = [(RANGE, "bytes=2-4"), (IF_RANGE, "\"other\"")];
        assert_eq!(requested_content(&other), RequestedContent::Whole);
        let same = [(RANGE, "bytes=2-4"), (IF_RANGE, "\"tag\"")];
        assert_eq!(requested_content(&same), RequestedContent::Part(2..5));
    }
}
