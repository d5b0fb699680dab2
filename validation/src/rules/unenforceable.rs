//! Finds the tags that pass the checks of `validation_tags`, but that the engine does not enforce
//! as they are written.

use std::collections::BTreeSet;
use std::fmt;

use validation_tags::model::{Definition, Field, Kind, Model, Type, TypeId};
use validation_tags::{Constraint, ListKind, Literal, Rule, Tag};

use super::layout::ReplacedType;
use super::plan::{ItemIdentity, ValidationPlan, ValueChecks};

/// A tag that a [`Validator`](super::Validator) cannot enforce as it is written. The tag may do
/// nothing, or reject valid objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnenforceableTag {
    /// The type or field that has the tag, such as `v1.Bell` or `v1.Bell.loudness`.
    pub place: String,
    /// The tag.
    pub tag: Tag,
    /// Why it cannot be enforced.
    pub reason: String,
}

impl UnenforceableTag {
    pub(super) fn new(place: &str, tag: &Tag, reason: &str) -> Self {
        Self { place: place.to_owned(), tag: tag.clone(), reason: reason.to_owned() }
    }
}

impl fmt::Display for UnenforceableTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: cannot enforce {}: {}", self.place, self.tag, self.reason)
    }
}

/// Searches `root` and the types inside it. `plan` was compiled from `declared`.
pub(super) fn find(
    declared: &Model<Tag>,
    plan: &ValidationPlan,
    root: TypeId,
) -> Vec<UnenforceableTag> {
    let mut search = TagSearch { declared, plan, visited: BTreeSet::new(), found: Vec::new() };
    search.visit_type(root, Reach { is_root: true, has_old: true, hidden_by: None });
    search.found
}

/// What the way from the root to a value means for the value's tags.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Reach<'a> {
    is_root: bool,
    /// Whether an update can find the value's old version.
    has_old: bool,
    hidden_by: Option<&'a str>,
}

/// The value that a tag, or the tag inside a wrapper, applies to.
#[derive(Clone, Copy)]
struct Target<'a> {
    value_type: &'a Type,
    identity: &'a ItemIdentity,
    reach: Reach<'a>,
    /// The struct and index of the field that has the tag.
    field: Option<(TypeId, usize)>,
}

struct TagSearch<'a> {
    declared: &'a Model<Tag>,
    plan: &'a ValidationPlan,
    visited: BTreeSet<(TypeId, Reach<'a>)>,
    found: Vec<UnenforceableTag>,
}

impl<'a> TagSearch<'a> {
    fn visit_type(&mut self, id: TypeId, reach: Reach<'a>) {
        let (Some(declared), Some((named, plan))) = (self.declared.get(id), self.plan.get(id))
        else {
            return;
        };
        if self.plan.layout.metadata.contains(&id) || !self.visited.insert((id, reach)) {
            return;
        }
        for tag in self.plan.layout.apf_tags.get(&id).into_iter().flatten() {
            self.add(tag.clone());
        }

        let identity = &plan.checks.identity;
        let target = Target { value_type: &Type::Named(id), identity, reach, field: None };
        self.report(&named.name, &declared.rules, &named.rules, target);

        let reach = Reach { is_root: false, ..reach };
        match (&declared.definition, &named.definition) {
            (Definition::Struct(declared), Definition::Struct(fields)) => {
                for (index, field) in fields.iter().enumerate() {
                    let layout = self.plan.layout.field(id, index);
                    if layout.is_promoted {
                        continue;
                    }
                    let checks = &plan.fields[index].checks;
                    let hidden_by = reach.hidden_by.or(layout.hidden_by.as_deref());
                    let target = Target {
                        value_type: &field.value_type,
                        identity: &checks.identity,
                        reach: Reach { hidden_by, ..reach },
                        field: Some((id, index)),
                    };
                    let place = format!("{}.{}", named.name, field.name);
                    self.report(&place, &declared[index].rules, &field.rules, target);
                    self.visit_value(&field.value_type, Some(checks), target.reach);
                    if let Some(ReplacedType { value_type, hidden_by }) = &layout.replaced_type {
                        let reach = Reach { hidden_by: Some(hidden_by), ..reach };
                        self.visit_value(value_type, Some(checks), reach);
                    }
                }
            }
            (_, Definition::Alias(aliased)) => self.visit_value(aliased, Some(&plan.checks), reach),
            _ => {}
        }
    }

    fn visit_value(&mut self, value_type: &Type, checks: Option<&ValueChecks>, reach: Reach<'a>) {
        let is_opaque = checks.is_some_and(|checks| checks.is_opaque || checks.values_are_opaque);
        match value_type {
            _ if is_opaque => {}
            Type::Named(id) => self.visit_type(*id, reach),
            Type::Pointer(inner) | Type::Map(_, inner) => self.visit_value(inner, None, reach),
            Type::List(item) => {
                let has_old = reach.has_old && checks.is_some_and(|it| has_keys(&it.identity));
                self.visit_value(item, None, Reach { has_old, ..reach });
            }
            _ => {}
        }
    }

    fn report(&mut self, place: &str, tags: &[Tag], rules: &[Rule], target: Target<'_>) {
        for (tag, rule) in tags.iter().zip(rules) {
            if let Err(reason) = check_rule(self.plan, rule, target) {
                self.add(UnenforceableTag::new(place, tag, &reason));
            }
        }
    }

    fn add(&mut self, tag: UnenforceableTag) {
        if !self.found.contains(&tag) {
            self.found.push(tag);
        }
    }
}

fn has_keys(identity: &ItemIdentity) -> bool {
    matches!(identity, ItemIdentity::Keys(_))
}

/// Follows a rule through its wrappers. The error says why the rule is not enforced.
fn check_rule<'a>(
    plan: &'a ValidationPlan,
    rule: &Rule,
    mut target: Target<'a>,
) -> Result<(), String> {
    let mut wrappers = Vec::new();
    let mut rule = rule.without_level();
    while let Some(inner) = rule.inner() {
        check_position(rule, &wrappers)?;
        target = inner_target(plan, rule, target)?;
        wrappers.push(rule.name());
        rule = inner;
    }
    check_position(rule, &wrappers)?;
    check_target(plan, rule, target)
}

/// Checks that the engine acts on `rule` below these wrappers, of which the outermost is first.
fn check_position(rule: &Rule, wrappers: &[&str]) -> Result<(), String> {
    let count = |names: &[&str]| wrappers.iter().filter(|name| names.contains(name)).count();
    let selectors = count(&["eachKey", "eachVal", "item", "subfield"]);
    let modes = count(&["ifMode"]);

    let is_supported = match rule {
        Rule::Optional | Rule::Forbidden if selectors > 1 => {
            return Err("where this subfield is unset, tags of other values are skipped".to_owned());
        }
        Rule::Optional => selectors + modes <= 1,
        Rule::CustomValidation => selectors + modes == 0,
        Rule::OpaqueType => matches!(wrappers, [] | ["eachKey" | "eachVal"]),
        Rule::UnionMember { .. } | Rule::ZeroOrOneOfMember { .. } => {
            matches!(wrappers, [] | ["item"])
        }
        Rule::CustomUnique
        | Rule::DependentForbidden(_)
        | Rule::DependentRequired(_)
        | Rule::IfMode { .. }
        | Rule::IsSubresource(_)
        | Rule::ListMapKey(_)
        | Rule::ListType(ListKind::Set | ListKind::Map)
        | Rule::ModeDiscriminator { .. }
        | Rule::SupportsSubresource(_)
        | Rule::UnionDiscriminator { .. }
        | Rule::Unique(_) => wrappers.is_empty(),
        _ => true,
    };
    if is_supported {
        return Ok(());
    }
    Err(format!("`{}` is not supported below `{}`", rule.name(), wrappers.join(" = ")))
}

/// The value that the tag inside `wrapper` applies to.
fn inner_target<'a>(
    plan: &'a ValidationPlan,
    wrapper: &Rule,
    outer: Target<'a>,
) -> Result<Target<'a>, String> {
    let (value_type, has_old) = match (wrapper, plan.model.kind(outer.value_type)) {
        (Rule::EachVal(_), Kind::List(item)) => (item, has_keys(outer.identity)),
        (Rule::EachVal(_), Kind::Map(_, value)) => (value, true),
        (Rule::EachKey(_), Kind::Map(key, _)) => (key, false),
        (Rule::Item { keys, .. }, Kind::List(item)) => {
            keys.iter().try_for_each(|(name, value)| check_item_key(plan, item, name, value))?;
            (item, true)
        }
        (Rule::Item { .. }, _) => return Err("`item` applies only to lists".to_owned()),
        (Rule::Subfield(name, _), _) => {
            (&visible_field(plan, outer.value_type, name)?.value_type, true)
        }
        (Rule::IfMode { .. }, _) => (outer.value_type, true),
        _ => return Ok(outer),
    };
    let reach = Reach { is_root: false, has_old: has_old && outer.reach.has_old, ..outer.reach };
    Ok(Target { value_type, identity: &ItemIdentity::None, reach, field: None })
}

fn check_item_key(
    plan: &ValidationPlan,
    item: &Type,
    name: &str,
    value: &Literal,
) -> Result<(), String> {
    match (plan.model.target_kind(&visible_field(plan, item, name)?.value_type), value) {
        (Kind::String, Literal::Text(_))
        | (Kind::Bool, Literal::Bool(_))
        | (Kind::Int(_) | Kind::Float, Literal::Int(_)) => Ok(()),
        _ => Err(format!("the field {name} can never be {value}")),
    }
}

/// Looks up a field that a tag names, and checks that tags can see its value.
fn visible_field<'a>(
    plan: &'a ValidationPlan,
    owner: &'a Type,
    name: &str,
) -> Result<&'a Field<Rule>, String> {
    let mut fields = plan.model.fields(owner).into_iter().flatten().enumerate();
    let found = fields.find(|(_, field)| field.name == name);
    let (index, field) = found.ok_or_else(|| format!("there is no field {name}"))?;
    let Type::Named(id) = plan.typed_values().dereferenced_type(owner) else { return Ok(field) };
    plan.layout.field(*id, index).hidden_by.clone().map_or(Ok(field), Err)
}

/// Checks that the engine has what the innermost tag needs.
fn check_target(plan: &ValidationPlan, rule: &Rule, target: Target<'_>) -> Result<(), String> {
    let rejects_nothing = matches!(
        rule,
        Rule::Optional
            | Rule::OpaqueType
            | Rule::ListType(ListKind::Atomic)
            | Rule::IsSubresource(_)
            | Rule::SupportsSubresource(_)
    );
    if let Some(reason) = target.reach.hidden_by
        && !rejects_nothing
    {
        return Err(reason.to_owned());
    }

    let is_compared_with_parent = plan.layout.is_embedded(target.value_type)
        && plan.layout.is_converted(plan.typed_values().dereferenced_type(target.value_type));
    let reason = match (rule, plan.model.kind(target.value_type)) {
        (Rule::Immutable | Rule::Update(Constraint::NoModify), _) if is_compared_with_parent => {
            "serde writes this flattened struct in its own way, so a change of its parent's other \
             fields counts too; put the tag on its fields"
        }
        (Rule::Immutable, _) if target.reach.is_root => {
            "on the root type it rejects every update, as in Kubernetes; put it on the fields"
        }
        (Rule::Immutable | Rule::Monotonic | Rule::Update(_), _) if !target.reach.has_old => {
            "the old value of a list item is found only through the list's own `listMapKey`"
        }
        (Rule::Update(Constraint::NoAddItem | Constraint::NoRemoveItem), Kind::List(_))
            if *target.identity == ItemIdentity::None =>
        {
            "no `listType` identifies the items here"
        }
        (Rule::ListMapKey(name), Kind::List(item)) => {
            return visible_field(plan, item, name).map(drop);
        }
        _ => return target.field.map_or(Ok(()), |field| check_siblings(plan, rule, field)),
    };
    Err(reason.to_owned())
}

/// Checks a tag that relates a field to others in its struct.
fn check_siblings(
    plan: &ValidationPlan,
    rule: &Rule,
    (owner, index): (TypeId, usize),
) -> Result<(), String> {
    let owner_type = Type::Named(owner);
    let fields = plan.model.fields(&owner_type).unwrap_or_default();
    let rules_from = |start: usize| {
        fields.iter().skip(start).flat_map(|field| &field.rules).map(Rule::without_level)
    };

    match rule {
        Rule::DependentForbidden(name) | Rule::DependentRequired(name) => {
            visible_field(plan, &owner_type, name).map(drop)
        }
        Rule::UnionDiscriminator { .. } if rules_from(index + 1).any(|other| other == rule) => {
            Err("a later field is the discriminator of the same union".to_owned())
        }
        Rule::UnionDiscriminator { union } => {
            let is_member = |other: &Rule| matches!(other, Rule::UnionMember { union: name, .. } if name == union);
            match rules_from(0).any(is_member) {
                true => Ok(()),
                false => Err("no field is a `unionMember` of this union".to_owned()),
            }
        }
        Rule::UnionMember { union, member_name: None } => {
            let discriminator = Rule::UnionDiscriminator { union: union.clone() };
            match &plan.layout.field(owner, index).suggested_member_name {
                Some(name) if rules_from(0).any(|other| *other == discriminator) => Err(format!(
                    "the member is selected by {:?}, not by {name:?}; give it a `memberName`",
                    fields[index].go_name()
                )),
                _ => Ok(()),
            }
        }
        _ => Ok(()),
    }
}
