//! The request context: state collected while a request is served.

use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};

use api::loggable::FieldWarning;
use api::query::Query;
use auth::User;
use auth::request_info::RequestInfo;
use http::request::Parts;
use https::{header_bytes, header_text};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::accept_header;
use super::seats::{FlowControlOutcome, HeldSeats};
use crate::connections::classified_headers::AUDIT_ID;
use crate::telemetry::audit::{Notes, Trail};
use crate::telemetry::metrics::{Endpoint, Watching};
use codec::accept::{self, Accepted};

/// The maximum length of a client's `Audit-ID`, which the response echoes. A longer ID is replaced
/// by a generated one.
const AUDIT_ID_BYTES_MAX: usize = 1024;
/// If a response's warnings have more characters than this in total, each warning is truncated.
const WARNINGS_CHARS_MAX: usize = 4096;
const CUT_WARNING_CHARS: usize = 256;

/// A warning for the client.
#[derive(Debug, Clone)]
pub(crate) struct Warning {
    pub text: String,
    /// What a log may say about it, if its origin has built that from names.
    pub loggable: Option<String>,
}

/// The context of one request.
#[derive(Debug)]
pub(crate) struct RequestContext {
    /// Identifies the request in logs and in the response.
    pub audit_id: String,
    /// The `Audit-ID` as the client sent it, which need not be UTF-8.
    sent_audit_id: Option<Box<[u8]>>,
    /// The result of flow control, once the request is classified.
    pub turn: OnceLock<FlowControlOutcome>,
    /// The seats held until the response is ready.
    pub seats: Mutex<HeldSeats>,
    /// The user after impersonation, once known.
    pub user: OnceLock<Arc<User>>,
    /// The body size, once it is read.
    pub body_bytes: OnceLock<usize>,
    /// The request's metric labels. If they are never set, the request is left out of the metrics.
    pub endpoint: OnceLock<Arc<Endpoint>>,
    /// The guard that records a long-running request in the metrics. It is stored here until the
    /// response body, or the task of an upgraded connection, takes ownership of it.
    pub watching: Mutex<Option<Watching>>,
    /// The data for the request's audit events.
    pub audit: Arc<Notes>,
    /// For an upgraded connection, the guard that writes the final audit event when the connection
    /// ends.
    pub trail: Mutex<Option<Trail>>,
    /// The verb and the resource or path, once known.
    pub(crate) info: OnceLock<Arc<RequestInfo>>,
    /// When the request arrived.
    pub(crate) received: Instant,
    /// The name of the object in the body of a POST, under `--log-failures`.
    pub(crate) name_in_body: OnceLock<String>,
    pub(super) warnings: Mutex<Vec<Warning>>,
    /// The values of all `Accept` headers, joined with commas.
    pub accept: String,
    accept_encoding: String,
    pretty: bool,
    is_patch: bool,
    /// How many `UncancellableWrite` guards the request's handler currently holds.
    committing_guards: AtomicI32,
    /// Whether the request has passed authorization.
    pub(crate) is_authorized: AtomicBool,
    /// Whether the connection or HTTP/2 stream broke while the request body was being read.
    pub(crate) is_body_cut_off: AtomicBool,
    /// Whether a Fault is delaying the request, or has replaced its response.
    pub(crate) is_hit_by_fault: AtomicBool,
    /// Whether the request patches only `status`, through a resource that ignores it.
    pub(crate) is_status_ignored: AtomicBool,
    is_forwarded_webhook_call: AtomicBool,
}

impl RequestContext {
    /// Whether the request is committing a write that must finish even after a timeout or a
    /// disconnect.
    pub(crate) fn is_committing(&self) -> bool {
        self.committing_guards.load(Ordering::Relaxed) > 0
    }

    /// Whether this server is passing on its own call to a webhook. `serving::loopback` explains
    /// why such a request must not wait.
    pub(crate) fn is_forwarded_webhook_call(&self) -> bool {
        self.is_forwarded_webhook_call.load(Ordering::Relaxed)
    }

    pub(crate) fn mark_as_forwarded_webhook_call(&self) {
        self.is_forwarded_webhook_call.store(true, Ordering::Relaxed);
    }

    /// The token that ends this request's stream at shutdown. A webhook call is left to its own
    /// timeout, because the write that waits for it can still be stored.
    pub(crate) fn stop_token(&self, server_stop: &CancellationToken) -> CancellationToken {
        if self.is_forwarded_webhook_call() {
            CancellationToken::new()
        } else {
            server_stop.clone()
        }
    }

    /// Creates the context of a new request. The response preferences come from the headers and the
    /// query. The filters and the handler fill in the other fields later.
    pub(super) fn new(parts: &Parts, query: &Query, at: Instant) -> Self {
        let sent_audit_id = Some(header_bytes(&parts.headers, &AUDIT_ID))
            .filter(|sent| (1..=AUDIT_ID_BYTES_MAX).contains(&sent.len()));
        let audit_id = match sent_audit_id {
            Some(sent) => String::from_utf8_lossy(sent).into_owned(),
            None => Uuid::new_v4().hyphenated().encode_lower(&mut Uuid::encode_buffer()).to_owned(),
        };
        let agent = header_text(&parts.headers, &http::header::USER_AGENT);
        let pretty = match query.text("pretty") {
            "" => ["curl", "Wget", "Mozilla/5.0"].iter().any(|start| agent.starts_with(start)),
            value => api::strconv::parse_bool(value).unwrap_or(false),
        };

        Self {
            audit_id,
            sent_audit_id: sent_audit_id.map(Box::from),
            turn: OnceLock::new(),
            committing_guards: AtomicI32::new(0),
            is_authorized: AtomicBool::new(false),
            is_body_cut_off: AtomicBool::new(false),
            is_hit_by_fault: AtomicBool::new(false),
            is_status_ignored: AtomicBool::new(false),
            is_forwarded_webhook_call: AtomicBool::new(false),
            is_patch: parts.method == http::Method::PATCH,
            seats: Mutex::default(),
            user: OnceLock::new(),
            body_bytes: OnceLock::new(),
            endpoint: OnceLock::new(),
            watching: Mutex::default(),
            audit: Arc::new(Notes::new(at)),
            trail: Mutex::default(),
            info: OnceLock::new(),
            received: at,
            name_in_body: OnceLock::new(),
            warnings: Mutex::default(),
            accept: accept_header(&parts.headers),
            accept_encoding: header_text(&parts.headers, &http::header::ACCEPT_ENCODING)
                .into_owned(),
            pretty,
        }
    }

    /// The value of the `Audit-ID` header, in the response and in a forwarded request.
    pub(crate) fn audit_id_bytes(&self) -> &[u8] {
        self.sent_audit_id.as_deref().unwrap_or(self.audit_id.as_bytes())
    }

    /// Takes the seats, so that the caller decides when to release them.
    pub(crate) fn take_seats(&self) -> HeldSeats {
        std::mem::take(&mut self.seats.lock())
    }

    /// Adds a warning whose text is not logged.
    pub(crate) fn warn(&self, text: String) {
        self.add_warning(text, None);
    }

    /// Adds the decoder's warnings about unknown and duplicate fields.
    pub(crate) fn warn_of_fields(&self, warnings: Vec<FieldWarning>) {
        for FieldWarning { text, loggable } in warnings {
            self.add_warning(text, Some(loggable));
        }
    }

    /// Adds a warning, for which the log gets `loggable`.
    pub(crate) fn warn_and_log_as(&self, text: String, loggable: &str) {
        self.add_warning(text, Some(loggable.to_owned()));
    }

    /// Adds a warning to the response, unless it is a duplicate or the size limit is reached. Empty
    /// warnings and those with control characters are dropped, as in kube-apiserver.
    fn add_warning(&self, text: String, loggable: Option<String>) {
        if text.is_empty() || text.contains(char::is_control) {
            return;
        }
        let mut warnings = self.warnings.lock();
        let cut_chars = warnings.iter().flat_map(|said| said.text.chars().take(CUT_WARNING_CHARS));
        if cut_chars.count() < WARNINGS_CHARS_MAX && warnings.iter().all(|said| said.text != text) {
            warnings.push(Warning { text, loggable });
        }
    }

    /// The warnings, each with what may be logged of it.
    pub(crate) fn whole_warnings(&self) -> Vec<Warning> {
        self.warnings.lock().clone()
    }

    /// Adds an annotation to the request's audit events. An existing value for the key is not
    /// overwritten.
    pub(crate) fn annotate(&self, key: impl Into<String>, value: impl Into<String>) {
        self.audit.annotate(key, value);
    }

    /// The values of the `Warning` headers.
    #[must_use]
    pub(crate) fn warnings(&self) -> Vec<String> {
        let warnings = self.warnings.lock();
        let chars = warnings.iter().flat_map(|warning| warning.text.chars()).count();
        let chars_max = if chars > WARNINGS_CHARS_MAX { CUT_WARNING_CHARS } else { usize::MAX };
        let header =
            |text: &String| warning_header(&String::from_iter(text.chars().take(chars_max)));
        warnings.iter().map(|warning| header(&warning.text)).collect()
    }

    /// Returns the format for error responses. Falls back to indented JSON if the `Accept` header
    /// names no supported media type.
    #[must_use]
    pub(crate) fn accepted_for_errors(&self) -> Accepted {
        let otherwise = Accepted { pretty: true, ..Accepted::JSON };
        accept::negotiate(&self.accept, &accept::DOCUMENT).unwrap_or(otherwise)
    }

    /// Whether the client wants indented JSON.
    #[must_use]
    pub(crate) fn pretty(&self) -> bool {
        self.pretty
    }

    /// Whether the client accepts gzip. As in kube-apiserver, `gzip;q=1` and `GZIP` do not count.
    #[must_use]
    pub(crate) fn accepts_gzip(&self) -> bool {
        self.accept_encoding.split(',').any(|coding| coding.trim() == "gzip")
    }

    /// Whether `Accept-Encoding` allows gzip as HTTP defines it, which `/metrics` follows.
    #[must_use]
    pub(crate) fn allows_gzip_by_quality(&self) -> bool {
        self.accept_encoding.split(',').any(|coding| {
            let (name, quality) = coding.split_once(';').unwrap_or((coding, ""));
            let quality = quality.trim().strip_prefix("q=").and_then(|text| text.parse().ok());
            let is_wanted = quality.is_none_or(|quality: f32| quality > 0.0);
            is_wanted && name.trim().eq_ignore_ascii_case("gzip")
        })
    }
}

impl registry::admission::Recorder for RequestContext {
    fn warn(&self, text: String) {
        self.warn(text);
    }

    fn warn_and_log_as(&self, text: String, loggable: &str) {
        self.warn_and_log_as(text, loggable);
    }

    fn annotate(&self, key: String, value: String) {
        self.annotate(key, value);
    }

    fn is_patch(&self) -> bool {
        self.is_patch
    }

    fn is_forwarded_webhook_call(&self) -> bool {
        self.is_forwarded_webhook_call()
    }

    fn set_committing(&self, is_committing: bool) {
        self.committing_guards.fetch_add(if is_committing { 1 } else { -1 }, Ordering::Relaxed);
    }
}

fn warning_header(text: &str) -> String {
    format!("299 - \"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_is_committing_until_its_outermost_guard_ends() {
        use registry::write::UncancellableWrite;

        let (parts, ()) = http::Request::new(()).into_parts();
        let record = RequestContext::new(&parts, &Query::default(), Instant::now());
        let eviction = UncancellableWrite::begin(&record);
        drop(UncancellableWrite::begin(&record));
        assert!(record.is_committing());
        drop(eviction);
        assert!(!record.is_committing());
    }

    fn record(uri: &str, agent: &str) -> RequestContext {
        let request = http::Request::get(uri).header("user-agent", agent).body(()).unwrap();
        let query = Query::parse(request.uri().query().unwrap_or_default());
        RequestContext::new(&request.into_parts().0, &query, Instant::now())
    }

    #[test]
    fn pretty_follows_the_query_or_else_the_user_agent() {
        assert!(record("/", "curl/8.0").pretty());
        assert!(record("/?pretty=1", "x").pretty());
        assert!(!record("/?pretty=false", "curl/8.0").pretty());
        assert!(!record("/", "kubectl/1.37").pretty());
    }

    #[test]
    fn errors_are_indented_json_if_no_media_type_is_accepted() {
        let errors = |accept: &str| {
            let request = http::Request::get("/").header("accept", accept).body(()).unwrap();
            RequestContext::new(&request.into_parts().0, &Query::parse(""), Instant::now())
                .accepted_for_errors()
        };
        let table = "application/json;as=Table;v=v1;g=meta.k8s.io";
        assert!(errors(table).pretty);
        assert!(!errors(&format!("{table},application/json")).pretty);
    }

    #[test]
    fn gzip_follows_accept_encoding() {
        for (encodings, expected) in [
            ("br, gzip", [true, true]),
            ("br, GZIP;q=0.5", [false, true]),
            ("gzip;q=0", [false, false]),
            ("identity", [false, false]),
        ] {
            let request = http::Request::get("/").header("accept-encoding", encodings).body(());
            let parts = request.unwrap().into_parts().0;
            let record = RequestContext::new(&parts, &Query::parse(""), Instant::now());
            assert_eq!(
                [record.accepts_gzip(), record.allows_gzip_by_quality()],
                expected,
                "{encodings}"
            );
        }
    }

    #[test]
    fn warnings_are_deduplicated_and_quoted() {
        let record = record("/", "x");
        record.warn("unknown field \"a\"".to_owned());
        record.warn("unknown field \"a\"".to_owned());
        record.warn(String::new());
        record.warn("two\nlines".to_owned());
        assert_eq!(record.warnings(), [r#"299 - "unknown field \"a\"""#]);
    }

    #[test]
    fn warnings_are_truncated_above_the_limit() {
        let record = record("/", "x");
        for number in 0..20 {
            record.warn(format!("{number} {}", "x".repeat(300)));
        }
        assert!(record.warnings().iter().all(|warning| warning.len() < 270));
    }

    #[test]
    fn excess_warnings_are_dropped() {
        let record = record("/", "x");
        for number in 0..1_000 {
            record.warn(format!("{number:064}"));
        }
        assert_eq!(record.warnings().len(), WARNINGS_CHARS_MAX / 64);
    }

    #[test]
    fn the_limits_of_warnings_count_characters() {
        let record = record("/", "x");
        record.warn("ü".repeat(4096));
        assert_eq!(record.warnings(), [warning_header(&"ü".repeat(4096))]);
        record.warn("a".to_owned());
        assert_eq!(record.warnings(), [warning_header(&"ü".repeat(256)), warning_header("a")]);
    }

    #[test]
    fn an_audit_id_that_is_not_utf_8_is_echoed_unchanged() {
        let request = http::Request::get("/").header("audit-id", &b"pr\xfcfung"[..]).body(());
        let parts = request.unwrap().into_parts().0;
        let record = RequestContext::new(&parts, &Query::default(), Instant::now());
        assert_eq!(record.audit_id_bytes(), b"pr\xfcfung");
        assert_eq!(record.audit_id, "pr\u{fffd}fung");
    }
}
