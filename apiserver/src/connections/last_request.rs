//! Caches a connection's last classification: the next request usually has the same user and flow.

use std::sync::Arc;

use apf::controller::{Classification, Precedent};
use auth::User;
use parking_lot::Mutex;

use super::classified_headers::ClassifiedHeaders;

/// How the last request of a connection was classified, if there was one.
#[derive(Debug, Default)]
pub struct LastRequest(Mutex<Option<Classified>>);

#[derive(Debug)]
struct Classified {
    /// Shared by requests with the same credential, so it is compared by pointer.
    user: Arc<User>,
    precedent: Precedent,
    headers: Arc<ClassifiedHeaders>,
}

impl LastRequest {
    /// The cached classification, if the last request was from the same user.
    pub(crate) fn precedent_for(&self, user: &Arc<User>) -> Option<Precedent> {
        let last = self.0.lock();
        last.as_ref().filter(|last| Arc::ptr_eq(&last.user, user)).map(|last| last.precedent)
    }

    /// Caches a request's classification, and returns its initial response headers.
    pub(crate) fn note(&self, user: &Arc<User>, now: &Classification) -> Arc<ClassifiedHeaders> {
        let precedent = now.precedent();
        let mut last = self.0.lock();
        let last = match &mut *last {
            Some(last) if last.precedent.is_classified_as(&precedent) => last,
            other => {
                let headers = Arc::new(ClassifiedHeaders::of(now));
                other.insert(Classified { user: Arc::clone(user), precedent, headers })
            }
        };
        last.precedent = precedent;
        if !Arc::ptr_eq(&last.user, user) {
            last.user = Arc::clone(user);
        }
        Arc::clone(&last.headers)
    }
}

#[cfg(test)]
#[expect(deprecated, reason = "tests may assume the default Kubernetes version")]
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
    fn classification_is_not_reused_for_another_user() {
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
    fn flows_of_one_flow_schema_share_their_headers_and_not_their_precedent() {
        let controller = FlowController::new(Options::default(), &SystemClock);
        let schemas = apf::bootstrap::flow_schemas().map(|object| Arc::new(object.build()));
        let levels = apf::bootstrap::priority_levels().map(|object| Arc::new(object.build()));
        drop(controller.digest(schemas.collect(), levels.collect()));
        let last = LastRequest::default();
        let [alice, bob] = ["alice", "bob"].map(|name| {
            let groups = vec!["system:authenticated".to_owned()];
            let user = Arc::new(User { groups, ..User::new(name) });
            let headers = last.note(&user, &classified(&controller, &user));
            (headers, last.precedent_for(&user).unwrap())
        });
        assert!(Arc::ptr_eq(&alice.0, &bob.0));
        assert_ne!(alice.1, bob.1);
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
            assert_eq!(headers.uids().next().unwrap().1, uid);
        }
    }
}
