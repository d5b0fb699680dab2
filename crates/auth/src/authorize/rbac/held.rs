//! A user's rules, indexed so that checking many permissions does not read all rules for each.

use std::collections::{BTreeMap, BTreeSet};

use crate::authorize::UserRules;

/// One permission: a verb on one resource, one object or one path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Right<'a> {
    Resource { group: &'a str, resource: &'a str, name: Option<&'a str>, verb: &'a str },
    Path { path: &'a str, verb: &'a str },
}

/// One value in the lists of a rule.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RuleValue<'a> {
    Verb(&'a str),
    Group(&'a str),
    Resource(&'a str),
    /// The `scale` of `*/scale`.
    Subresource(&'a str),
    /// `None` stands for all names.
    Name(Option<&'a str>),
    Path(&'a str),
    /// The `/apis/` of `/apis/*`.
    PathPrefix(&'a str),
}

#[derive(Default)]
pub(super) struct HeldRules<'a> {
    /// For each value, the indexes of the rules that list it.
    rules: BTreeMap<RuleValue<'a>, BTreeSet<usize>>,
    prefix_lengths: BTreeSet<usize>,
}

impl<'a> HeldRules<'a> {
    pub(super) fn new(own: &'a UserRules) -> Self {
        let mut held = Self::default();
        for (number, rule) in own.resource_rules.iter().enumerate() {
            let subresources = rule.resources.iter().filter_map(|it| it.strip_prefix("*/"));
            held.add(number, rule.verbs.iter().map(|it| RuleValue::Verb(it)));
            held.add(number, rule.api_groups.iter().map(|it| RuleValue::Group(it)));
            held.add(number, rule.resources.iter().map(|it| RuleValue::Resource(it)));
            held.add(number, subresources.map(RuleValue::Subresource));
            held.add(number, rule.resource_names.iter().map(|it| RuleValue::Name(Some(it))));
            held.add(number, rule.resource_names.is_empty().then_some(RuleValue::Name(None)));
        }

        for (number, rule) in (own.resource_rules.len()..).zip(&own.non_resource_rules) {
            let prefixes = rule.non_resource_urls.iter().filter_map(|it| it.strip_suffix('*'));
            held.prefix_lengths.extend(prefixes.clone().map(str::len));
            held.add(number, rule.verbs.iter().map(|it| RuleValue::Verb(it)));
            held.add(number, rule.non_resource_urls.iter().map(|it| RuleValue::Path(it)));
            held.add(number, prefixes.map(RuleValue::PathPrefix));
        }

        held
    }

    fn add(&mut self, rule: usize, values: impl IntoIterator<Item = RuleValue<'a>>) {
        for value in values {
            self.rules.entry(value).or_default().insert(rule);
        }
    }

    /// Whether one rule covers all parts of the permission.
    pub(super) fn has(&self, right: Right<'a>) -> bool {
        match right {
            Right::Resource { group, resource, name, verb } => {
                let subresource =
                    resource.split_once('/').map(|(_, it)| RuleValue::Subresource(it));
                share_a_rule(&[
                    self.listing([verb, "*"].map(RuleValue::Verb)),
                    self.listing([group, "*"].map(RuleValue::Group)),
                    self.listing(
                        [resource, "*"].map(RuleValue::Resource).into_iter().chain(subresource),
                    ),
                    self.listing([name, None].map(RuleValue::Name)),
                ])
            }
            Right::Path { path, verb } => {
                let lengths = self.prefix_lengths.range(..=path.len());
                let prefixes = lengths.filter_map(|length| path.get(..*length));
                share_a_rule(&[
                    self.listing([verb, "*"].map(RuleValue::Verb)),
                    self.listing(
                        prefixes.map(RuleValue::PathPrefix).chain([RuleValue::Path(path)]),
                    ),
                ])
            }
        }
    }

    fn listing(&self, values: impl IntoIterator<Item = RuleValue<'a>>) -> CoveringRules<'_> {
        values.into_iter().filter_map(|value| self.rules.get(&value)).collect()
    }
}

/// The rules that cover one part of a permission, such as its verb: the union of these sets.
type CoveringRules<'h> = Vec<&'h BTreeSet<usize>>;

fn share_a_rule(parts: &[CoveringRules<'_>]) -> bool {
    let rarest = parts.iter().min_by_key(|sets| sets.iter().map(|set| set.len()).sum::<usize>());
    let mut candidates = rarest.into_iter().flatten().copied().flatten();
    candidates.any(|rule| parts.iter().all(|sets| sets.iter().any(|set| set.contains(rule))))
}
