//! Matches and counts requests for one Fault, and remembers the versions that it has expired. The
//! caller passes the time.

use std::collections::BTreeMap;
use std::sync::Arc;

use apf::classify::{SubjectMatcher, target_matches};
use api::time::MicroTime;
use auth::User;
use auth::request_info::RequestInfo;
use storage::Revision;

use crate::fault::{FaultSpec, FaultStatus, MatchedRequest};

const REQUESTS_KEPT: usize = 100;
const URI_BYTES_MAX: usize = 256;

/// The attributes of a request that Faults match on.
#[derive(Debug, Clone)]
pub struct Caller {
    /// The user, after impersonation.
    pub user: Arc<User>,
    /// The verb, and the resource or path.
    pub info: Arc<RequestInfo>,
    /// The header `User-Agent`.
    pub user_agent: String,
    /// The path and the query.
    pub uri: String,
}

/// The point in the request pipeline at which a Fault applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Before the request reaches API Priority and Fairness. Injected 429s apply here, except with
    /// `afterCommit`.
    Admission,
    /// After authorization. All other actions apply here, except `watch` and `occupy`.
    Authorized,
    /// While a watch is open.
    Watching,
}

/// A user's watches of one resource, in any namespace and API version.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct WatchedResource {
    user: String,
    group: String,
    resource: String,
}

/// The objects of a resource that a list or watch covers. An empty text stands for all.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct WatchScope {
    namespace: String,
    name: String,
}

impl WatchScope {
    fn of(caller: &Caller) -> Self {
        Self { namespace: caller.info.namespace.clone(), name: caller.info.name.clone() }
    }

    fn includes(&self, other: &Self) -> bool {
        (self.namespace.is_empty() || self.namespace == other.namespace)
            && (self.name.is_empty() || self.name == other.name)
    }
}

/// A Fault's spec and status.
#[derive(Debug, Default)]
pub(crate) struct FaultLedger {
    pub(crate) spec: FaultSpec,
    pub(crate) status: FaultStatus,
    /// The newest resource version that a watch cannot resume from, until its user lists again.
    expired: BTreeMap<WatchedResource, BTreeMap<WatchScope, Revision>>,
}

impl FaultLedger {
    fn stage(&self) -> Stage {
        let is_429 = self.spec.respond.as_ref().is_some_and(|respond| respond.code == 429);
        if self.spec.watch.is_some() {
            Stage::Watching
        } else if is_429 && self.spec.after_commit != Some(true) {
            Stage::Admission
        } else {
            Stage::Authorized
        }
    }

    pub(crate) fn matches(&self, stage: Stage, caller: &Caller) -> bool {
        let user = &caller.user;
        let target = caller.info.flow_control_target();
        let names = &self.spec.resource_names;
        stage == self.stage()
            && (names.is_empty() || names.iter().any(|name| *name == caller.info.name))
            && self.matches_user_agent(caller)
            && self.spec.rules.iter().any(|rule| {
                let mut subjects = rule.subjects.iter().map(SubjectMatcher::new);
                target_matches(rule, &target)
                    && subjects.any(|subject| subject.matches(&user.name, &user.groups))
            })
    }

    fn matches_user_agent(&self, caller: &Caller) -> bool {
        caller.user_agent.starts_with(&self.spec.user_agent_prefix)
    }

    /// Notes that the Fault has ended the caller's watch with a 410, at the version `reached`.
    pub(crate) fn expire(&mut self, caller: &Caller, reached: Revision) {
        if let Some(watched) = self.watched_resource(caller) {
            let scopes = self.expired.entry(watched).or_default();
            let expired = scopes.entry(WatchScope::of(caller)).or_insert(reached);
            *expired = reached.max(*expired);
        }
    }

    /// Whether the caller must list again before it can watch from `version`.
    pub(crate) fn has_expired(&self, caller: &Caller, version: Revision) -> bool {
        let scopes = self.watched_resource(caller).and_then(|watched| self.expired.get(&watched));
        let expired = scopes.and_then(|scopes| scopes.get(&WatchScope::of(caller)));
        expired.is_some_and(|expired| version <= *expired)
    }

    /// Lets the caller watch what it has listed from any version again. On an idle server, its new
    /// list has the very version that had expired.
    pub(crate) fn note_list(&mut self, caller: &Caller) {
        if let Some(watched) = self.watched_resource(caller)
            && let Some(scopes) = self.expired.get_mut(&watched)
        {
            let listed = WatchScope::of(caller);
            scopes.retain(|scope, _| !listed.includes(scope));
        }
    }

    /// `None` for another client of the same user, such as the test itself. Its watches go on, and
    /// its lists do not count.
    fn watched_resource(&self, caller: &Caller) -> Option<WatchedResource> {
        self.matches_user_agent(caller).then(|| WatchedResource {
            user: caller.user.name.clone(),
            group: caller.info.api_group.clone(),
            resource: caller.info.resource.clone(),
        })
    }

    /// Counts a request that matches. Returns whether the Fault fires for it.
    pub(crate) fn count(&mut self, caller: &Caller, time: MicroTime) -> bool {
        let Self { spec, status, .. } = self;
        status.matched += 1;
        let fired = status.matched > spec.skip.unwrap_or(0)
            && spec.times.is_none_or(|times| status.fired < times);
        status.fired += i64::from(fired);
        if status.requests.len() == REQUESTS_KEPT {
            status.requests.remove(0);
        }
        let uri = caller.uri[..caller.uri.floor_char_boundary(URI_BYTES_MAX)].to_owned();
        let user = caller.user.name.clone();
        let verb = caller.info.verb.clone();
        status.requests.push(MatchedRequest { time, user, verb, uri, fired });
        fired
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn caller(user: &str, path: &str, user_agent: &str) -> Caller {
        Caller {
            user: Arc::new(User { name: user.to_owned(), ..User::default() }),
            info: Arc::new(RequestInfo::resolve("GET", path, None).unwrap()),
            user_agent: user_agent.to_owned(),
            uri: path.to_owned(),
        }
    }

    fn ledger() -> FaultLedger {
        let spec = json!({"skip": 1, "times": 2, "userAgentPrefix": "mine/", "respond": {"code": 429},
            "rules": [{"subjects": [{"kind": "User", "user": {"name": "a"}}], "resourceRules": [
                {"verbs": ["list"], "apiGroups": [""], "resources": ["pods"], "clusterScope": true}]}]});
        FaultLedger { spec: serde_json::from_value(spec).unwrap(), ..FaultLedger::default() }
    }

    #[test]
    fn user_request_agent_and_stage_must_all_match() {
        let matches =
            |stage, user, path, agent| ledger().matches(stage, &caller(user, path, agent));
        assert!(matches(Stage::Admission, "a", "/api/v1/pods", "mine/1"));
        assert!(!matches(Stage::Authorized, "a", "/api/v1/pods", "mine/1"));
        assert!(!matches(Stage::Admission, "b", "/api/v1/pods", "mine/1"));
        assert!(!matches(Stage::Admission, "a", "/api/v1/nodes", "mine/1"));
        assert!(!matches(Stage::Admission, "a", "/api/v1/pods", "other"));
    }

    #[test]
    fn a_version_expires_for_one_client_and_one_resource() {
        let mut ledger = ledger();
        let client = caller("a", "/api/v1/namespaces/x/events", "mine/1");
        ledger.expire(&client, Revision(7));
        ledger.expire(&client, Revision(3));

        for other in [
            caller("b", "/api/v1/namespaces/x/events", "mine/1"),
            caller("a", "/api/v1/namespaces/x/pods", "mine/1"),
            caller("a", "/apis/events.k8s.io/v1/namespaces/x/events", "mine/1"),
            caller("a", "/api/v1/namespaces/x/events", "other"),
        ] {
            assert!(!ledger.has_expired(&other, Revision(7)), "{other:?}");
            ledger.note_list(&other);
        }

        let expired = [6, 7, 8].map(|at| ledger.has_expired(&client, Revision(at)));
        assert_eq!(expired, [true, true, false]);
        ledger.note_list(&client);
        assert!(!ledger.has_expired(&client, Revision(7)));
    }

    #[test]
    fn an_expiry_has_the_scope_of_its_watch_and_ends_with_a_list_that_includes_it() {
        let scopes = ["", "namespaces/x/", "namespaces/y/"].map(|it| format!("/api/v1/{it}pods"));
        let names = ["a", "b"].map(|name| format!("/api/v1/namespaces/x/pods/{name}"));
        let callers =
            Vec::from_iter(scopes.iter().chain(&names).map(|it| caller("a", it, "mine/1")));

        // The index of a watch in `callers`, and those of the lists that end its expiry.
        for (watch, ending) in [(0, &[0][..]), (1, &[0, 1]), (3, &[0, 1, 3])] {
            for (index, other) in callers.iter().enumerate() {
                let mut ledger = ledger();
                ledger.expire(&callers[watch], Revision(7));
                assert_eq!(ledger.has_expired(other, Revision(7)), index == watch, "{other:?}");
                ledger.note_list(other);
                let has_ended = !ledger.has_expired(&callers[watch], Revision(7));
                assert_eq!(has_ended, ending.contains(&index), "{watch} after {other:?}");
            }
        }
    }

    #[test]
    fn a_fault_skips_then_fires_the_set_times_and_keeps_the_last_requests() {
        let mut ledger = ledger();
        let caller = caller("a", "/api/v1/pods", "");
        let fired: Vec<_> = (0..103).map(|_| ledger.count(&caller, MicroTime::default())).collect();
        assert_eq!(fired[..5], [false, true, true, false, false]);
        let status = ledger.status;
        assert_eq!((status.matched, status.fired, status.requests.len()), (103, 2, 100));
        assert!(status.requests.iter().all(|request| !request.fired));
    }
}
