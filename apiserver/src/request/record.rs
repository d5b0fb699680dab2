//! What is noted about a request while it is served.

use std::sync::{Arc, OnceLock};

use auth::User;
use http::request::Parts;
use parking_lot::Mutex;
use tokio::time::Instant;
use uuid::Uuid;

use super::{accept_header, header_text};
use crate::audit::{Notes, Trail};
use crate::flow_state::{AUDIT_ID, Seats, Turn};
use crate::metrics::{Endpoint, Watching};
use crate::request::query::Query;
use codec::accept::{self, Accepted};

/// How many bytes the texts of all warnings may have; beyond that each is cut.
const WARNINGS_BYTES_MAX: usize = 4096;
const CUT_WARNING_BYTES: usize = 256;

/// What is noted about a request.
#[derive(Debug)]
pub struct Record {
    /// Names the request in logs and in its answer.
    pub audit_id: String,
    /// How it got its turn, once it was classified.
    pub turn: OnceLock<Turn>,
    /// What it holds until it is answered.
    pub seats: Mutex<Seats>,
    /// On whose behalf it acts, once that is known.
    pub user: OnceLock<Arc<User>>,
    /// How large its body is, once it was read.
    pub body_bytes: OnceLock<usize>,
    /// What it counts as, once somebody answers for it.
    pub endpoint: OnceLock<Arc<Endpoint>>,
    /// The watch that it is, until the answer takes it along.
    pub watching: Mutex<Option<Watching>>,
    /// What its audit events are to tell.
    pub audit: Arc<Notes>,
    /// Tells of its end, where it goes on after its answer.
    pub trail: Mutex<Option<Trail>>,
    warnings: Mutex<Vec<String>>,
    /// All `Accept` headers in one.
    pub accept: String,
    accept_encoding: String,
    pretty: bool,
}

impl Record {
    pub(super) fn new(parts: &Parts, query: &Query, at: Instant) -> Self {
        let audit_id = match header_text(&parts.headers, &AUDIT_ID) {
            "" => Uuid::new_v4().hyphenated().encode_lower(&mut Uuid::encode_buffer()).to_owned(),
            given => given.to_owned(),
        };
        let agent = header_text(&parts.headers, &http::header::USER_AGENT);
        let pretty = match query.first("pretty") {
            Some(value) => value == "true" || value == "1",
            None => ["curl", "Wget", "Mozilla/5.0"].iter().any(|start| agent.starts_with(start)),
        };
        Self {
            audit_id,
            turn: OnceLock::new(),
            seats: Mutex::default(),
            user: OnceLock::new(),
            body_bytes: OnceLock::new(),
            endpoint: OnceLock::new(),
            watching: Mutex::default(),
            audit: Arc::new(Notes::new(at)),
            trail: Mutex::default(),
            warnings: Mutex::default(),
            accept: accept_header(&parts.headers),
            accept_encoding: header_text(&parts.headers, &http::header::ACCEPT_ENCODING).to_owned(),
            pretty,
        }
    }

    /// The seats, for whoever knows best when they are to be free.
    pub(crate) fn take_seats(&self) -> Seats {
        std::mem::take(&mut self.seats.lock())
    }

    /// Adds a warning to the answer while there is room; the same text is added once. One that
    /// is empty or has control characters is dropped, as by kube-apiserver.
    pub fn warn(&self, text: String) {
        if text.is_empty() || text.contains(char::is_control) {
            return;
        }
        let mut warnings = self.warnings.lock();
        let cut_bytes: usize = warnings.iter().map(|said| said.len().min(CUT_WARNING_BYTES)).sum();
        if cut_bytes < WARNINGS_BYTES_MAX && !warnings.contains(&text) {
            warnings.push(text);
        }
    }

    /// Adds an annotation to the request's audit events; the first value under a key stays.
    pub fn annotate(&self, key: impl Into<String>, value: impl Into<String>) {
        self.audit.annotate(key, value);
    }

    /// The warnings, as they stand in headers.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let warnings = self.warnings.lock();
        let too_many = warnings.iter().map(String::len).sum::<usize>() > WARNINGS_BYTES_MAX;
        let cut = |text: &str| {
            let end = text.char_indices().map(|(at, _)| at).find(|at| *at >= CUT_WARNING_BYTES);
            text[..end.filter(|_| too_many).unwrap_or(text.len())].to_owned()
        };
        warnings.iter().map(|text| warning_header(&cut(text))).collect()
    }

    /// The representation of an answer that is an error. Who takes nothing that an error could be
    /// written in gets indented JSON.
    #[must_use]
    pub fn accepted_for_errors(&self) -> Accepted {
        let otherwise = Accepted { pretty: true, ..Accepted::JSON };
        accept::negotiate(&self.accept, &accept::DOCUMENT).unwrap_or(otherwise)
    }

    /// Whether the client wants indented JSON.
    #[must_use]
    pub fn pretty(&self) -> bool {
        self.pretty
    }

    /// Whether the client takes gzip.
    #[must_use]
    pub fn accepts_gzip(&self) -> bool {
        self.accept_encoding.split(',').any(|coding| {
            let (name, quality) = coding.split_once(';').unwrap_or((coding, ""));
            let quality = quality.trim().strip_prefix("q=").and_then(|text| text.parse().ok());
            let is_wanted = quality.is_none_or(|quality: f32| quality > 0.0);
            is_wanted && name.trim().eq_ignore_ascii_case("gzip")
        })
    }
}

impl registry::admission::Recorder for Record {
    fn warn(&self, text: String) {
        self.warn(text);
    }

    fn annotate(&self, key: String, value: String) {
        self.annotate(key, value);
    }
}

fn warning_header(text: &str) -> String {
    format!("299 - \"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(uri: &str, agent: &str) -> Record {
        let request = http::Request::get(uri).header("user-agent", agent).body(()).unwrap();
        let query = Query::parse(request.uri().query().unwrap_or_default());
        Record::new(&request.into_parts().0, &query, Instant::now())
    }

    #[test]
    fn people_who_look_at_answers_get_them_indented() {
        assert!(record("/", "curl/8.0").pretty());
        assert!(record("/?pretty=1", "x").pretty());
        assert!(!record("/?pretty=false", "curl/8.0").pretty());
        assert!(!record("/", "kubectl/1.37").pretty());
    }

    #[test]
    fn errors_are_indented_for_who_takes_none_of_their_forms() {
        let errors = |accept: &str| {
            let request = http::Request::get("/").header("accept", accept).body(()).unwrap();
            Record::new(&request.into_parts().0, &Query::parse(""), Instant::now())
                .accepted_for_errors()
        };
        let table = "application/json;as=Table;v=v1;g=meta.k8s.io";
        assert!(errors(table).pretty);
        assert!(!errors(&format!("{table},application/json")).pretty);
    }

    #[test]
    fn gzip_is_not_sent_to_who_refuses_it() {
        for (encodings, expected) in
            [("gzip", true), ("br, GZIP;q=0.5", true), ("gzip;q=0", false), ("identity", false)]
        {
            let request = http::Request::get("/").header("accept-encoding", encodings).body(());
            let parts = request.unwrap().into_parts().0;
            let record = Record::new(&parts, &Query::parse(""), Instant::now());
            assert_eq!(record.accepts_gzip(), expected, "{encodings}");
        }
    }

    #[test]
    fn warnings_are_said_once_and_quoted() {
        let record = record("/", "x");
        record.warn("unknown field \"a\"".to_owned());
        record.warn("unknown field \"a\"".to_owned());
        record.warn(String::new());
        record.warn("two\nlines".to_owned());
        assert_eq!(record.warnings(), [r#"299 - "unknown field \"a\"""#]);
    }

    #[test]
    fn many_warnings_are_cut() {
        let record = record("/", "x");
        for number in 0..20 {
            record.warn(format!("{number} {}", "x".repeat(300)));
        }
        assert!(record.warnings().iter().all(|warning| warning.len() < 270));
    }

    #[test]
    fn warnings_without_room_are_left_out() {
        let record = record("/", "x");
        (0..1_000).for_each(|number| record.warn(format!("{number:064}")));
        assert_eq!(record.warnings().len(), WARNINGS_BYTES_MAX / 64);
    }
}
