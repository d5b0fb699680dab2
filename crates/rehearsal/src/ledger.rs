//! Matches and counts requests for one Fault. The caller passes the time.

use std::sync::Arc;

use apf::classify::{SubjectMatcher, target_matches};
use api::time::MicroTime;
use auth::User;
use auth::request_info::RequestInfo;

use crate::fault::{FaultSpec, FaultStatus, MatchedRequest};
use crate::names::Names;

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

/// A Fault's spec and status.
#[derive(Debug, Default)]
pub(crate) struct FaultLedger {
    pub(crate) spec: FaultSpec,
    pub(crate) names: Names,
    pub(crate) status: FaultStatus,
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
        let target = insight::target(&caller.info);
        stage == self.stage()
            && self.names.admit(&caller.info.name)
            && caller.user_agent.starts_with(&self.spec.user_agent_prefix)
            && self.spec.rules.iter().any(|rule| {
                let mut subjects = rule.subjects.iter().map(SubjectMatcher::new);
                target_matches(rule, &target)
                    && subjects.any(|subject| subject.matches(&user.name, &user.groups))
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
