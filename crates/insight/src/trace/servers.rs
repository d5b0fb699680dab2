//! Works out which API server wrote which audit events. Each server has its own seats, so a wrong
//! number of servers would simulate the wrong capacity.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{LoggedRequest, ServerTrace, TraceError};

/// Words in a file name that do not identify a server. A number after such a word, as in `part-2`,
/// numbers the file and not the server.
const COMMON_WORDS: [&str; 12] = [
    "audit", "log", "json", "jsonl", "csv", "txt", "gz", "part", "page", "chunk", "results", "data",
];

/// The audit events that are attributed to one server name. The name comes from the file name, or
/// from the "envelope": the metadata that a logging service wraps around each event.
pub(super) struct LogSource {
    is_named_by_envelope: bool,
    requests: Vec<LoggedRequest>,
    /// When the first and the last event were written.
    written: (i64, i64),
}

impl LogSource {
    pub(super) fn new(is_named_by_envelope: bool) -> Self {
        Self { is_named_by_envelope, requests: Vec::new(), written: (i64::MAX, i64::MIN) }
    }

    pub(super) fn add(&mut self, request: LoggedRequest, written: i64) {
        self.requests.push(request);
        self.written = (self.written.0.min(written), self.written.1.max(written));
    }
}

/// Derives a server name from a log file's path, by removing what log rotation and splitting add.
/// `a/audit-2026-01-01T00.log.gz` becomes `a/audit`, and `a/000001.gz` becomes `a/`. `node-1.log`
/// keeps its number.
pub(super) fn server_name_from_path(path: &str) -> String {
    let (directory, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
    let is_number = |word: &str| word.chars().all(|it| it.is_ascii_digit() || "TZ".contains(it));
    let mut kept = Vec::new();
    let mut ignores_numbers = !contains_ipv4_address(name);
    for word in name.split(|it: char| !it.is_alphanumeric()).filter(|word| !word.is_empty()) {
        let stem = word.trim_end_matches(|it: char| it.is_ascii_digit());
        if COMMON_WORDS.contains(&stem) {
            kept.extend((stem == "audit").then_some(stem));
            ignores_numbers = stem != "audit" || !contains_ipv4_address(name) || kept.len() > 1;
        } else if !is_number(word) {
            kept.push(word);
            ignores_numbers = false;
        } else {
            // A number such as `2026` starts the timestamp that log rotation adds, so drop it and
            // the numbers after it.
            ignores_numbers |= word.len() >= 4 && word.starts_with("20");
            kept.extend((!ignores_numbers).then_some(word));
        }
    }
    format!("{directory}{}", kept.join("-"))
}

fn contains_ipv4_address(name: &str) -> bool {
    let mut numbers = name.split(|it: char| !it.is_ascii_digit() && it != '.');
    numbers.any(|it| it.trim_matches('.').parse::<std::net::Ipv4Addr>().is_ok())
}

/// Whether the file seems to have been written directly by one API server, and not exported from a
/// logging service. That is assumed if `name` ends in `audit`, unless its directory's name has no
/// letter, as with a date.
fn is_apiserver_audit_file(name: &str) -> bool {
    let folder = name.rsplit('/').nth(1);
    name.ends_with("audit") && folder.is_none_or(|it| it.contains(char::is_alphabetic))
}

/// Assigns the events of all sources to API servers. `count` is the number of servers, if the user
/// gave it.
pub(super) fn group_by_server(
    sources: Vec<(String, LogSource)>,
    count: Option<u16>,
) -> Result<Vec<ServerTrace>, TraceError> {
    let named = sources.iter().filter(|(_, source)| source.is_named_by_envelope).count();
    let matches_given_count = count.map(usize::from) == Some(sources.len());
    let (whole, parts): (Vec<_>, Vec<_>) = sources.into_iter().partition(|(name, it)| {
        matches_given_count || it.is_named_by_envelope || is_apiserver_audit_file(name)
    });
    let all =
        merge_overlapping_files(whole.into_iter().chain(merge_consecutive_files(parts)).collect());
    let mut servers: Vec<_> = all.filter(|server| !server.requests.is_empty()).collect();
    servers.sort_by(|a, b| a.name.cmp(&b.name));
    match count {
        Some(count) if usize::from(count) == servers.len() => Ok(servers),
        Some(2..) if named > 1 => Err(TraceError::HasServers(named)),
        Some(count) => Ok(distribute_clients_over_servers(servers, count.max(1))),
        None => Ok(servers),
    }
}

/// Merges files that cover consecutive time ranges, on the assumption that they are parts of one
/// server's log.
fn merge_consecutive_files(mut parts: Vec<(String, LogSource)>) -> Vec<(String, LogSource)> {
    parts.sort_by_key(|(_, part)| part.written);
    let mut joined = Vec::<(String, LogSource)>::new();
    let mut ends = BinaryHeap::new();
    for (name, mut part) in parts {
        let (first, last) = part.written;
        // Allow a small overlap, because lines are not written in exact timestamp order.
        let slack = ((last - first) / 20).min(super::SECOND.cast_signed());
        let index = match ends.peek() {
            Some(&Reverse((end, index))) if end < first + slack => {
                ends.pop();
                let (_, earlier): &mut (String, LogSource) = &mut joined[index];
                earlier.requests.append(&mut part.requests);
                index
            }
            _ => {
                joined.push((name, part));
                joined.len() - 1
            }
        };
        ends.push(Reverse((last, index)));
    }
    joined
}

/// Merges files that have a request in common, because they are overlapping exports of one log.
fn merge_overlapping_files(mut all: Vec<(String, LogSource)>) -> impl Iterator<Item = ServerTrace> {
    let files = || all.iter().enumerate().filter(|(_, (_, it))| !it.is_named_by_envelope);
    let mut requests = Vec::new();
    if files().nth(1).is_some() {
        for (index, (_, file)) in files() {
            requests.extend(file.requests.iter().map(|it| ((it.arrival, it.id), index)));
        }
    }
    requests.sort_unstable();

    // Union-find: each file points to an earlier file of the same log.
    let mut parents: Vec<usize> = (0..all.len()).collect();
    for pair in requests.windows(2).filter(|pair| pair[0].0 == pair[1].0) {
        let one = union_find_root(&mut parents, pair[0].1);
        let other = union_find_root(&mut parents, pair[1].1);
        parents[one.max(other)] = one.min(other);
    }

    for index in 0..all.len() {
        if let Ok([(_, first), (_, file)]) =
            all.get_disjoint_mut([union_find_root(&mut parents, index), index])
        {
            first.requests.append(&mut file.requests);
        }
    }

    all.into_iter().map(|(name, source)| ServerTrace { name, requests: source.requests })
}

fn union_find_root(parents: &mut [usize], mut index: usize) -> usize {
    while parents[index] != index {
        parents[index] = parents[parents[index]];
        index = parents[index];
    }
    index
}

fn distribute_clients_over_servers(named: Vec<ServerTrace>, count: u16) -> Vec<ServerTrace> {
    let new = |number| ServerTrace { name: format!("server {number}"), requests: Vec::new() };
    let mut servers: Vec<_> = (1..=count).map(new).collect();
    for request in named.into_iter().flat_map(|server| server.requests) {
        servers[usize::from(request.client % count)].requests.push(request);
    }
    servers
}
