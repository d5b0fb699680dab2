//! Requests every served path as the anonymous user, an ordinary user and an administrator, and
//! compares the status codes with `data/access.txt`. Change that file only on purpose:
//! `E2E_RECORD_ACCESS=1` rewrites it, and the diff must then be reviewed.
//!
//! The paths are those in `/`, discovery and OpenAPI, and those in `data/access-paths.txt`.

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

/// The methods to try. The last one does not exist.
const METHODS: [&str; 8] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "NOPE"];

/// The users, in the order of the recorded columns. The empty name is the anonymous user.
const SENDERS: [&str; 3] = ["", "alice", "admin"];

/// Additional paths to request, many of them near misses of served ones.
const OTHER_PATHS: &str = include_str!("../../data/access-paths.txt");

/// The paths that anonymous users may read, as in kube-apiserver's `system:public-info-viewer`
/// role.
const PUBLIC: [&str; 5] = ["/healthz", "/livez", "/readyz", "/version", "/version/"];

/// The resources that ordinary users may create: reviews of themselves, which are not stored.
const SELF_REVIEWS: [&str; 3] =
    ["selfsubjectaccessreviews", "selfsubjectreviews", "selfsubjectrulesreviews"];

/// Paths for which kube-apiserver also returns 500 or 503: a path without a resource, a binding
/// that names no pod, and a Service that does not exist.
const FAILING: [&str; 4] = [
    "/api/v1/watch",
    "/api/v1/namespaces/default/bindings",
    "/api/v1/namespaces/default/services/nothing/proxy",
    "/api/v1/namespaces/default/services/nothing/proxy/a/b",
];

const TIMEOUT: Duration = Duration::from_secs(30);

/// The number of concurrent clients.
const WALKERS: usize = 4;

/// The status codes for one path, indexed by method and then by user.
struct PathStatusCodes {
    path: String,
    codes: [[u16; SENDERS.len()]; METHODS.len()],
}

impl PathStatusCodes {
    /// Formats the line for `data/access.txt`, with methods that have equal codes grouped:
    /// `path: METHOD,METHOD 403 403 200 | METHOD 403 403 405`.
    fn write(&self) -> String {
        let mut groups: Vec<(String, [u16; SENDERS.len()])> = Vec::new();
        for (method, codes) in METHODS.iter().zip(&self.codes) {
            match groups.iter_mut().find(|(_, of_group)| of_group == codes) {
                Some((methods, _)) => write!(methods, ",{method}").unwrap(),
                None => groups.push(((*method).to_owned(), *codes)),
            }
        }
        let strings = groups.iter().map(|(methods, [anonymous, alice, admin])| {
            format!("{methods} {anonymous} {alice} {admin}")
        });
        format!("{}: {}\n", self.path, strings.collect::<Vec<_>>().join(" | "))
    }

    fn each(&self) -> impl Iterator<Item = (&'static str, [u16; SENDERS.len()])> {
        METHODS.into_iter().zip(self.codes.iter().copied())
    }
}

/// A client that reuses its connection as long as it can.
struct Walker<'a> {
    target: &'a Target,
    kept: Option<BufReader<Connection>>,
}

impl Walker<'_> {
    /// Requests a path with every method as every user.
    fn line(&mut self, path: &str) -> PathStatusCodes {
        let codes = METHODS.map(|method| SENDERS.map(|sender| self.code(method, path, sender)));
        PathStatusCodes { path: path.to_owned(), codes }
    }

    fn code(&mut self, method: &str, path: &str, sender: &str) -> u16 {
        let call = call(method, path, sender);
        let begin = Deadline::after(TIMEOUT);
        let response = match self.kept.take() {
            // The server may close an idle connection at any time, so retry once on a new one.
            Some(kept) => self.send(kept, &call).or_else(|why| match begin.passed() {
                true => Err(why),
                false => self.send_anew(&call),
            }),
            None => self.send_anew(&call),
        };
        response.unwrap_or_else(|why| panic!("no answer to {method} {path} of {sender:?}: {why}"))
    }

    fn send_anew(&mut self, call: &Call) -> Result<u16, Error> {
        let connection = self.target.address.connect(Timeouts::of_seconds(TIMEOUT.as_secs()))?;
        self.send(BufReader::new(connection), call)
    }

    /// Returns the status code, and keeps the connection if it can be reused.
    fn send(&mut self, mut connection: BufReader<Connection>, call: &Call) -> Result<u16, Error> {
        let bytes = self.target.message(call)?.to_bytes(&self.target.address);
        connection.get_mut().renew(TIMEOUT);
        let sent = connection.get_mut().write_all(&bytes);
        sent.and_then(|()| connection.get_mut().flush()).map_err(io("sending"))?;

        let head = read_head(&mut connection)?;
        let is_streaming = call.path.contains("watch") && head.status == 200;
        let closes = head.header("connection").is_some_and(|value| value == "close");
        if !is_streaming {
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

/// Builds a request. Writes are dry runs.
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

fn strings<'a>(list: &'a Value, field: &'a str) -> impl Iterator<Item = &'a str> {
    list.as_array().unwrap().iter().map(move |item| match field {
        "" => item.as_str().unwrap(),
        field => item[field].as_str().unwrap(),
    })
}

/// The paths of a resource or subresource, naming an object that does not exist.
fn paths_of(group_version: &str, resource: &Value) -> Vec<String> {
    let name = resource["name"].as_str().unwrap();
    let is_namespaced = resource["namespaced"].as_bool().unwrap();
    let scope = if is_namespaced { "/namespaces/default" } else { "" };
    let (plural, subresource) = name.split_once('/').unwrap_or((name, ""));
    let collection = format!("{group_version}{scope}/{plural}");
    if !subresource.is_empty() {
        let path = format!("{collection}/nothing/{subresource}");
        let below = (subresource == "proxy").then(|| format!("{path}/a/b"));
        return [path].into_iter().chain(below).collect();
    }
    let everywhere = is_namespaced.then(|| format!("{group_version}/{plural}"));
    let watched = strings(&resource["verbs"], "").any(|verb| verb == "watch");
    let watch = watched.then(|| format!("{collection}?watch=true&timeoutSeconds=1"));
    let object = format!("{collection}/nothing");
    everywhere.into_iter().chain([collection, object]).chain(watch).collect()
}

/// The paths in the OpenAPI v3 documents, naming objects that do not exist.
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

/// Substitutes values for a path's parameters, such as `{namespace}`.
fn fill_in(path: &str) -> String {
    let segments = path.split('/').map(|segment| match segment {
        "{namespace}" => "default",
        "{path}" => "a/b",
        other if other.starts_with('{') => "nothing",
        other => other,
    });
    segments.collect::<Vec<_>>().join("/")
}

/// All paths from discovery and OpenAPI, plus [`OTHER_PATHS`].
fn paths(server: &Fresh) -> BTreeSet<String> {
    let mut paths: BTreeSet<_> = OTHER_PATHS.lines().map(str::to_owned).collect();
    paths.extend(strings(&get(server, "/")["paths"], "").map(str::to_owned));
    paths.extend(documented(server));

    let mut group_versions = vec!["/api/v1".to_owned()];
    for group in get(server, "/apis")["groups"].as_array().unwrap() {
        let versions = strings(&group["versions"], "groupVersion");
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

fn walk(target: &Target, paths: &BTreeSet<String>) -> Vec<PathStatusCodes> {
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
#[ignore = "slow: requests every path as several users"]
fn access_to_every_path_matches_the_recording() {
    let server = Fresh::start(&[]).unwrap_or_else(|why| panic!("{why}"));
    let lines = walk(server.target(), &paths(&server));
    assert!(lines.len() > 500, "{} paths", lines.len());
    check_rules(&lines);

    let found: String = lines.iter().map(PathStatusCodes::write).collect();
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

/// Checks the invariants that must hold regardless of the recorded file.
fn check_rules(lines: &[PathStatusCodes]) {
    for line in lines {
        let path = line.path.split('?').next().unwrap();
        for (method, [anonymous, alice, admin]) in line.each() {
            let what = format!("{method} {} gets {anonymous} {alice} {admin}", line.path);
            let is_public = method == "GET" && PUBLIC.contains(&path);
            assert!(is_public || anonymous >= 400, "everybody may: {what}");
            let is_self_review = SELF_REVIEWS.iter().any(|review| path.ends_with(review));
            let changes = !matches!(method, "GET" | "HEAD");
            assert!(
                is_self_review || !changes || alice >= 400,
                "an ordinary user changes something: {what}"
            );
            assert!(anonymous != 401 && alice != 401, "{what}");
            let fails = [anonymous, alice, admin].iter().any(|code| *code >= 500);
            assert!(!fails || FAILING.contains(&path), "the server's fault: {what}");
        }
    }
}
