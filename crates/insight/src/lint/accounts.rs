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

    fn all(&self) -> impl Iterator<Item = ServiceAccountName<'_>> {
        self.0.iter().map(|(namespace, name)| ServiceAccountName { namespace, name })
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
                if let Some(account) = removed(&SubjectMatcher::new(subject), old, new) {
                    let field = format!("spec.rules[{number}].subjects[{index}]");
                    let message = format!(
                        "schema {name} still names the ServiceAccount {account}, which this \
                         change removes"
                    );
                    let fix = "give the subject the account's new name and namespace, or remove it";
                    findings.push(about.finding(Rule::RemovedAccount, &field, message, fix));
                }
            }
        }
    }
    findings
}

/// The account that `subject` loses, as `NAMESPACE/NAME`. A subject for a whole namespace counts
/// only if no account is left there.
fn removed(
    subject: &SubjectMatcher,
    old: &ServiceAccounts,
    new: &ServiceAccounts,
) -> Option<String> {
    let account = match subject {
        SubjectMatcher::User(user) => ServiceAccountName::from_user_name(user)
            .filter(|it| old.contains(*it) && !new.contains(*it))?,
        SubjectMatcher::UserNamePrefix(_) | SubjectMatcher::Group(_) => {
            let account = old.all().find(|it| {
                let [_, of_namespace] = it.groups();
                subject.matches(&it.user_name(), &[of_namespace])
            })?;
            let is_left = new.all().any(|it| [account.namespace, ""].contains(&it.namespace));
            (!is_left).then_some(account)?
        }
        SubjectMatcher::Everybody | SubjectMatcher::Nobody => return None,
    };
    Some(format!("{}/{}", account.namespace, account.name))
}
