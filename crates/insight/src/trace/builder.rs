//! Builds a [`Trace`] from audit events.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::io::{self, Read};
use std::sync::Arc;

use crate::audit_log::{Position, Record, RecordError, Sink};
use audit::Stage;
use auth::User;
use foldhash::fast::RandomState;
use indexmap::{IndexMap, IndexSet};

use super::server_log::ServerLog;
use super::servers::{self, LogSource};
use super::watch_role::{Unaligned, WatchRole};
use super::{
    LoggedRequest, Outcome, Reading, RequestClass, RequestShape, SECOND, ServiceTimeSource, Trace,
    watchers,
};
use crate::Metrics;
use crate::request::{http_method_for_verb, parse_request, user_with_implied_groups};

/// The maximum number of requests in a trace, or in the traffic that a simulation is given.
pub const REQUESTS_MAX: usize = 20_000_000;
/// The maximum length of a trace or a simulation, in days.
pub(crate) const SPAN_DAYS_MAX: u64 = 31;
/// How many characters of an unreadable record are shown.
const EXCERPT: usize = 80;

/// Why a trace cannot be built from the logs.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    /// A file cannot be read.
    #[error("{0}: {1}")]
    Unreadable(String, #[source] io::Error),
    /// No logged request reached flow control.
    #[error("the log has no request that reached flow control{}", format_input_notes(.0))]
    Empty(Reading),
    /// The logs have more than [`REQUESTS_MAX`] requests, counted before the events of each request
    /// are merged.
    #[error("the log has more than the limit of {REQUESTS_MAX} requests: take a shorter time")]
    TooMany,
    /// The logs span more than `SPAN_DAYS_MAX` days.
    #[error("the log spans {0} days, more than the limit of {SPAN_DAYS_MAX}")]
    TooLong(u64),
    /// `--servers` conflicts with the number of servers that the log identifies. Holds the log's
    /// number.
    #[error("--servers contradicts the log, which names {0} servers; --servers 1 joins them")]
    HasServers(usize),
    /// The server's log has no request in common with the audit log.
    #[error("no line of the server's log has an audit-ID of the audit log; it needs -v=3")]
    UnrelatedServerLog,
}

fn format_input_notes(reading: &Reading) -> String {
    reading.notes_on_input().iter().map(|remark| format!("; {remark}")).collect()
}

/// Collects the events of any number of files.
#[derive(Default)]
pub struct Builder {
    /// Pairs of (user, group): the memberships to assume if the log does not record groups.
    groups: Vec<(String, String)>,
    /// The key is the user's name and groups, each followed by a zero byte.
    users: IndexMap<String, Arc<User>, RandomState>,
    shapes: IndexSet<Arc<RequestShape>, RandomState>,
    agents: IndexSet<Arc<str>, RandomState>,
    /// Each class as indexes into `users`, `shapes` and `agents`.
    classes: IndexSet<(usize, usize, usize), RandomState>,
    servers: IndexMap<String, LogSource, RandomState>,
    requests: usize,
    server_log: Option<ServerLog>,
    reading: Reading,
    file: String,
    server_of_file: String,
    key: String,
}

impl Builder {
    /// Creates an empty builder. `groups` lists the (user, group) memberships to assume if the log
    /// does not record groups.
    #[must_use]
    pub fn new(groups: Vec<(String, String)>) -> Self {
        Self { groups, ..Self::default() }
    }

    /// Reads an audit log, or a tar archive of logs. If a logging service's metadata names the API
    /// server of an event, that name is used. Otherwise files are assigned to servers by their
    /// names and times.
    ///
    /// # Errors
    ///
    /// [`TraceError::Unreadable`], [`TraceError::TooMany`]
    pub fn read(&mut self, file: &str, input: impl Read) -> Result<(), TraceError> {
        let read = crate::audit_log::files(input, |member, input| match member {
            None => self.read_file(file, input),
            Some(member) => self.read_archive_member(file, member, input),
        });
        match read {
            Err(why) if why.kind() == io::ErrorKind::UnexpectedEof => {
                self.file = file.to_owned();
                self.unreadable(Position::Line(1), RecordError::Cut, b"");
            }
            read => read.map_err(|why| TraceError::Unreadable(file.into(), why))?,
        }
        if self.is_full() { Err(TraceError::TooMany) } else { Ok(()) }
    }

    fn read_file(&mut self, file: &str, input: &mut dyn Read) -> io::Result<()> {
        (self.file, self.server_of_file) = (file.to_owned(), servers::server_name_from_path(file));
        crate::audit_log::read(input, self)
    }

    /// Reads one file of an archive. Skips unrelated files, such as other API servers' logs in
    /// OpenShift's must-gather.
    fn read_archive_member(
        &mut self,
        archive: &str,
        path: &str,
        input: &mut dyn Read,
    ) -> io::Result<()> {
        let name = path.rsplit('/').next().unwrap_or(path);
        let folder = path.split_once("audit_logs/").and_then(|(_, rest)| rest.split_once('/'));
        let is_of_another = |folder: &str| {
            folder != "kube-apiserver" && (folder.ends_with("server") || folder == "monitoring")
        };
        if name.starts_with('.') || folder.is_some_and(|(folder, _)| is_of_another(folder)) {
            return Ok(());
        }
        let requests = self.requests;
        let reading = self.reading.clone();
        let read = self.read_file(&format!("{archive}/{}", path.trim_start_matches("./")), input);
        let has_events = self.requests > requests || self.reading.bypassed > reading.bypassed;
        if has_events || (name.contains("audit") && name.contains(".log")) {
            return read;
        }
        self.reading = reading;
        Ok(())
    }

    /// Reads kube-apiserver's own log at `-v=3`, which has the true service times.
    ///
    /// # Errors
    ///
    /// [`TraceError::Unreadable`]
    pub fn read_server_log(&mut self, file: &str, input: impl Read) -> Result<(), TraceError> {
        let read = self.server_log.get_or_insert_default().read(input);
        read.map_err(|why| TraceError::Unreadable(file.into(), why))
    }

    /// Merges the events of each request, and sorts the requests by arrival. `servers` says how
    /// many servers wrote the logs. `metrics` is used to count watches that are missing from the
    /// log.
    ///
    /// # Errors
    ///
    /// [`TraceError`]
    pub fn finish(self, servers: Option<u16>, metrics: &Metrics) -> Result<Trace, TraceError> {
        let classes = self.classes.iter().map(|(user, shape, agent)| RequestClass {
            agent: Arc::clone(&self.agents[*agent]),
            user: Arc::clone(&self.users[*user]),
            shape: Arc::clone(&self.shapes[*shape]),
        });
        let classes: Vec<RequestClass> = classes.collect();

        let mut servers = servers::group_by_server(self.servers.into_iter().collect(), servers)?;
        for server in &mut servers {
            merge_events_per_request(&mut server.requests);
        }

        let all = || servers.iter().flat_map(|server| &server.requests);
        // If only a watch's final event is logged, the watch began before the log did. Ignore it
        // when looking for the log's start time.
        let is_timed = |it: &&LoggedRequest| {
            it.duration.is_some() || !classes[it.class as usize].shape.is_watch()
        };
        let start = all().filter(is_timed).map(|request| request.arrival).min();
        let start = start.or_else(|| all().map(|request| request.arrival).min());
        let Some(start) = start else { return Err(TraceError::Empty(self.reading)) };
        let span = all().map(|request| request.arrival).max().unwrap_or(start) - start;
        if span > SPAN_DAYS_MAX * 86_400 * SECOND {
            return Err(TraceError::TooLong(span.div_ceil(86_400 * SECOND)));
        }

        for server in &mut servers {
            watchers::count_watchers_per_write(&mut server.requests, &classes, metrics);
            server.requests.retain(|request| request.arrival >= start);
            for request in &mut server.requests {
                request.arrival -= start;
            }
        }

        let logged_schemas = match self.server_log {
            Some(log) => log
                .annotate_requests(&mut servers, &classes)
                .ok_or(TraceError::UnrelatedServerLog)?,
            None => Vec::new(),
        };

        let start = start.cast_signed();
        let reading = self.reading;
        Ok(Trace { classes, servers, start, span, logged_schemas, reading })
    }

    fn intern_user(&mut self, record: &Record<'_>) -> usize {
        let groups = || record.groups.unwrap_or_default().iter().map(|group| &*group.0);
        self.key.clear();
        self.key.extend([record.user].into_iter().chain(groups()).flat_map(|part| [part, "\0"]));
        self.reading.without_groups += u64::from(record.groups.is_none());
        self.users.get_index_of(&self.key).unwrap_or_else(|| {
            let user = if record.groups.is_some() {
                User::new(record.user).with_groups(groups())
            } else {
                let given = self.groups.iter().filter(|(user, _)| user == record.user);
                user_with_implied_groups(
                    record.user,
                    &given.map(|(_, group)| group.clone()).collect::<Vec<_>>(),
                )
            };
            self.users.insert_full(self.key.clone(), Arc::new(user)).0
        })
    }

    fn intern_class(&mut self, record: &Record<'_>, shape: RequestShape, agent: &str) -> u32 {
        let known = self.shapes.get_index_of(&shape);
        let shape = known.unwrap_or_else(|| self.shapes.insert_full(Arc::new(shape)).0);
        let user = self.intern_user(record);
        let known = self.agents.get_index_of(agent);
        let agent = known.unwrap_or_else(|| self.agents.insert_full(agent.into()).0);
        self.classes.insert_full((user, shape, agent)).0 as u32
    }
}

impl Sink for Builder {
    fn foreign(&mut self) {
        self.reading.bypassed += 1;
    }

    fn record(&mut self, record: &Record<'_>) -> Result<(), RecordError> {
        // Skip `RequestReceived`: it lacks the impersonated user, and a later stage repeats
        // everything else.
        if record.stage == Stage::RequestReceived {
            return Ok(());
        }

        let arrival = u64::try_from(record.received)
            .map_err(|_| RecordError::Invalid("requestReceivedTimestamp", "before 1970".into()))?;
        let is_turned_away =
            record.code == 401 || (record.code == 403 && !record.reached_authorization);
        let resolved = parse_request(http_method_for_verb(record.verb), record.uri).ok();
        let Some((info, query)) =
            resolved.filter(|(info, _)| info.is_subject_to_flow_control() && !is_turned_away)
        else {
            self.reading.bypassed += 1;
            return Ok(());
        };

        let name = if info.name.is_empty() { 0 } else { stable_hash(&info.name) as u32 | 1 };
        let shape = RequestShape::new(info, query);
        let is_rejected = record.code == 429 && !record.has_reason && !record.reached_authorization;

        let elapsed = record.stage_time.map(|end| end.saturating_sub(record.received).max(0));
        let small = |number: i64| u32::try_from(number).unwrap_or(u32::MAX);
        let (duration, watch_role) = match (record.stage, elapsed) {
            _ if is_rejected || !shape.is_watch() => (elapsed.map(small), WatchRole::Unrelated),
            (Stage::ResponseStarted, _) | (_, None) => (elapsed.map(small), WatchRole::OpenWatch),
            (_, Some(elapsed)) => {
                (None, WatchRole::EndedWatch { open_millis: Unaligned(small(elapsed / 1000)) })
            }
        };

        let waited = duration.zip(record.queue_wait).filter(|_| !is_rejected);
        let service = waited.map(|(all, wait)| u64::from(all).saturating_sub(wait) as u32);
        let request = LoggedRequest {
            arrival,
            id: stable_hash(record.id),
            class: self.intern_class(record, shape, record.agent),
            duration,
            service: service.unwrap_or_default(),
            basis: if service.is_some() {
                ServiceTimeSource::Annotation
            } else {
                ServiceTimeSource::Unknown
            },
            name,
            watch_role,
            client: stable_hash(&(record.user, record.source)) as u16,
            schema: 0,
            seats: 0,
            outcome: match record.code {
                429 if is_rejected => Outcome::Rejected,
                429 => Outcome::RefusedLater,
                _ => Outcome::Served,
            },
        };

        // Records without groups come from GKE, whose file names say nothing about the server.
        let unnamed = if record.groups.is_none() { "" } else { &self.server_of_file };
        // In the output of `grep`, each line is prefixed with its file's name. Derive the server
        // from that name.
        let grepped =
            record.server.filter(|name| name.contains(".log")).map(servers::server_name_from_path);
        let name = grepped.as_deref().or(record.server).unwrap_or(unnamed);
        let index = self.servers.get_index_of(name).unwrap_or_else(|| {
            self.servers.insert_full(name.to_owned(), LogSource::new(record.server.is_some())).0
        });

        self.servers[index].add(request, record.stage_time.unwrap_or(record.received));
        self.requests += 1;
        Ok(())
    }

    fn unreadable(&mut self, position: Position, error: RecordError, text: &[u8]) {
        self.reading.unreadable += 1;
        self.reading.first_unreadable.get_or_insert_with(|| {
            let place = match position {
                Position::Line(line) => format!("{}:{line}", self.file),
                Position::Record(number) => format!("{}, record {number}", self.file),
            };
            let start = String::from_utf8_lossy(&text[..text.len().min(4 * EXCERPT)]);
            let start: String = start.chars().take(EXCERPT).collect();
            format!("{place}: {error}: {start}").trim_end_matches([':', ' ']).to_owned()
        });
    }

    fn is_full(&self) -> bool {
        self.requests > REQUESTS_MAX
    }
}

/// A hash that is the same in every run, unlike the randomly seeded hash of the maps.
pub(super) fn stable_hash<T: Hash + ?Sized>(value: &T) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Merges the events of one request: the two stages of a watch, and duplicates from overlapping
/// exports.
fn merge_events_per_request(requests: &mut Vec<LoggedRequest>) {
    requests.sort_unstable_by_key(|request| (request.arrival, request.id, request.class));
    requests.dedup_by(|later, kept| {
        let is_same = (later.arrival, later.id, later.class) == (kept.arrival, kept.id, kept.class);
        if is_same {
            kept.duration = kept.duration.max(later.duration);
            kept.watch_role = kept.watch_role.min(later.watch_role);
        }
        is_same
    });
}
