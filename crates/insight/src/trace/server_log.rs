//! Parses the line that kube-apiserver logs for each request at `-v=3`, in klog's text format or in
//! JSON.

use std::io::{self, BufRead as _, Read};

use crate::audit_log::{LINE_BYTES_MAX, plain_text};
use foldhash::fast::RandomState;
use indexmap::IndexSet;

use super::builder::{REQUESTS_MAX, stable_hash};
use super::{RequestClass, ServerTrace, ServiceTimeSource};

#[derive(Default)]
pub(super) struct ServerLog {
    lines: Vec<RequestLogLine>,
    schemas: IndexSet<String, RandomState>,
}

struct RequestLogLine {
    id: u64,
    service: Option<u32>,
    schema: u16,
    seats: u8,
}

impl ServerLog {
    pub(super) fn read(&mut self, input: impl Read) -> io::Result<()> {
        let mut input = plain_text(input)?;
        let mut bytes = Vec::new();
        while self.lines.len() <= REQUESTS_MAX {
            bytes.clear();
            match input.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes) {
                Ok(0) => return Ok(()),
                Ok(_) => {
                    let line = self.parse(&String::from_utf8_lossy(&bytes));
                    self.lines.extend(line);
                }
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Err(io::Error::other(format!("more than the limit of {REQUESTS_MAX} requests")))
    }

    fn parse(&mut self, line: &str) -> Option<RequestLogLine> {
        let id = last_field_value(line, "audit-ID")?;
        let schema = last_field_value(line, "apf_fs")?;
        let nanos = last_field_value(line, "apf_execution_time").map(api::time::parse_go_duration);
        let number = self.schemas.get_index_of(schema);
        let number = number.unwrap_or_else(|| self.schemas.insert_full(schema.to_owned()).0);
        Some(RequestLogLine {
            id: stable_hash(id),
            service: nanos.and_then(|nanos| u32::try_from(nanos.ok()? / 1000).ok()),
            schema: u16::try_from(number + 1).unwrap_or(0),
            seats: last_field_value(line, "apf_iseats")
                .and_then(|seats| seats.parse().ok())
                .unwrap_or(0),
        })
    }

    /// Copies service times, seats and FlowSchemas to the requests, and returns the FlowSchemas'
    /// names. Returns `None` if no request is in the server's log.
    pub(super) fn annotate_requests(
        mut self,
        servers: &mut [ServerTrace],
        classes: &[RequestClass],
    ) -> Option<Vec<String>> {
        self.lines.sort_by_key(|line| line.id);
        let mut knows_any = false;
        for request in servers.iter_mut().flat_map(|server| &mut server.requests) {
            let Ok(at) = self.lines.binary_search_by_key(&request.id, |it| it.id) else { continue };
            let RequestLogLine { service, schema, seats, .. } = self.lines[at];
            (request.schema, request.seats, knows_any) = (schema, seats, true);
            let Some(service) = service.filter(|_| request.outcome.is_admitted()) else { continue };
            if classes[request.class as usize].shape.sends_initial_events() {
                request.set_seat_time_of_watch(service, ServiceTimeSource::ServerLog);
            } else {
                request.service = service;
                request.basis = ServiceTimeSource::ServerLog;
            }
        }
        knows_any.then(|| self.schemas.into_iter().collect())
    }
}

/// Extracts the value of `name=value` or `"name":value`. Uses the last occurrence, because the URI
/// and the user agent come earlier in the line and could contain the same text.
fn last_field_value<'l>(line: &'l str, name: &str) -> Option<&'l str> {
    let rest = line.rmatch_indices(name).find_map(|(at, _)| {
        let rest = &line[at + name.len()..];
        rest.strip_prefix('=').or_else(|| rest.strip_prefix("\":"))
    })?;
    match rest.strip_prefix('"') {
        Some(quoted) => Some(quoted.split_once('"')?.0),
        None => rest.split([' ', ',', '}', '\r', '\n']).next(),
    }
}
