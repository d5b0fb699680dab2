//! Serves a backend under a path of this server.

use std::io::Read as _;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, LOCATION};
use http::{HeaderValue, Method, Request, Response, StatusCode, Version};
use http_body_util::BodyDataStream;
use https::{header_bytes, header_text};
use hyper::body::{Body, Incoming};

use crate::backend::Backend;
use crate::error::Error;
use crate::headers::remove_from_response;
use crate::links::LinkRewriter;

/// The largest HTML page whose links are rewritten. A larger page is passed on unchanged.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// The body of a backend's response, which is read only as fast as it is polled.
pub type Chunks = BoxStream<'static, Result<Bytes, hyper::Error>>;

/// Turns a backend's response into a stream of chunks, without CORS and hop-by-hop headers.
#[must_use]
pub fn chunks(response: Response<Incoming>) -> Response<Chunks> {
    let (mut head, body) = response.into_parts();
    // hyper decodes the body by `Transfer-Encoding`, so a `Content-Length` beside it may be wrong.
    if head.headers.contains_key(http::header::TRANSFER_ENCODING) {
        head.headers.remove(CONTENT_LENGTH);
    }
    remove_from_response(&mut head.headers);
    head.version = Version::default();
    head.extensions.clear();
    Response::from_parts(head, BodyDataStream::new(body).boxed())
}

/// Where clients reach a backend's root.
#[derive(Debug, Clone, Copy)]
pub struct Mount<'a> {
    /// The host that the client asked for.
    pub host: &'a str,
    /// The escaped path, without a slash at its end.
    pub prefix: &'a str,
}

impl Mount<'_> {
    /// Sends a request, and rewrites the `Location` or the HTML links of its response.
    ///
    /// # Errors
    ///
    /// [`Error`]
    pub async fn forward<B>(
        self,
        backend: &Backend,
        request: Request<B>,
    ) -> Result<Response<Chunks>, Error>
    where
        B: Body<Data = Bytes> + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let is_head = request.method() == Method::HEAD;
        let (mut head, mut body) = chunks(backend.send(request).await?).into_parts();

        let authority = backend.authority();
        let links = LinkRewriter { prefix: self.prefix, front: self.host, backend: &authority };
        let is_page = header_text(&head.headers, &CONTENT_TYPE).split(';').next().map(str::trim)
            == Some("text/html");

        if head.headers.contains_key(LOCATION) {
            let location = links.url(header_bytes(&head.headers, &LOCATION));
            if let Some(location) = location.and_then(|url| HeaderValue::from_bytes(&url).ok()) {
                head.headers.insert(LOCATION, location);
            }
        } else if is_page && !is_head && head.status != StatusCode::PARTIAL_CONTENT {
            let mut page = Vec::new();
            while page.len() <= PAGE_BYTES_MAX
                && let Some(chunk) = body.try_next().await?
            {
                page.extend_from_slice(&chunk);
            }

            let is_whole = (1..=PAGE_BYTES_MAX).contains(&page.len());
            let encoding = header_text(&head.headers, &CONTENT_ENCODING);
            if let Some(new) = is_whole.then(|| rewritten(&links, &page, &encoding)).flatten() {
                head.headers.remove(CONTENT_ENCODING);
                head.headers.insert(CONTENT_LENGTH, new.len().into());
                page = new;
            }
            body = stream::iter([Ok(Bytes::from(page))]).chain(body).boxed();
        }

        Ok(Response::from_parts(head, body))
    }
}

/// Decompresses a page and rewrites its links. Returns `None` if the encoding is unsupported or
/// broken, or the page is too large.
fn rewritten(links: &LinkRewriter<'_>, page: &[u8], encoding: &str) -> Option<Vec<u8>> {
    let mut decoded = Vec::new();
    let page = match encoding {
        "" => page,
        "gzip" => {
            MultiGzDecoder::new(page)
                .take(PAGE_BYTES_MAX as u64 + 1)
                .read_to_end(&mut decoded)
                .ok()?;
            Some(&decoded[..]).filter(|page| page.len() <= PAGE_BYTES_MAX)?
        }
        _ => return None,
    };
    links.page(page, 4 * PAGE_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use http_body_util::Full;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::backend::tests::listening;

    /// The response to a PUT, if the backend sends this head and body.
    async fn proxied(head: &str, body: &[u8]) -> Result<Response<Vec<u8>>, Error> {
        let (listener, backend) = listening().await;
        let head = format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n", body.len());
        let response = [head.as_bytes(), body].concat();
        tokio::spawn(async move {
            let mut socket = listener.accept().await.unwrap().0;
            let mut seen = Vec::new();
            while !seen.ends_with(b"\r\n\r\nsent") {
                seen.push(socket.read_u8().await.unwrap());
            }
            assert!(seen.starts_with(b"PUT /a?b HTTP/1.1\r\n"));
            socket.write_all(&response).await.unwrap();
        });
        let request = Request::put("/a?b").body(Full::new(Bytes::from("sent"))).unwrap();
        let mount = Mount { host: "front", prefix: "/p" };
        let (head, body) = mount.forward(&backend, request).await?.into_parts();
        Ok(Response::from_parts(head, body.map_ok(Vec::from).try_concat().await?))
    }

    #[tokio::test]
    async fn redirects_and_pages_lead_through_the_proxy() {
        let moved = proxied("302 Found\r\nLocation: /b\r\nKeep-Alive: 1", b"").await.unwrap();
        assert_eq!(moved.headers()[LOCATION], "/p/b");
        assert!(!moved.headers().contains_key("keep-alive"));

        let mut zipped = GzEncoder::new(Vec::new(), Compression::fast());
        zipped.write_all(b"<a href=\"/b\">").unwrap();
        let head = "200 OK\r\nContent-Type: text/html; charset=utf-8\r\nContent-Encoding: gzip";
        let page = proxied(head, &zipped.finish().unwrap()).await.unwrap();
        assert_eq!(page.body(), b"<a href=\"/p/b\">");
        assert_eq!(page.headers()[CONTENT_LENGTH], "15");
        assert!(!page.headers().contains_key(CONTENT_ENCODING));
    }

    #[tokio::test]
    async fn large_pages_and_other_types_pass_unchanged() {
        let large = b"<a href=/b>".repeat(PAGE_BYTES_MAX / 5);
        for (kind, body) in [("text/html", &large[..]), ("text/plain", &large[..11])] {
            let response = proxied(&format!("200 OK\r\nContent-Type: {kind}"), body).await.unwrap();
            assert!(response.body() == body, "{kind}");
        }
    }

    #[tokio::test]
    async fn a_backend_cannot_switch_protocols_unasked() {
        let switched = proxied("101 Switching Protocols\r\nUpgrade: a", b"").await;
        assert!(matches!(switched, Err(Error::Status(101))));
    }

    #[tokio::test]
    async fn all_members_of_a_gzip_page_are_read() {
        let members = ["<p>first", "<a href=/b>"].map(|text| {
            let mut zipped = GzEncoder::new(Vec::new(), Compression::fast());
            zipped.write_all(text.as_bytes()).unwrap();
            zipped.finish().unwrap()
        });
        let head = "200 OK\r\nContent-Type: text/html\r\nContent-Encoding: gzip";
        let page = proxied(head, &members.concat()).await.unwrap();
        assert_eq!(page.body(), b"<p>first<a href=/p/b>");
    }

    #[tokio::test]
    async fn cors_headers_of_a_backend_are_removed() {
        let permissions = ["Origin: *", "Credentials: true", "Methods: PUT", "Headers: *"];
        let permissions = permissions.map(|rest| format!("\r\nAccess-Control-Allow-{rest}"));
        let response = proxied(&format!("200 OK{}", permissions.concat()), b"").await.unwrap();
        assert_eq!(Vec::from_iter(response.headers().keys()), [CONTENT_LENGTH]);
    }

    #[tokio::test]
    async fn headers_that_are_not_ascii_are_understood() {
        let head = "302 Found\r\nLocation: /grüße\r\nConnection: ü, x-a\r\nX-A: 1";
        let moved = proxied(head, b"").await.unwrap();
        assert_eq!(moved.headers()[LOCATION], "/p/grüße");
        assert!(!moved.headers().contains_key("x-a"));

        // The page is in Latin-1.
        let head = "200 OK\r\nContent-Type: text/html; name=\"grüße\"";
        let page = proxied(head, b"<a href=/\xfc>").await.unwrap();
        assert_eq!(page.body(), b"<a href=/p/\xfc>");
    }
}
