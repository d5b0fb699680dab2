//! Lets synchronous checks use an authorizer that calls a webhook, without blocking a thread.
//!
//! Impersonation, escalation prevention and CEL check permissions in the middle of synchronous
//! code. [`Deferred::settle`] runs such a check, records each permission that it asks for (a
//! question), and provisionally allows it. It then awaits the real decisions, and repeats the check
//! until a run has used only real decisions.

use std::collections::BTreeMap;
use std::future::ready;
use std::pin::Pin;

use parking_lot::Mutex;

use super::{Attributes, Authorization, Authorizer, Decision, ResourceTarget, Target, UserRules};
use crate::user::User;

/// An authorization decision, with the error of a webhook that failed while it was made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// The decision.
    pub authorization: Authorization,
    /// Why a webhook gave no decision.
    pub failure: Option<String>,
}

impl Verdict {
    /// Discards `failure` if the request is allowed anyway.
    #[must_use]
    pub fn new(authorization: Authorization, failure: Option<String>) -> Self {
        Self { failure: failure.filter(|_| !authorization.is_allowed()), authorization }
    }
}

/// An authorizer whose decisions may need a call to another server.
pub trait RemoteAuthorizer: Send + Sync {
    /// Decides on one request.
    fn decide<'a>(
        &'a self,
        attributes: &'a Attributes<'a>,
    ) -> Pin<Box<dyn Future<Output = Verdict> + Send + 'a>>;
}

/// Decides on one request, and waits for a webhook if the authorizer has one.
pub async fn decide(authorizer: &dyn Authorizer, attributes: &Attributes<'_>) -> Verdict {
    match authorizer.remote() {
        Some(remote) => remote.decide(attributes).await,
        None => Verdict::new(authorizer.authorize(attributes), None),
    }
}

/// The authorizer for some of the checks of one request. It keeps each decision, so that these
/// checks ask a webhook about a permission only once.
pub struct Deferred<'a> {
    authorizer: &'a dyn Authorizer,
    state: Mutex<DeferredState>,
}

#[derive(Default)]
struct DeferredState {
    /// The users of the questions. A question holds only an index, because a user can be large.
    users: Vec<User>,
    decided: BTreeMap<Question, Verdict>,
    /// The undecided questions of the current run, in order; `None` between runs.
    open: Option<Vec<Question>>,
}

/// A permission that a check has asked for: an owned copy of [`Attributes`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Question {
    user: usize,
    verb: String,
    /// The path, or the fields of a [`ResourceTarget`].
    target: Vec<String>,
}

impl<'a> Deferred<'a> {
    /// Wraps an authorizer. If its `remote` is `None`, each check runs once and nothing is
    /// recorded.
    #[must_use]
    pub fn new(authorizer: &'a dyn Authorizer) -> Self {
        Self { authorizer, state: Mutex::default() }
    }

    /// Runs `check` until it has used only real decisions, and returns the last result. The check
    /// must have no side effects, because the earlier runs are based on assumed decisions.
    pub async fn settle<T>(&self, mut check: impl FnMut(&Self) -> T) -> T {
        self.settle_async(|| ready(check(self))).await
    }

    /// Like [`Self::settle`], for an asynchronous check, such as one that waits for CPU time.
    pub async fn settle_async<F: Future>(&self, mut check: impl FnMut() -> F) -> F::Output {
        let Some(remote) = self.authorizer.remote() else { return check().await };
        loop {
            self.state.lock().open = Some(Vec::new());
            let open = {
                let result = check().await;
                match self.state.lock().open.take().filter(|open| !open.is_empty()) {
                    Some(open) => open,
                    None => return result,
                }
            };

            // The run assumed that everything is allowed. After a denial, the check may take
            // another path, so the remaining questions are not sent.
            for question in open {
                if !Box::pin(self.ask(remote, question)).await {
                    break;
                }
            }
        }
    }

    /// Gets and records the decision on a question, and returns whether it is allowed. A repeated
    /// question returns `true`, because the caller would have stopped at its denial.
    async fn ask(&self, remote: &dyn RemoteAuthorizer, question: Question) -> bool {
        if self.state.lock().decided.contains_key(&question) {
            return true;
        }
        let user = self.state.lock().users[question.user].clone();
        let verdict = remote.decide(&question.attributes(&user)).await;
        let is_allowed = verdict.authorization.is_allowed();
        self.state.lock().decided.insert(question, verdict);
        is_allowed
    }

    /// Returns the decision on a request. If the authorizer may call a webhook and the decision is
    /// not known yet, the request is provisionally allowed inside `settle`, and denied outside it.
    pub fn verdict(&self, attributes: &Attributes<'_>) -> Verdict {
        if self.authorizer.remote().is_none() {
            return Verdict::new(self.authorizer.authorize(attributes), None);
        }

        let mut state = self.state.lock();
        let question = state.question(attributes);
        if let Some(verdict) = state.decided.get(&question) {
            return verdict.clone();
        }

        let decision = state.open.as_mut().map_or(Decision::Deny, |open| {
            open.push(question);
            Decision::Allow
        });
        Verdict::new(Authorization { decision, ..Authorization::NO_OPINION }, None)
    }
}

impl Authorizer for Deferred<'_> {
    fn authorize(&self, attributes: &Attributes<'_>) -> Authorization {
        self.verdict(attributes).authorization
    }

    fn rules_for(&self, user: &User, namespace: &str) -> UserRules {
        self.authorizer.rules_for(user, namespace)
    }
}

impl DeferredState {
    fn question(&mut self, Attributes { user, verb, target }: &Attributes<'_>) -> Question {
        let user = self.users.iter().position(|known| known == *user).unwrap_or_else(|| {
            self.users.push((*user).clone());
            self.users.len() - 1
        });

        let target = match *target {
            Target::NonResource { path } => vec![path],
            Target::Resource(it) => vec![
                it.group,
                it.version,
                it.resource,
                it.subresource,
                it.namespace,
                it.name,
                it.field_selector,
                it.label_selector,
            ],
        };
        let target = target.into_iter().map(str::to_owned).collect();
        Question { user, verb: (*verb).to_owned(), target }
    }
}

impl Question {
    fn attributes<'a>(&'a self, user: &'a User) -> Attributes<'a> {
        let target = match &self.target[..] {
            [group, version, resource, subresource, namespace, name, fields, labels] => {
                Target::Resource(ResourceTarget {
                    group,
                    version,
                    resource,
                    subresource,
                    namespace,
                    name,
                    field_selector: fields,
                    label_selector: labels,
                })
            }
            path => Target::NonResource { path: path.first().map_or("", String::as_str) },
        };
        Attributes { user, verb: &self.verb, target }
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    /// Allows the verbs that begin with `y`, and records every verb that it is asked about.
    #[derive(Default)]
    struct Webhook(Mutex<Vec<String>>);

    impl Authorizer for Webhook {
        fn authorize(&self, _: &Attributes<'_>) -> Authorization {
            panic!("a remote authorizer is never asked synchronously")
        }

        fn rules_for(&self, _: &User, _: &str) -> UserRules {
            UserRules::default()
        }

        fn remote(&self) -> Option<&dyn RemoteAuthorizer> {
            Some(self)
        }
    }

    impl RemoteAuthorizer for Webhook {
        fn decide<'a>(
            &'a self,
            attributes: &'a Attributes<'a>,
        ) -> Pin<Box<dyn Future<Output = Verdict> + Send + 'a>> {
            self.0.lock().push(attributes.verb.to_owned());
            let allows = attributes.verb.starts_with('y');
            let decided = if allows { Authorization::ALLOW } else { Authorization::NO_OPINION };
            Box::pin(ready(Verdict::new(decided, None)))
        }
    }

    fn may(authorizer: &Deferred<'_>, verb: &str) -> bool {
        let user = User::new("a");
        let target = Target::NonResource { path: "/" };
        authorizer.authorize(&Attributes { user: &user, verb, target }).is_allowed()
    }

    /// The result, how often the check ran, and the questions that reached the webhook.
    fn settled(check: impl Fn(&Deferred<'_>) -> bool) -> (bool, usize, Vec<String>) {
        let webhook = Webhook::default();
        let mut runs = 0;
        let deferred = Deferred::new(&webhook);
        let counted = |authorizer: &Deferred<'_>| {
            runs += 1;
            check(authorizer)
        };
        let mut context = Context::from_waker(Waker::noop());
        let polled = Box::pin(deferred.settle(counted)).as_mut().poll(&mut context);
        let Poll::Ready(result) = polled else { panic!("nothing waits") };
        (result, runs, webhook.0.lock().clone())
    }

    #[test]
    fn the_webhook_gets_only_the_questions_of_the_real_run() {
        let (result, _, asked) = settled(|it| {
            (may(it, "y1") && may(it, "n2") && may(it, "y3")) || (may(it, "y1") && may(it, "n4"))
        });
        assert_eq!((result, asked.join(" ")), (false, "y1 n2 n4".to_owned()));
    }

    #[test]
    fn a_thousand_allowed_questions_take_two_runs() {
        let (result, runs, asked) =
            settled(|it| (0..2000).all(|number| may(it, &format!("y{}", number / 2))));
        assert_eq!((result, runs, asked.len()), (true, 2, 1000));
    }

    #[test]
    fn a_question_outside_a_check_is_denied() {
        assert!(!may(&Deferred::new(&Webhook::default()), "y"));
    }
}
