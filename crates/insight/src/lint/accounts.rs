//! The rule `removed-account`: finds FlowSchemas that still name a ServiceAccount after a change
//! has renamed, moved or deleted it.

use std::collections::BTreeSet;

use apf::classify::SubjectMatcher;
use auth::user::ServiceAccountName;

use super::report::{LintedObject, SCHEMA};
use super::{Finding, Rule};
use crate::Objects;

/// The ServiceAccounts that some manifests define.
#[derive(Debug, Clone, Default)]
pub struct ServiceAccounts(BTreeSet<(String, String)>);

impl ServiceAccounts {
    /// Adds an account. `namespace` is empty if the manifest has none.
    pub fn add(&mut self, namespace: &str, name: &str) {
        self.0.insert((namespace.to_owned(), name.to_owned()));
    }

    /// A manifest without a namespace can be applied to any.
    fn contains(&self, account: ServiceAccountName<'_>) -> bool {
        let has = |namespace: &str| self.0.contains(&(namespace.into(), account.name.into()));
        has(account.namespace) || has("")
    }
}

/// Reports each subject in `objects` that names an account which `old` has and `new` lacks.
pub(crate) fn check_removed_accounts(
    objects: &Objects,
    old: &ServiceAccounts,
    new: &ServiceAccounts,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, entry) in objects.schemas.iter().filter(|(_, entry)| !entry.is_built_in) {
        let about = LintedObject { kind: SCHEMA, name, origin: entry.origin.as_ref() };
        for (number, rule) in entry.object.spec.rules.iter().enumerate() {
            for (index, subject) in rule.subjects.iter().enumerate() {
                if let SubjectMatcher::User(user) = SubjectMatcher::new(subject)
                    && let Some(account) = ServiceAccountName::from_user_name(&user)
                    && old.contains(account)
                    && !new.contains(account)
                {
                    let field = format!("spec.rules[{number}].subjects[{index}]");
                    let message = format!(
                        "schema {name} still names the ServiceAccount {}/{}, which this change \
                         removes",
                        account.namespace, account.name
                    );
                    let fix = "give the subject the account's new name and namespace, or remove it";
                    findings.push(about.finding(Rule::RemovedAccount, &field, message, fix));
                }
            }
        }
    }
    findings
}
