//! Splits each rule into *selectors* of one subject and one clause, and builds their users.

use apf::classify::SubjectMatcher;
use api::flowcontrol::v1::FlowSchema;
use auth::User;
use auth::user::{ANONYMOUS, AUTHENTICATED_GROUP, UNAUTHENTICATED_GROUP};
use kinds::flow_rules::can_match;

use super::samples::Sample;
use crate::Configuration;
use crate::lint::clause::{RuleClause, clauses_of_rule};
use crate::lint::identity::sample_users_for_subject;
use crate::request::{digest, user_with_implied_groups};

/// One subject and one clause of a rule.
pub(super) struct Selector<'c> {
    pub(super) subject: SubjectMatcher,
    /// The subject's sample users, which have only the groups that their names imply.
    pub(super) users: Vec<User>,
    pub(super) clause: RuleClause<'c>,
}

/// The old or the new configuration.
pub(super) struct Side<'c> {
    pub(super) configuration: &'c Configuration,
    /// The selectors of each FlowSchema, in matching order.
    pub(super) selectors: Vec<Vec<Selector<'c>>>,
}

impl<'c> Side<'c> {
    pub(super) fn new(configuration: &'c Configuration, unnamed: &str) -> Self {
        let schemas = configuration.schemas().iter();
        let selectors = schemas.map(|schema| selectors_of(schema, unnamed)).collect();
        Self { configuration, selectors }
    }

    /// Returns the position of the request's FlowSchema, and the clause that matches the request.
    #[expect(clippy::expect_used, reason = "catch-all has rules for all requests of sample users")]
    pub(super) fn classify(&self, user: &User, sample: &Sample) -> (usize, &RuleClause<'c>) {
        let position = self.configuration.classify(&digest(user, &sample.info)).route.position;
        let target = sample.info.flow_control_target();
        let mut selectors = self.selectors[position].iter();
        let selector = selectors.find(|it| it.applies_to(user) && it.clause.matches(&target));
        (position, &selector.expect("a selector of the FlowSchema matches").clause)
    }
}

fn selectors_of<'c>(schema: &'c FlowSchema, unnamed: &str) -> Vec<Selector<'c>> {
    let mut selectors = Vec::new();
    for rule in &schema.spec.rules {
        for subject in &rule.subjects {
            let users = match can_match(subject) {
                true => sample_users_for_subject(subject, unnamed),
                false => Vec::new(),
            };
            selectors.extend(clauses_of_rule(rule).map(|(_, clause)| Selector {
                subject: SubjectMatcher::new(subject),
                users: users.clone(),
                clause,
            }));
        }
    }
    selectors
}

impl Selector<'_> {
    fn applies_to(&self, user: &User) -> bool {
        self.subject.matches(&user.name, &user.groups)
    }

    /// Whether `other` applies to all users of this selector's subject.
    pub(super) fn has_subject_within(&self, other: &Selector<'_>) -> bool {
        self.users.iter().all(|user| other.applies_to(user))
    }

    /// Users to whom both selectors apply, if need be through a further group. Any other such user
    /// matches all subjects that one of these matches, so no other needs to be tried.
    pub(super) fn users_shared_with(&self, other: &Selector<'_>, unnamed: &str) -> Vec<User> {
        let mut groups = Vec::new();
        for subject in [&self.subject, &other.subject] {
            if let SubjectMatcher::Group(group) = subject {
                groups.push(group.clone());
            }
        }

        let names = self.users.iter().chain(&other.users).map(|user| user.name.as_str());
        let mut users = Vec::new();
        for name in names.chain([unnamed, ANONYMOUS]) {
            let user = user_with_implied_groups(name, &groups);
            let is_possible = user.is_in(AUTHENTICATED_GROUP) != user.is_in(UNAUTHENTICATED_GROUP);
            let is_shared = self.applies_to(&user) && other.applies_to(&user);
            if is_possible && is_shared && !users.contains(&user) {
                users.push(user);
            }
        }
        users
    }

    pub(super) fn describe_subject(&self) -> String {
        match &self.subject {
            SubjectMatcher::Nobody => "nobody".to_owned(),
            SubjectMatcher::Everybody => "everyone".to_owned(),
            SubjectMatcher::User(name) => format!("user {name}"),
            SubjectMatcher::UserNamePrefix(prefix) => format!("user {prefix}*"),
            SubjectMatcher::Group(name) => format!("group {name}"),
        }
    }
}
