//! Finds the FlowSchema that matches a request without scanning all FlowSchemas. Rules are indexed
//! by subject (user, group or service account), so only rules that apply to the requesting user are
//! evaluated.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use tuning::Tunable;

use super::indexed_rule::{IndexedRule, RankedSchema};
use super::target_index::TargetIndex;
use super::{Claim, SERVICE_ACCOUNT_PREFIX, SubjectMatcher, target_matches};
use crate::digest::{RequestDigest, Target};

/// The number of rules per subject that are scanned linearly. If none of them matches, the
/// remaining rules are looked up in a [`TargetIndex`].
pub(super) const FEW_RULES: Tunable = Tunable::new(16).at_least(0);

/// Caches whether each large rule matches the current request, keyed by FlowSchema index and rule
/// index. Without it, a rule that names several of the user's groups would be evaluated repeatedly.
type RuleMatchCache = BTreeMap<(usize, u32), bool>;

#[derive(Debug, Clone, Default)]
pub(crate) struct SubjectIndex {
    everybody: SubjectRules,
    users: RulesByName,
    /// Rules for all service accounts of a namespace, keyed by `system:serviceaccount:NAMESPACE:`.
    user_name_prefixes: RulesByName,
    groups: RulesByName,
}

/// Maps a user or group name to its rules. The outer map is keyed by the name's length. Most names
/// share the prefix `system:`, so comparing lengths first avoids most string comparisons.
#[derive(Debug, Clone, Default)]
struct RulesByName(BTreeMap<usize, BTreeMap<String, SubjectRules>>);

#[derive(Debug, Clone, Default)]
struct SubjectRules {
    sorted: BTreeSet<IndexedRule>,
    /// Built lazily, when a request matches none of the first [`FEW_RULES`] rules.
    index: OnceLock<Box<TargetIndex>>,
}

impl SubjectIndex {
    pub(crate) fn insert(&mut self, schema: &Arc<RankedSchema>) {
        self.edit_subjects(schema, SubjectRules::insert);
    }

    pub(crate) fn remove(&mut self, schema: &Arc<RankedSchema>) {
        self.edit_subjects(schema, SubjectRules::remove);
    }

    /// Calls `edit` for each subject of each rule of `schema`.
    fn edit_subjects(
        &mut self,
        schema: &Arc<RankedSchema>,
        edit: fn(&mut SubjectRules, &IndexedRule),
    ) {
        for rule in IndexedRule::all_of(schema) {
            let edit = |rules: &mut SubjectRules| edit(rules, &rule);
            for subject in &rule.spec().subjects {
                match SubjectMatcher::new(subject) {
                    SubjectMatcher::Nobody => {}
                    SubjectMatcher::Everybody => edit(&mut self.everybody),
                    SubjectMatcher::User(name) => self.users.edit(name, edit),
                    SubjectMatcher::UserNamePrefix(prefix) => {
                        self.user_name_prefixes.edit(prefix, edit);
                    }
                    SubjectMatcher::Group(name) => self.groups.edit(name, edit),
                }
            }
        }
    }

    /// Finds the first FlowSchema with a rule that matches the request.
    pub(crate) fn classify(&self, digest: &RequestDigest<'_>) -> Option<Claim> {
        let mut first: Option<&RankedSchema> = None;
        let mut evaluated = RuleMatchCache::new();
        let mut of_all_resources = matches!(digest.target, Target::Resource(_));
        for rules in self.rules_for_user(digest.user_name, digest.groups) {
            let is_earlier = |rule: &&IndexedRule| {
                first.is_none_or(|first| rule.schema.matching_order(first).is_lt())
            };
            let mut earlier = rules.sorted.iter().take_while(is_earlier);
            let mut found = earlier.by_ref().take(FEW_RULES.get()).find(|rule| {
                of_all_resources &= rule.of_resources.is_some();
                rule_matches(rule, &digest.target, &mut evaluated)
            });
            if found.is_none() && earlier.next().is_some() {
                of_all_resources = false;
                found = rules.find_in_index(&digest.target, &mut evaluated).filter(is_earlier);
            }
            first = found.map(|rule| &*rule.schema).or(first);
        }
        first.map(|schema| Claim { position: schema.position, of_all_resources })
    }

    /// The rule lists that apply to a user: one for each subject that the user matches.
    fn rules_for_user<'a>(
        &'a self,
        user_name: &str,
        groups: &'a [String],
    ) -> impl Iterator<Item = &'a SubjectRules> + use<'a> {
        let account = service_account_prefix(user_name);
        let account = account.and_then(|prefix| self.user_name_prefixes.get(prefix));
        let groups = groups.iter().filter_map(|group| self.groups.get(group));
        [Some(&self.everybody), self.users.get(user_name), account]
            .into_iter()
            .flatten()
            .chain(groups)
    }
}

impl RulesByName {
    /// Edits the rules of `name`, and forgets the name if no rule is left.
    fn edit(&mut self, name: String, edit: impl FnOnce(&mut SubjectRules)) {
        let mut entry = match self.0.entry(name.len()).or_default().entry(name) {
            Entry::Occupied(entry) => entry,
            Entry::Vacant(entry) => entry.insert_entry(SubjectRules::default()),
        };
        edit(entry.get_mut());
        if entry.get().sorted.is_empty() {
            entry.remove();
        }
    }

    fn get(&self, name: &str) -> Option<&SubjectRules> {
        self.0.get(&name.len())?.get(name)
    }
}

impl SubjectRules {
    fn insert(&mut self, rule: &IndexedRule) {
        if self.sorted.insert(rule.clone())
            && let Some(index) = self.index.get_mut()
        {
            index.insert(rule);
        }
    }

    fn remove(&mut self, rule: &IndexedRule) {
        if self.sorted.remove(rule)
            && let Some(index) = self.index.get_mut()
        {
            index.remove(rule);
        }
    }

    /// Finds the first matching rule through the [`TargetIndex`].
    fn find_in_index(
        &self,
        target: &Target<'_>,
        evaluated: &mut RuleMatchCache,
    ) -> Option<&IndexedRule> {
        let index = self.index.get_or_init(|| Box::new(TargetIndex::new(&self.sorted)));
        let mut matches = |rule: &&IndexedRule| rule_matches(rule, target, evaluated);
        let candidates = index.candidates(target).into_iter();
        candidates.filter_map(|rules| rules.iter().find(&mut matches)).min()
    }
}

fn rule_matches(rule: &IndexedRule, target: &Target<'_>, evaluated: &mut RuleMatchCache) -> bool {
    if let (Target::Resource(_), Some(matches)) = (target, rule.of_resources) {
        return matches;
    }
    let evaluate = || target_matches(rule.spec(), target);
    if rule.is_too_large_to_index {
        *evaluated.entry((rule.schema.position, rule.number)).or_insert_with(evaluate)
    } else {
        evaluate()
    }
}

/// The prefix `system:serviceaccount:NAMESPACE:` of a service account's user name.
fn service_account_prefix(user_name: &str) -> Option<&str> {
    let account = user_name.strip_prefix(SERVICE_ACCOUNT_PREFIX)?;
    let end = SERVICE_ACCOUNT_PREFIX.len() + account.find(':')? + 1;
    user_name.get(..end)
}
