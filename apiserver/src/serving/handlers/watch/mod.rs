//! The watch handler.

mod batches;
mod changes;
mod stream;

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use apf::watch_tracker::WatchRegistration;
use api::status::{Reason, Status};
use axum::body::Body;
use bytes::Bytes;
use features::Gate;
use futures_util::StreamExt as _;
use http::Response;
use http::header::{CONTENT_TYPE, HeaderValue};
use rehearsal::OpenWatch;
use storage::cache::{Event, Filter, Freshness, ReadError, Subscription};
use storage::internal::tick_after;
use storage::{EventKind, Revision};
use tokio::time::Instant;

use self::changes::Changes;
use self::stream::{Live, Stream};
use super::frame::Framing;
use super::options::ListOptions;
use super::present::{self, IncludeObject, Presenter};
use super::read::wrong_version;
use super::selection::selects;
use super::{Call, frame, web_socket};
use crate::connections::Abort;
use crate::serving::cpu::StreamJob;
use crate::serving::draining::Running;
use crate::serving::request::seats::Seats;
use crate::serving::request::{FAULT_ANNOTATION, caller};
use crate::serving::response::Reply;
use crate::serving::server::Server;
use crate::telemetry::metrics::{WatchMetrics, selection_scope};
use api::strconv::parse_uint;
use codec::accept::{self, Accepted, Transform};
use codec::{MediaType, json};
use registry::conversion;
use registry::errors;
use registry::internal::work::Cost;
use registry::objects::{Object, ObjectEntry, ObjectStore};
use registry::resources::Resource;

/// How often a watch that wants bookmarks gets one.
const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);
/// Bookmarks that are due within this time go out together, as in kube-apiserver.
const BOOKMARK_TICK: Duration = Duration::from_secs(1);
/// How long before its end a watch gets a last bookmark.
const LAST_BOOKMARK: Duration = Duration::from_secs(2);

/// The approximate overhead of an event over its stored object: the frame and the resourceVersion.
const EVENT_BYTES: usize = 80;

/// The resource version that a watch starts from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    /// From the newest state.
    Latest,
    /// From any state.
    Any,
    /// After a revision.
    After(Revision),
}

pub(super) async fn serve(mut call: Call<'_>) -> Result<Reply, Status> {
    let accepted = call.negotiate(&accept::OBJECT)?;
    let options = ListOptions::read(&call.request.query, true)?;
    if !call.server.catalog.features().on(Gate::WatchList) {
        super::options::forbid_watch_list(&call.request.query)?;
    }
    call.check_fields(&options)?;
    let presenter = call.presenter(accepted)?;
    let include_object = presenter.form.include_object;
    let start = match options.resource_version.as_str() {
        "" => Start::Latest,
        "0" => Start::Any,
        text => {
            let revision =
                parse_uint(text).map_err(|why| Status::other(wrong_version(text, &why)))?;
            Start::After(Revision(revision))
        }
    };
    accepted
        .check_stream()
        .map_err(|message| Status::media_type(406, Reason::NotAcceptable, message))?;
    let framing = if web_socket::is_requested(&call.request.parts.headers) {
        Framing::Messages
    } else {
        Framing::Stream
    };
    let seats = call.request.record.take_seats();
    let form = Form { accepted, include_object, framing };
    let filter = call.watch_filter(&options);
    let watcher = Watcher::new(&call, options, form);
    let faults = meet_faults(&call).await;
    let events = watcher.start(filter, start, seats, faults, StreamJob::of(&call.request)).await?;
    let media_type = accepted.media_type;
    Ok(match framing {
        Framing::Stream => Reply::Raw(Box::new(streamed(events, media_type))),
        Framing::Messages => {
            let form = web_socket::Form::of(media_type);
            let events = events.filter_map(|piece| std::future::ready(piece.ok()));
            Reply::Handshake(Box::new(web_socket::answer(&mut call.request, events, form)))
        }
    })
}

async fn meet_faults(call: &Call<'_>) -> Option<Box<OpenWatch>> {
    let (faults, request) = (call.server.rehearsal.as_ref()?, &call.request);
    let opened = Box::pin(faults.open_watch(caller(&request.parts, &request.info, &request.user)));
    let (watch, fired) = opened.await?;
    fired.into_iter().for_each(|fault| request.record.annotate(FAULT_ANNOTATION, fault));
    Some(Box::new(watch))
}

/// A streaming response for the events.
fn streamed(
    events: impl futures_util::Stream<Item = Result<Bytes, Abort>> + Send + 'static,
    media_type: MediaType,
) -> Response<Body> {
    let mut response = Response::new(Body::from_stream(events));
    let content_type = HeaderValue::from_static(frame::content_type(media_type));
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

/// How events are written.
#[derive(Debug, Clone, Copy)]
struct Form {
    accepted: Accepted,
    include_object: IncludeObject,
    framing: Framing,
}

impl Form {
    fn write(self, event_type: &str, object: &[u8]) -> Option<Bytes> {
        frame::write(self.accepted.media_type, self.framing, event_type, object)
    }
}

/// An event that is not sent yet. It is encoded only when the connection is ready, so a stalled
/// client holds references to objects, not copies.
enum Pending {
    /// The type of the event, and its object.
    Object(&'static str, ObjectEntry),
    /// An object as it was when it last matched, and the revision at which it stopped matching.
    Unselected(ObjectEntry, Revision),
    Bookmark(Revision),
    InitialEventsEnd(Revision),
    Error(Box<Status>),
}

impl Pending {
    fn object(&self) -> Option<&Object> {
        match self {
            Self::Object(_, entry) | Self::Unselected(entry, _) => Some(&entry.object),
            Self::Bookmark(_) | Self::InitialEventsEnd(_) | Self::Error(_) => None,
        }
    }

    /// The approximate encoded size.
    fn size(&self, presenter: &Presenter<'_>) -> usize {
        self.object().map_or(0, |object| presenter.size(object)) + EVENT_BYTES
    }

    /// The work of encoding it.
    fn cost(&self, presenter: &Presenter<'_>) -> Cost {
        self.object().map_or(Cost::NONE, |object| presenter.cost(object))
    }
}

/// The selection, encoding and lifetime of one watch.
struct Watcher {
    server: Arc<Server>,
    user: Arc<auth::User>,
    resource: Arc<Resource>,
    store: Arc<ObjectStore>,
    namespace: String,
    /// Empty for all objects.
    name: String,
    options: ListOptions,
    form: Form,
    /// Whether the next Table includes its column definitions.
    columns: bool,
    ends_at: Instant,
    /// Whether shutdown has begun and `ends_at` has been adjusted for it.
    is_ending: bool,
    /// Makes graceful shutdown wait for this watch.
    _running: Running,
    /// Counts the events sent.
    metrics: WatchMetrics,
    /// When its request arrived.
    received: Instant,
    /// The label `scope` of the time that its initial events take.
    scope: &'static str,
    /// Counts this watch in flow control's work estimates until it is dropped.
    _counted: Option<WatchRegistration>,
}

impl Watcher {
    fn new(call: &Call<'_>, options: ListOptions, form: Form) -> Self {
        let lasts = match options.timeout_seconds {
            Some(seconds) => Duration::from_secs(seconds.into()),
            None => random_between(call.server.min_request_timeout),
        };
        let counted = call.server.flow_control.register_watch(&call.request.info, &options.fields);
        Self {
            server: Arc::clone(call.server),
            user: Arc::clone(&call.request.user),
            resource: Arc::clone(&call.resource),
            store: Arc::clone(&call.store),
            namespace: call.namespace.clone(),
            name: call.name.clone(),
            options,
            form,
            columns: true,
            ends_at: Instant::now() + lasts,
            is_ending: false,
            _running: call.server.draining.enter_watch(),
            metrics: call.server.metrics.watch_of(&call.resource),
            received: call.request.record.received,
            scope: selection_scope(&call.request.info),
            _counted: counted,
        }
    }

    async fn start(
        self,
        filter: Filter,
        start: Start,
        seats: Seats,
        faults: Option<Box<OpenWatch>>,
        job: StreamJob,
    ) -> Result<impl futures_util::Stream<Item = Result<Bytes, Abort>> + use<>, Status> {
        let cache = Arc::clone(&self.store.cache);
        let wants_state = self.options.wants_state();
        let freshness = match start {
            Start::Latest => Freshness::Consistent,
            Start::After(revision) if wants_state => Freshness::NotOlderThan(revision),
            Start::Any | Start::After(_) => Freshness::Any,
        };
        let mut pending = VecDeque::new();
        let fresh = cache.wait_until(freshness).await;
        let resets = cache.resets();
        let subscription = match fresh {
            Ok(()) => match start {
                Start::After(revision) if !wants_state => {
                    let revision = self.first_revision_needed(revision).await;
                    // A future revision is not an error: the watch waits for it.
                    cache.subscribe_matching(filter, revision.min(cache.progress()))
                }
                _ => Ok(cache.subscribe_matching_with_state(filter)),
            },
            Err(error) => Err(error),
        };
        let live = match subscription {
            Ok(subscription) => Some(self.begin(subscription, start, resets, &mut pending).await?),
            Err(error @ ReadError::Store(_)) => return Err(errors::read(&error)),
            Err(error) => {
                pending.push_back(Pending::Error(Box::new(refusal(&error))));
                None
            }
        };
        let cpu = Arc::clone(&self.server.cpu);
        // Boxed, because it is moved for every chunk.
        let state = Box::new((Stream::new(self, pending, seats, live, faults), cpu, job));
        Ok(futures_util::stream::unfold(state, |mut state| async move {
            let (stream, cpu, job) = &mut *state;
            let chunk = cpu.run(job, pin!(stream.next())).await?;
            Some((chunk, state))
        }))
    }

    /// Skips the first revisions of a new store, which its caches lack, if they had no Event.
    /// kube-apiserver watches Events without a cache, so clients ask for all of them with version 1.
    async fn first_revision_needed(&self, asked: Revision) -> Revision {
        const BEFORE_CACHES_MAX: Revision = Revision(16);
        let group = self.resource.kind.group.as_str();
        if self.resource.described.plural != "events" || !matches!(group, "" | "events.k8s.io") {
            return asked;
        }
        let cache = &self.store.cache;
        let mut needed = asked;
        for revision in (asked.0..=BEFORE_CACHES_MAX.min(cache.progress()).0).map(Revision) {
            let stored = Box::pin(cache.list_exact(revision)).await;
            if !stored.is_ok_and(|stored| stored.entries.is_empty()) {
                break;
            }
            needed = revision;
        }
        needed
    }

    /// Queues the watch's initial events.
    async fn begin(
        &self,
        Subscription { initial, mut backlog, events, revision }: Subscription<Object>,
        start: Start,
        resets: u64,
        pending: &mut VecDeque<Pending>,
    ) -> Result<Live, Status> {
        let wants_state = self.options.wants_state();
        let skip_up_to = match start {
            Start::After(revision) => revision,
            Start::Latest | Start::Any => Revision(0),
        };
        if let (true, Some(list)) = (wants_state, initial) {
            let entries = list.entries.to_vec();
            for entry in
                registry::internal::as_read(&self.server.registry, &self.resource, entries).await?
            {
                if self.takes(&entry.object) {
                    pending.push_back(Pending::Object("ADDED", entry));
                }
            }
            if self.options.marks_end_of_state()
                && self.server.catalog.features().on(Gate::WatchList)
            {
                pending.push_back(Pending::InitialEventsEnd(revision));
            }
        }
        let delay = self.server.watch_lag.as_ref().and_then(|lag| lag.delay_of(&self.store));
        let changes = Changes::new(events, &mut backlog, delay);
        for event in backlog {
            if event.revision() > skip_up_to {
                pending.extend(self.change(event).await?);
            }
        }
        Ok(Live {
            // Without initial events, the subscription itself skips past revisions.
            skip_up_to: if wants_state { skip_up_to.max(revision) } else { skip_up_to },
            position: skip_up_to.max(changes.before_held().unwrap_or(revision)),
            resets,
            changes,
            next_bookmark: self.first_bookmark(),
        })
    }

    fn takes(&self, object: &Object) -> bool {
        (self.namespace.is_empty() || object.metadata.namespace == self.namespace)
            && (self.name.is_empty() || object.metadata.name == self.name)
            && selects(&self.options, &self.resource, object)
    }

    /// Converts a change to the served version, and returns its event for this watch, if any.
    async fn change(&self, event: Arc<Event<Object>>) -> Result<Option<Pending>, Status> {
        let event =
            conversion::event_as_served(&self.server.registry, &self.resource, event).await?;
        Ok(self.matched(&event))
    }

    /// An object is added, modified or deleted according to whether it matched before and after.
    fn matched(&self, event: &Event<Object>) -> Option<Pending> {
        let before = event.previous.as_ref().filter(|entry| self.takes(&entry.object));
        let after = event.kind == EventKind::Put && self.takes(&event.current.object);
        let current = |event_type| Some(Pending::Object(event_type, Arc::clone(&event.current)));
        match (before, after) {
            (None, false) => None,
            (None, true) => current("ADDED"),
            (Some(_), true) => current("MODIFIED"),
            (Some(_), false) if event.kind == EventKind::Delete => current("DELETED"),
            (Some(before), false) => {
                Some(Pending::Unselected(Arc::clone(before), event.revision()))
            }
        }
    }

    /// Appends an event, unless it cannot be encoded in the requested format.
    fn push(&mut self, pending: &Pending, out: &mut Vec<u8>) {
        let Accepted { media_type, transform, .. } = self.form.accepted;
        let is_as_stored = media_type != MediaType::Protobuf && transform == Transform::None;
        let written = match pending {
            Pending::Object(event_type, entry) if is_as_stored => {
                let object = |out: &mut Vec<u8>| entry.object.push_full_json(&self.resource, out);
                return frame::push_line(out, event_type, object);
            }
            Pending::Object(event_type, entry) => {
                return self.push_event(event_type, &entry.object, out);
            }
            Pending::Unselected(entry, revision) => {
                let object = entry.object.at(revision.0, &self.store.resource);
                return self.push_event("DELETED", &object, out);
            }
            Pending::Bookmark(revision) => self.bookmark(*revision, false),
            Pending::InitialEventsEnd(revision) => self.bookmark(*revision, true),
            Pending::Error(status) => self.form.write("ERROR", &json::to_vec(status)),
        };
        out.extend_from_slice(&written.unwrap_or_default());
    }

    fn presenter(&self) -> Presenter<'_> {
        let form = present::Form {
            accepted: self.form.accepted,
            include_object: self.form.include_object,
            now: self.server.clock.timestamp(),
            is_audited: false,
        };
        Presenter { resource: &self.resource, form }
    }

    /// Appends an object's event, unless the requested format cannot represent the object.
    fn push_event(&mut self, event_type: &str, object: &Object, out: &mut Vec<u8>) {
        let presenter = self.presenter();
        if let Some(kind) = presenter.protobuf_kind()
            && let Some(message) = presenter.message(object)
        {
            return frame::push_message(out, self.form.framing, event_type, &kind, &message);
        }
        let Ok(text) = presenter.object_text(object, self.columns) else { return };
        self.columns &= self.form.accepted.transform == Transform::None;
        out.extend_from_slice(&self.form.write(event_type, &text).unwrap_or_default());
    }

    fn bookmark(&self, revision: Revision, ends_initial_events: bool) -> Option<Bytes> {
        let text = self.presenter().bookmark(revision.0, ends_initial_events);
        self.form.write("BOOKMARK", &text)
    }

    fn first_bookmark(&self) -> Option<Instant> {
        self.options.allow_watch_bookmarks.then(|| self.bookmark_after(Instant::now()))
    }

    /// The time of the next bookmark: once a minute, and once shortly before the watch ends.
    fn bookmark_after(&self, now: Instant) -> Instant {
        let last = self.ends_at.checked_sub(LAST_BOOKMARK).filter(|last| *last > now);
        let next = tick_after(now + BOOKMARK_INTERVAL - BOOKMARK_TICK, BOOKMARK_TICK);
        last.map_or(next, |last| last.min(next))
    }
}

fn refusal(error: &ReadError) -> Status {
    match error {
        ReadError::TooOld { requested, oldest } => {
            Status::expired(format!("too old resource version: {requested} ({oldest})"))
        }
        other => errors::read(other),
    }
}

/// A random duration from `at_least` to twice that, so that watches do not all end at once.
fn random_between(at_least: Duration) -> Duration {
    let random = u16::from_be_bytes([
        uuid::Uuid::new_v4().as_bytes()[0],
        uuid::Uuid::new_v4().as_bytes()[1],
    ]);
    at_least + at_least.mul_f64(f64::from(random) / f64::from(u16::MAX))
}
