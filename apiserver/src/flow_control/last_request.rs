//! What a connection remembers of its last request: the next one mostly has the same user and flow.

use std::sync::Arc;

use apf::controller::{Classification, Precedent};
use auth::User;
use http::{HeaderName, HeaderValue};
use parking_lot::Mutex;

const FLOW_SCHEMA_UID: HeaderName = HeaderName::from_static("x-kubernetes-pf-flowschema-uid");
const PRIORITY_LEVEL_UID: HeaderName = HeaderName::from_static("x-kubernetes-pf-prioritylevel-uid");

/// The headers that tell a client how its request was classified.
pub type ClassificationHeaders = Arc<[(HeaderName, HeaderValue)]>;

/// How the last request of a connection was classified, if there was one.
#[derive(Debug, Default)]
pub struct LastRequest(Mutex<Option<Classified>>);

#[derive(Debug)]
struct Classified {
    /// Requests with the same credential share it, so that it is known by its address.
    user: Arc<User>,
    precedent: Precedent,
    headers: ClassificationHeaders,
}

impl LastRequest {
    /// What it says about the next request, if that is the same user's.
    pub(super) fn precedent_for(&self, user: &Arc<User>) -> Option<Precedent> {
        let last = self.0.lock();
        last.as_ref().filter(|last| Arc::ptr_eq(&last.user, user)).map(|last| last.precedent)
    }

    /// Makes a request the last one, and gives the headers for its answer.
    pub(super) fn note(&self, user: &Arc<User>, now: &Classification) -> ClassificationHeaders {
        let precedent = now.precedent();
        let mut last = self.0.lock();
        let last = match &mut *last {
            Some(last) if last.precedent == precedent && Arc::ptr_eq(&last.user, user) => last,
            other => other.insert(Classified {
                user: Arc::clone(user),
                precedent,
                headers: headers(now),
            }),
        };
        Arc::clone(&last.headers)
    }
}

fn headers(classification: &Classification) -> ClassificationHeaders {
    let uids = [
        (FLOW_SCHEMA_UID, classification.flow_schema_uid()),
        (PRIORITY_LEVEL_UID, classification.priority_level_uid()),
    ];
    uids.into_iter().filter_map(|(name, uid)| Some((name, uid.try_into().ok()?))).collect()
}

#[cfg(test)]
mod tests {
    use apf::controller::{FlowController, Options};
    use apf::digest::{RequestDigest, Target};
    use api::time::SystemClock;

    use super::*;

    fn classified(controller: &FlowController, user: &User) -> Classification {
        let target = Target::NonResource { verb: "get", path: "/version" };
        let digest = RequestDigest { user_name: &user.name, groups: &user.groups, target };
        controller.classify(&digest).unwrap()
    }

    #[test]
    fn what_one_user_asked_says_nothing_about_another() {
        let controller = FlowController::new(Options::default(), &SystemClock);
        let [alice, bob] = ["alice", "bob"].map(|name| Arc::new(User::new(name)));
        let last = LastRequest::default();
        for (user, other) in [(&alice, &bob), (&bob, &alice)] {
            let classification = classified(&controller, user);
            last.note(user, &classification);
            assert_eq!(last.precedent_for(user), Some(classification.precedent()));
            assert_eq!(last.precedent_for(other), None);
        }
    }

    #[test]
    fn headers_follow_the_configuration() {
        let controller = FlowController::new(Options::default(), &SystemClock);
        let (last, alice) = (LastRequest::default(), Arc::new(User::new("alice")));
        for uid in ["first", "second"] {
            let schemas = apf::bootstrap::flow_schemas().map(|object| {
                let mut object = object.build();
                uid.clone_into(&mut object.metadata.uid);
                Arc::new(object)
            });
            let levels = apf::bootstrap::priority_levels().map(|object| Arc::new(object.build()));
            drop(controller.digest(schemas.collect(), levels.collect()));
            let headers = last.note(&alice, &classified(&controller, &alice));
            assert_eq!(headers[0], (FLOW_SCHEMA_UID, HeaderValue::from_static(uid)));
        }
    }
}
