//! Every path that the server serves, and what nobody in particular, an ordinary user and an
//! administrator get there: compared with `data/access.txt`, which is the review of them and changes
//! only on purpose (`E2E_RECORD_ACCESS=1` writes it anew; then read what has changed).
//!
//! The server is the one that `$APISERVER_BINARY` names, or else it is built.

#![expect(clippy::unwrap_used, clippy::panic, reason = "all of this is tests")]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::{BufReader, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use e2e::Error;
use e2e::binary::home;
use e2e::case::{Body, Call, Sender};
use e2e::clock::Deadline;
use e2e::fresh::Fresh;
use e2e::http::{BodyReader, Connection, Timeouts, read_head};
use e2e::target::Target;
use parking_lot::Mutex;
use serde_json::Value;

/// The last is no method that anybody knows.
const METHODS: [&str; 8] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "NOPE"];

/// Whom the columns of the record are of, in its order.
const SENDERS: [&str; 3] = ["", "alice", "admin"];

/// Paths that no document lists: beside those that are served, so as to be taken for them or not.
const OTHER_PATHS: &str = include_str!("../data/access-paths.txt");

/// What nobody in particular may read, as by kube-apiserver's role `system:public-info-viewer`.
const PUBLIC: [&str; 5] = ["/healthz", "/livez", "/readyz", "/version", "/version/"];

/// What ordinary users may send: questions about themselves, which store nothing.
const QUESTIONS: [&str; 3] =
    ["selfsubjectaccessreviews", "selfsubjectreviews", "selfsubjectrulesreviews"];

/// Where kube-apiserver answers with 500, or 503, as well: a path without a resource, a binding that
/// names no pod, and services that are not there.
const FAILING: [&str; 4] = [
    "/api/v1/watch",
    "/api/v1/namespaces/default/bindings",
    "/api/v1/namespaces/default/services/nothing/proxy",
    "/api/v1/namespaces/default/services/nothing/proxy/a/b",
];

/// How long an answer may take.
const PATIENCE: Duration = Duration::from_secs(30);

/// How many walk at a time.
const WALKERS: usize = 4;

/// The answers' codes for one path: by method, then by sender.
struct Line {
    path: String,
    codes: [[u16; SENDERS.len()]; METHODS.len()],
}

impl Line {
    /// `path: METHOD,METHOD 403 403 200 | METHOD 403 403 405`
    fn write(&self) -> String {
        let mut groups: Vec<(String, [u16; SENDERS.len()])> = Vec::new();
        for (method, codes) in METHODS.iter().zip(&self.codes) {
            match groups.iter_mut().find(|(_, of_group)| of_group == codes) {
                Some((methods, _)) => write!(methods, ",{method}").unwrap(),
                None => groups.push(((*method).to_owned(), *codes)),
            }
        }
        let texts = groups
            .iter()
            .map(|(methods, [nobody, alice, admin])| format!("{methods} {nobody} {alice} {admin}"));
        format!("{}: {}\n", self.path, texts.collect::<Vec<_>>().join(" | "))
    }

    fn each(&self) -> impl Iterator<Item = (&'static str, [u16; SENDERS.len()])> {
        METHODS.into_iter().zip(self.codes.iter().copied())
    }
}

/// Sends requests, on one connection as long as it lasts.
struct Walker<'a> {
    target: &'a Target,
    kept: Option<BufReader<Connection>>,
}

impl Walker<'_> {
    /// What everybody gets on a path, with every method.
    fn line(&mut self, path: &str) -> Line {
        let codes = METHODS.map(|method| SENDERS.map(|sender| self.code(method, path, sender)));
        Line { path: path.to_owned(), codes }
    }

    fn code(&mut self, method: &str, path: &str, sender: &str) -> u16 {
        let call = call(method, path, sender);
        let begin = Deadline::after(PATIENCE);
        let answer = match self.kept.take() {
            // A server may close a kept connection at any time; a new one it has to answer on.
            Some(kept) => self.send(kept, &call).or_else(|why| match begin.passed() {
                true => Err(why),
                false => self.send_anew(&call),
            }),
            None => self.send_anew(&call),
        };
        answer.unwrap_or_else(|why| panic!("no answer to {method} {path} of {sender:?}: {why}"))
    }

    fn send_anew(&mut self, call: &Call) -> Result<u16, Error> {
        let connection = self.target.address.connect(Timeouts::of_seconds(PATIENCE.as_secs()))?;
        self.send(BufReader::new(connection), call)
    }

    /// The code of the answer; the connection is kept where it can be.
    fn send(&mut self, mut connection: BufReader<Connection>, call: &Call) -> Result<u16, Error> {
        let bytes = self.target.message(call)?.to_bytes(&self.target.address);
        connection.get_mut().renew(PATIENCE);
        let sent = connection.get_mut().write_all(&bytes);
        sent.and_then(|()| connection.get_mut().flush()).map_err(io("sending"))?;
        let head = read_head(&mut connection)?;
        let goes_on = call.path.contains("watch") && head.status == 200;
        let closes = head.header("connection").is_some_and(|value| value == "close");
        if !goes_on {
            let mut body = BodyReader::new(&mut connection, &head, &call.method)?;
            std::io::copy(&mut body, &mut std::io::sink()).map_err(io("reading"))?;
            self.kept = (!closes).then_some(connection);
        }
        Ok(head.status)
    }
}

fn io(doing: &'static str) -> impl Fn(std::io::Error) -> Error {
    move |source| Error::Io { doing, source }
}

/// A request that changes nothing.
fn call(method: &str, path: &str, sender: &str) -> Call {
    let sender = match sender {
        "" => Sender::Anonymous,
        name => Sender::Named(name.to_owned()),
    };
    let call = Call::of(method, path).sent_by(sender);
    if !matches!(method, "POST" | "PUT" | "PATCH" | "DELETE") {
        return call;
    }
    let joined = if path.contains('?') { '&' } else { '?' };
    let call = Call { path: format!("{path}{joined}dryRun=All"), ..call };
    let media_type = match method {
        "DELETE" => return call,
        "PATCH" => "application/merge-patch+json",
        _ => "application/json",
    };
    call.with_header("Content-Type", media_type).with_body(Body::Text("{}".to_owned()))
}

fn get(server: &Fresh, path: &str) -> Value {
    let (code, value) = server.call(&Call::of("GET", path)).unwrap();
    assert_eq!(code, 200, "{path}");
    value
}

fn texts<'a>(list: &'a Value, member: &'a str) -> impl Iterator<Item = &'a str> {
    list.as_array().unwrap().iter().map(move |item| match member {
        "" => item.as_str().unwrap(),
        member => item[member].as_str().unwrap(),
    })
}

/// The paths of a resource or subresource; of an object that is not there.
fn paths_of(group_version: &str, resource: &Value) -> Vec<String> {
    let name = resource["name"].as_str().unwrap();
    let is_namespaced = resource["namespaced"].as_bool().unwrap();
    let place = if is_namespaced { "/namespaces/default" } else { "" };
    let (plural, subresource) = name.split_once('/').unwrap_or((name, ""));
    let collection = format!("{group_version}{place}/{plural}");
    if !subresource.is_empty() {
        let path = format!("{collection}/nothing/{subresource}");
        let below = (subresource == "proxy").then(|| format!("{path}/a/b"));
        return [path].into_iter().chain(below).collect();
    }
    let everywhere = is_namespaced.then(|| format!("{group_version}/{plural}"));
    let watched = texts(&resource["verbs"], "").any(|verb| verb == "watch");
    let watch = watched.then(|| format!("{collection}?watch=true&timeoutSeconds=1"));
    let object = format!("{collection}/nothing");
    everywhere.into_iter().chain([collection, object]).chain(watch).collect()
}

/// The paths of the documents that clients are made from; of objects that are not there.
fn documented(server: &Fresh) -> impl Iterator<Item = String> {
    let index = get(server, "/openapi/v3");
    let documents: Vec<_> = index["paths"].as_object().unwrap().values().cloned().collect();
    documents.into_iter().flat_map(|document| {
        let url = document["serverRelativeURL"].as_str().unwrap();
        let document = get(server, url);
        let paths: Vec<_> = document["paths"].as_object().unwrap().keys().cloned().collect();
        paths.into_iter().map(|path| fill_in(&path))
    })
}

/// A path with values for its parameters, such as `{namespace}`.
fn fill_in(path: &str) -> String {
    let segments = path.split('/').map(|segment| match segment {
        "{namespace}" => "default",
        "{path}" => "a/b",
        other if other.starts_with('{') => "nothing",
        other => other,
    });
    segments.collect::<Vec<_>>().join("/")
}

/// All paths: those that the server tells of, in order, and [`OTHER_PATHS`].
fn paths(server: &Fresh) -> BTreeSet<String> {
    let mut paths: BTreeSet<_> = OTHER_PATHS.lines().map(str::to_owned).collect();
    paths.extend(texts(&get(server, "/")["paths"], "").map(str::to_owned));
    paths.extend(documented(server));
    let mut group_versions = vec!["/api/v1".to_owned()];
    for group in get(server, "/apis")["groups"].as_array().unwrap() {
        let versions = texts(&group["versions"], "groupVersion");
        group_versions.extend(versions.map(|version| format!("/apis/{version}")));
    }
    for group_version in group_versions {
        for resource in get(server, &group_version)["resources"].as_array().unwrap() {
            paths.extend(paths_of(&group_version, resource));
        }
        paths.insert(group_version);
    }
    paths
}

fn walk(target: &Target, paths: &BTreeSet<String>) -> Vec<Line> {
    let left = Mutex::new(paths.iter());
    let lines = std::thread::scope(|scope| {
        let walk = || {
            let mut walker = Walker { target, kept: None };
            let next = || left.lock().next();
            std::iter::from_fn(next).map(|path| walker.line(path)).collect::<Vec<_>>()
        };
        let walks: Vec<_> = (0..WALKERS).map(|_| scope.spawn(walk)).collect();
        walks.into_iter().flat_map(|walk| walk.join().unwrap()).collect::<Vec<_>>()
    });
    let mut by_path: BTreeMap<_, _> =
        lines.into_iter().map(|line| (line.path.clone(), line)).collect();
    paths.iter().map(|path| by_path.remove(path).unwrap()).collect()
}

fn record() -> PathBuf {
    home().join("data/access.txt")
}

#[test]
fn everybody_gets_what_is_recorded_on_every_path() {
    let server = Fresh::start(&[]).unwrap_or_else(|why| panic!("{why}"));
    let lines = walk(server.target(), &paths(&server));
    assert!(lines.len() > 500, "{} paths", lines.len());
    check_rules(&lines);
    let found: String = lines.iter().map(Line::write).collect();
    if std::env::var_os("E2E_RECORD_ACCESS").is_some() {
        std::fs::write(record(), found).unwrap();
        return;
    }
    let recorded = std::fs::read_to_string(record()).unwrap();
    let diff = similar::TextDiff::from_lines(&recorded, &found);
    assert!(
        recorded == found,
        "who gets what has changed; if that is meant, see the start of this file\n{}",
        diff.unified_diff().context_radius(0)
    );
}

/// What holds whatever is recorded.
fn check_rules(lines: &[Line]) {
    for line in lines {
        let path = line.path.split('?').next().unwrap();
        for (method, [nobody, alice, admin]) in line.each() {
            let what = format!("{method} {} gets {nobody} {alice} {admin}", line.path);
            let is_public = method == "GET" && PUBLIC.contains(&path);
            assert!(is_public || nobody >= 400, "everybody may: {what}");
            let asks = QUESTIONS.iter().any(|question| path.ends_with(question));
            let changes = !matches!(method, "GET" | "HEAD");
            assert!(asks || !changes || alice >= 400, "an ordinary user changes something: {what}");
            assert!(nobody != 401 && alice != 401, "{what}");
            let fails = [nobody, alice, admin].iter().any(|code| *code >= 500);
            assert!(!fails || FAILING.contains(&path), "the server's fault: {what}");
        }
    }
}
