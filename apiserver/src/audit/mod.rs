//! The audit log: who asked for what, and what became of it.
//!
//! The crate `audit` decides and words; here is what waits and writes. [`Notes`] is what is known of
//! a request, [`Trail`] tells of it stage by stage, however the request ends, and `Sink` is the
//! way to the log, which never holds up a thread and is never longer than its bounds.

mod destination;
mod ending;
mod notes;
mod parts;
mod policy_file;
mod rotation;
mod sink;
mod trail;
mod writer;

use std::sync::Arc;

use api::time::{Clock, MicroTime};
use audit::{Facts, ObjectRef, Policy, source_addresses};
use auth::User;
use auth::request_info::RequestInfo;
use http::{HeaderMap, HeaderName, header};
use tokio::time::Instant;

use crate::metrics::AuditMetrics;
use crate::options::AuditFlags;
use crate::reply::Failure;
use crate::request::{Received, header_text};

pub use audit::Level;
pub use ending::Ending;
pub use notes::Notes;
pub use parts::{Part, Parts};
pub use policy_file::from_text as policy_from_text;
pub use rotation::Rotation;
pub use trail::{Next, Trail};

use notes::Course;
use sink::Sink;

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// The audit log, where there is one.
pub struct Audit {
    policy: Policy,
    sink: Sink,
    metrics: AuditMetrics,
    clock: Arc<dyn Clock>,
}

impl Audit {
    /// Opens the log that the flags ask for; `None` if they ask for none, or say of nothing that
    /// it is to be told.
    ///
    /// # Errors
    ///
    /// One line for people.
    pub fn open(
        flags: &AuditFlags,
        metrics: AuditMetrics,
        clock: Arc<dyn Clock>,
    ) -> Result<Option<Arc<Self>>, String> {
        let policy = flags.policy_file.as_deref().map(policy_file::read).transpose()?;
        let Some(log) = &flags.log else { return Ok(None) };
        let output = destination::open(log, &clock).map_err(|error| error.to_string())?;
        let Some(policy) = policy else {
            tracing::warn!("there is no audit policy, so that no request is told of");
            return Ok(None);
        };
        let sink = Sink::start(log, output, metrics.clone());
        Ok(Some(Arc::new(Self { policy, sink, metrics, clock })))
    }

    /// Notes who asks for what, and tells of it.
    ///
    /// # Errors
    ///
    /// 500, if nothing may be done that is not told, and this cannot be.
    pub(crate) async fn begin(
        &self,
        received: &Received,
        info: &RequestInfo,
        user: &Arc<User>,
    ) -> Result<(), Failure> {
        let course = Course::Usual { streams: info.is_long_running() };
        let notes = &received.record.audit;
        self.note(received, info, Some(user), course);
        let Some(event) = notes.event(audit::Stage::RequestReceived, None) else { return Ok(()) };
        self.metrics.event();
        if self.sink.tell(event).await {
            return Ok(());
        }
        self.metrics.rejected();
        notes.end();
        let uri = validation::text::go_quote(&received.parts.uri.to_string());
        let text = format!("Internal Server Error: {uri}: failed to store audit event\n");
        Err(Failure::Text { code: 500, text })
    }

    /// Notes a request that is refused before it is known who asks; it is told of when it is
    /// answered.
    pub(crate) fn begin_refused(&self, received: &Received, info: &RequestInfo) {
        self.note(received, info, None, Course::Refused);
    }

    fn note(
        &self,
        received: &Received,
        info: &RequestInfo,
        user: Option<&Arc<User>>,
        course: Course,
    ) {
        let plan = self.policy.plan(user.map(Arc::as_ref), info);
        self.metrics.level(plan.level);
        let subject = || (self.facts(received, info, user), ObjectRef::of_request(info));
        received.record.audit.begin(plan, course, subject);
    }

    fn facts(&self, received: &Received, info: &RequestInfo, user: Option<&Arc<User>>) -> Facts {
        let Received { record, parts, connection, at, .. } = received;
        let text = |name: &HeaderName| header_text(&parts.headers, name);
        let passed = Instant::now().saturating_duration_since(*at);
        Facts {
            audit_id: record.audit_id.clone(),
            request_uri: parts.uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
            verb: info.verb.clone(),
            user: user.cloned(),
            source_ips: source_addresses(
                text(&FORWARDED_FOR),
                text(&REAL_IP),
                connection.peer.ip(),
            ),
            user_agent: Facts::told_user_agent(&lossy(&parts.headers, &header::USER_AGENT)),
            received: MicroTime::from_system_time(self.clock.now() - passed),
        }
    }

    fn now(&self) -> MicroTime {
        MicroTime::from_system_time(self.clock.now())
    }

    /// Writes what is still to be written, after which nothing more is.
    pub async fn close(&self) {
        self.sink.close().await;
    }
}

/// A header, whatever bytes it is made of.
fn lossy(headers: &HeaderMap, name: &HeaderName) -> String {
    let value = headers.get(name).map(|value| value.as_bytes()).unwrap_or_default();
    String::from_utf8_lossy(value).into_owned()
}
