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
enum Listed<'a> {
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
pub(super) struct Held<'a> {
    /// For each value, the indexes of the rules that list it.
    rules: BTreeMap<Listed<'a>, BTreeSet<usize>>,
    prefix_lengths: BTreeSet<usize>,
}

impl<'a> Held<'a> {
    pub(super) fn new(own: &'a UserRules) -> Self {
        let mut held = Self::default();
        for (number, rule) in own.resource_rules.iter().enumerate() {
            let subresources = rule.resources.iter().filter_map(|it| it.strip_prefix("*/"));
            held.add(number, rule.verbs.iter().map(|it| Listed::Verb(it)));
            held.add(number, rule.api_groups.iter().map(|it| Listed::Group(it)));
            held.add(number, rule.resources.iter().map(|it| Listed::Resource(it)));
            held.add(number, subresources.map(Listed::Subresource));
            held.add(number, rule.resource_names.iter().map(|it| Listed::Name(Some(it))));
            held.add(number, rule.resource_names.is_empty().then_some(Listed::Name(None)));
        }

        for (number, rule) in (own.resource_rules.len()..).zip(&own.non_resource_rules) {
            let prefixes = rule.non_resource_urls.iter().filter_map(|it| it.strip_suffix('*'));
            held.prefix_lengths.extend(prefixes.clone().map(str::len));
            held.add(number, rule.verbs.iter().map(|it| Listed::Verb(it)));
            held.add(number, rule.non_resource_urls.iter().map(|it| Listed::Path(it)));
            held.add(number, prefixes.map(Listed::PathPrefix));
        }

        held
    }

    fn add(&mut self, rule: usize, values: impl IntoIterator<Item = Listed<'a>>) {
        for value in values {
            self.rules.entry(value).or_default().insert(rule);
        }
    }

    /// Whether one rule covers all parts of the permission.
    pub(super) fn has(&self, right: Right<'a>) -> bool {
        match right {
            Right::Resource { group, resource, name, verb } => {
                let subresource = resource.split_once('/').map(|(_, it)| Listed::Subresource(it));
                share_a_rule(&[
                    self.listing([verb, "*"].map(Listed::Verb)),
                    self.listing([group, "*"].map(Listed::Group)),
                    self.listing(
                        [resource, "*"].map(Listed::Resource).into_iter().chain(subresource),
                    ),
                    self.listing([name, None].map(Listed::Name)),
                ])
            }
            Right::Path { path, verb } => {
                let lengths = self.prefix_lengths.range(..=path.len());
                let prefixes = lengths.filter_map(|length| path.get(..*length));
                share_a_rule(&[
                    self.listing([verb, "*"].map(Listed::Verb)),
                    self.listing(prefixes.map(Listed::PathPrefix).chain([Listed::Path(path)])),
                ])
            }
        }
    }

    fn listing(&self, values: impl IntoIterator<Item = Listed<'a>>) -> Covering<'_> {
        values.into_iter().filter_map(|value| self.rules.get(&value)).collect()
    }
}

/// The rules that cover one part of a permission, such as its verb: the union of these sets.
type Covering<'h> = Vec<&'h BTreeSet<usize>>;

fn share_a_rule(parts: &[Covering<'_>]) -> bool {
    let rarest = parts.iter().min_by_key(|sets| sets.iter().map(|set| set.len()).sum::<usize>());
    let mut candidates = rarest.into_iter().flatten().copied().flatten();
    candidates.any(|rule| parts.iter().all(|sets| sets.iter().any(|set| set.contains(rule))))
}
