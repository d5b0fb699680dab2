//! Compiles a type's validation tags into lists of checks, in the order in which they must run.

use validation_tags::model::{Default, Definition, Field, Kind, Model, NamedType, Type, TypeId};
use validation_tags::{ListKind, Rule};

use super::layout::JsonLayout;
use super::structs::{self, StructCheck};
use super::value::TypedValues;
use crate::field::Level;

#[derive(Debug)]
pub(super) struct ValidationPlan {
    pub(super) model: Model<Rule>,
    pub(super) layout: JsonLayout,
    pub(super) types: Vec<TypePlan>,
}

#[derive(Debug)]
pub(super) struct TypePlan {
    /// The type name without its package, used to look up `customValidation` functions.
    pub(super) short_name: String,
    pub(super) checks: ValueChecks,
    pub(super) struct_checks: Vec<StructCheck>,
    pub(super) fields: Vec<FieldPlan>,
    /// Whether the type, or any type nested in it, may have a check. If not, its values are
    /// skipped.
    pub(super) is_validated: bool,
}

#[derive(Debug)]
pub(super) struct FieldPlan {
    pub(super) checks: ValueChecks,
    pub(super) is_validated: bool,
}

/// The checks to run on one field or type, in execution order.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ValueChecks {
    /// The short-circuiting checks, such as `required`. They all run first. If any of them fails or
    /// asks to stop, the value's other checks are skipped.
    pub(super) first: Vec<ValueCheck>,
    pub(super) then: Vec<ValueCheck>,
    /// The checks from `item` and `subfield` tags, with one group for each list item or subfield
    /// that they apply to. A failed short-circuiting check in one group does not affect the other
    /// groups.
    pub(super) groups: Vec<CheckGroup>,
    pub(super) identity: ItemIdentity,
    /// Whether to ignore the tags declared on the type of the list items or map values. It is set
    /// by `eachVal = opaqueType`.
    pub(super) values_are_opaque: bool,
    pub(super) keys_are_opaque: bool,
    pub(super) is_opaque: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum ValueCheck {
    Rule(Rule),
    Unique(Level),
    /// Checks a union of list items, for example that at most one of the conditions `Approved` and
    /// `Denied` is present.
    ItemUnion(structs::ItemUnion),
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct CheckGroup {
    /// The `item` or `subfield` rule that says which value this group checks. Its nested rule is
    /// replaced with a placeholder, so that all rules for the same value compare equal.
    selector: Rule,
    /// The short-circuiting rules, such as `required`, from the subfield's own declaration. They
    /// run here only to decide whether to skip `then`. Their errors are reported when the subfield
    /// itself is validated.
    pub(super) inherited: Vec<Rule>,
    pub(super) first: Vec<Rule>,
    pub(super) then: Vec<Rule>,
}

/// How list items are identified, for uniqueness and for finding an item's old value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ItemIdentity {
    None,
    Whole,
    Keys(Vec<String>),
}

impl ValidationPlan {
    pub(super) fn new(model: Model<Rule>, layout: JsonLayout) -> Self {
        let validated = validated_types(&model);
        let types = model.types.iter().enumerate();
        let types =
            types.map(|(index, named)| plan_type(&model, &layout, &validated, index, named));
        Self { types: types.collect(), model, layout }
    }

    pub(super) fn typed_values(&self) -> TypedValues<'_> {
        TypedValues { model: &self.model, layout: &self.layout }
    }

    pub(super) fn get(&self, id: TypeId) -> Option<(&NamedType<Rule>, &TypePlan)> {
        Some((self.model.get(id)?, self.types.get(id.0)?))
    }

    /// Whether `value_type` is or contains a named type that has checks.
    pub(super) fn is_validated(&self, value_type: &Type) -> bool {
        contains_validated_type(
            &|id| self.types.get(id.0).is_some_and(|plan| plan.is_validated),
            value_type,
        )
    }
}

fn plan_type(
    model: &Model<Rule>,
    layout: &JsonLayout,
    validated: &[bool],
    index: usize,
    named: &NamedType<Rule>,
) -> TypePlan {
    let fields = match &named.definition {
        Definition::Struct(fields) => fields.as_slice(),
        Definition::Alias(_) | Definition::Unknown => &[],
    };
    let is_validated = |id: TypeId| validated.get(id.0).copied().unwrap_or(false);

    TypePlan {
        short_name: named.name.rsplit('.').next().unwrap_or_default().to_owned(),
        checks: ValueChecks::new(model, &Type::Named(TypeId(index)), &named.rules, None),
        struct_checks: structs::plan(model, fields),
        fields: fields
            .iter()
            .enumerate()
            .map(|(position, field)| {
                let rules = rules_adjusted_for_default(model, field);
                let checks = ValueChecks::new(model, &field.value_type, &rules, Some(&field.name));
                let has_checks = !field.rules.is_empty()
                    || contains_validated_type(&is_validated, &field.value_type);
                // A promoted field is validated with the struct that declares it.
                let is_promoted = layout.field(TypeId(index), position).is_promoted;
                FieldPlan { is_validated: has_checks && !is_promoted, checks }
            })
            .collect(),
        is_validated: validated[index],
    }
}

/// For each type, whether it or any type nested in it has a field with rules, or a rule of its own
/// that checks a single value.
fn validated_types(model: &Model<Rule>) -> Vec<bool> {
    let mut validated: Vec<bool> = model
        .types
        .iter()
        .map(|named| {
            let fields = match &named.definition {
                Definition::Struct(fields) => fields.as_slice(),
                Definition::Alias(_) | Definition::Unknown => &[],
            };
            named.rules.iter().any(checks_single_value)
                || fields.iter().any(|field| !field.rules.is_empty())
        })
        .collect();

    loop {
        let before = validated.clone();
        let known = |id: TypeId| before.get(id.0).copied().unwrap_or(false);
        for (validated, named) in validated.iter_mut().zip(&model.types) {
            *validated |= match &named.definition {
                Definition::Struct(fields) => {
                    fields.iter().any(|field| contains_validated_type(&known, &field.value_type))
                }
                Definition::Alias(target) => contains_validated_type(&known, target),
                Definition::Unknown => false,
            };
        }
        if before == validated {
            return validated;
        }
    }
}

fn contains_validated_type(known: &impl Fn(TypeId) -> bool, value_type: &Type) -> bool {
    match value_type {
        Type::Named(id) => known(*id),
        Type::Pointer(inner) | Type::List(inner) | Type::Array(_, inner) => {
            contains_validated_type(known, inner)
        }
        Type::Map(key, value) => {
            contains_validated_type(known, key) || contains_validated_type(known, value)
        }
        Type::String | Type::Bool | Type::Int(_) | Type::Float | Type::Opaque(_) => false,
    }
}

/// Returns the field's rules, adjusted if the field has a default. Such a field is always set after
/// defaulting, so `optional` becomes `required`. The exception is a zero default of a field that
/// cannot be nil, like `0` or `""`, which looks the same as an unset field. In that case `optional`
/// is removed.
fn rules_adjusted_for_default(model: &Model<Rule>, field: &Field<Rule>) -> Vec<Rule> {
    let Some(default) = field.default else { return field.rules.clone() };
    let nilable =
        matches!(model.kind(&field.value_type), Kind::Pointer(_) | Kind::List(_) | Kind::Map(..));
    let must_be_set = nilable || default == Default::Other;
    let rules = field.rules.iter().filter_map(|rule| match rule {
        Rule::Optional if must_be_set => Some(Rule::Required),
        Rule::Optional => None,
        other => Some(other.clone()),
    });
    rules.collect()
}

/// Whether a rule checks a single value. Other rules only describe the type, or relate several
/// fields to each other.
fn checks_single_value(rule: &Rule) -> bool {
    match rule.unconditional() {
        Rule::CustomUnique
        | Rule::DependentForbidden(_)
        | Rule::DependentRequired(_)
        | Rule::EnumExclude
        | Rule::IfMode { .. }
        | Rule::IsSubresource(_)
        | Rule::ListMapKey(_)
        | Rule::ModeDiscriminator { .. }
        | Rule::OpaqueType
        | Rule::SupportsSubresource(_)
        | Rule::UnionDiscriminator { .. }
        | Rule::UnionMember { .. }
        | Rule::ZeroOrOneOfMember { .. }
        | Rule::ListType(ListKind::Atomic)
        | Rule::Unique(ListKind::Atomic) => false,
        Rule::EachVal(payload) | Rule::EachKey(payload) => **payload != Rule::OpaqueType,
        _ => true,
    }
}

impl ValueChecks {
    fn new(
        model: &Model<Rule>,
        value_type: &Type,
        rules: &[Rule],
        field_name: Option<&str>,
    ) -> Self {
        let mut checks = Self {
            first: Vec::new(),
            then: Vec::new(),
            groups: Vec::new(),
            identity: item_identity(model, value_type, rules),
            values_are_opaque: has_rule(rules, &Rule::EachVal(Box::new(Rule::OpaqueType))),
            keys_are_opaque: has_rule(rules, &Rule::EachKey(Box::new(Rule::OpaqueType))),
            is_opaque: has_rule(rules, &Rule::OpaqueType),
        };

        let custom_unique = has_rule(rules, &Rule::CustomUnique);
        let mut item_unions = structs::item_unions(rules, field_name);
        for rule in in_execution_order(rules) {
            match rule.unconditional() {
                Rule::Item { rule: payload, .. } if structs::is_union_member(payload) => {
                    // Add all union checks when the first member is seen. For later members,
                    // `item_unions` is already empty.
                    checks.then.extend(item_unions.drain(..).map(ValueCheck::ItemUnion));
                }
                Rule::Item { .. } | Rule::Subfield(..) => {
                    checks.push_to_group(model, value_type, rule);
                }
                Rule::ListType(_) | Rule::Unique(_) if custom_unique => {}
                Rule::ListType(ListKind::Set | ListKind::Map) | Rule::Unique(_) => {
                    checks.then.push(ValueCheck::Unique(structs::stability_level_of(rule)));
                }
                _ if !checks_single_value(rule) => {}
                _ if rule.short_circuits() => checks.first.push(ValueCheck::Rule(rule.clone())),
                _ => checks.then.push(ValueCheck::Rule(rule.clone())),
            }
        }
        checks
    }

    fn push_to_group(&mut self, model: &Model<Rule>, value_type: &Type, rule: &Rule) {
        let selector = match rule.unconditional() {
            Rule::Item { keys, .. } => {
                Rule::Item { keys: keys.clone(), rule: Box::new(Rule::OpaqueType) }
            }
            Rule::Subfield(name, _) => Rule::Subfield(name.clone(), Box::new(Rule::OpaqueType)),
            _ => return,
        };
        let at = self.groups.iter().position(|group| group.selector == selector);
        let at = at.unwrap_or_else(|| {
            let inherited = inherited_short_circuit_rules(model, value_type, &selector);
            self.groups.push(CheckGroup {
                selector,
                inherited,
                first: Vec::new(),
                then: Vec::new(),
            });
            self.groups.len() - 1
        });
        let group = &mut self.groups[at];
        let list = if rule.short_circuits() { &mut group.first } else { &mut group.then };
        list.push(rule.clone());
    }
}

/// If `selector` is a `subfield` rule, returns the short-circuiting rules from that field's own
/// declaration. Each is wrapped in `Rule::Subfield`, so that it can run on the parent struct.
fn inherited_short_circuit_rules(
    model: &Model<Rule>,
    value_type: &Type,
    selector: &Rule,
) -> Vec<Rule> {
    let Rule::Subfield(name, _) = selector else { return Vec::new() };
    let mut fields = model.fields(value_type).into_iter().flatten();
    let Some(field) = fields.find(|field| field.name == *name) else { return Vec::new() };
    if has_rule(&field.rules, &Rule::OpaqueType) {
        return Vec::new();
    }
    let stops = |rule: &&Rule| rule.short_circuits() && !matches!(rule, Rule::EachVal(_));
    let wrapped = |rule: &Rule| Rule::Subfield(name.clone(), Box::new(rule.clone()));
    field.rules.iter().filter(stops).map(wrapped).collect()
}

fn has_rule(rules: &[Rule], wanted: &Rule) -> bool {
    rules.iter().any(|rule| rule.unconditional() == wanted)
}

fn item_identity(model: &Model<Rule>, value_type: &Type, rules: &[Rule]) -> ItemIdentity {
    let own = item_identity_from_rules(rules);
    match (own, value_type) {
        // The field has no `listType=set`, `unique=set` or `listMapKey` tag of its own, so fall
        // back to the tags declared on its type.
        (ItemIdentity::None, Type::Named(id)) => model
            .get(*id)
            .map_or(ItemIdentity::None, |named| item_identity_from_rules(&named.rules)),
        (own, _) => own,
    }
}

fn item_identity_from_rules(rules: &[Rule]) -> ItemIdentity {
    let mut identity = ItemIdentity::None;
    let mut keys = Vec::new();
    for rule in rules {
        match rule.without_level() {
            Rule::ListType(ListKind::Set) | Rule::Unique(ListKind::Set) => {
                identity = ItemIdentity::Whole;
            }
            Rule::ListMapKey(name) => keys.push(name.clone()),
            _ => {}
        }
    }
    if keys.is_empty() { identity } else { ItemIdentity::Keys(keys) }
}

/// Sorts rules by [`execution_rank`], then by name, then in source order.
/// `update` rules sort by constraint.
fn in_execution_order(rules: &[Rule]) -> Vec<&Rule> {
    let mut rules: Vec<&Rule> = rules.iter().collect();
    rules.sort_by_key(|rule| {
        let rule = *rule;
        let constraint = match rule {
            Rule::Update(constraint) => Some(*constraint),
            _ => None,
        };
        (execution_rank(rule), rule.name(), constraint)
    });
    rules
}

/// Returns the sort key for the execution order; lower values run first. Tags such as `eachVal` and
/// `listType` depend on other tags and must run later. The key is the number of such tags in the
/// rule, including nested tags.
fn execution_rank(rule: &Rule) -> usize {
    let own = match rule {
        Rule::EachVal(_)
        | Rule::Item { .. }
        | Rule::ListType(_)
        | Rule::Subfield(..)
        | Rule::Unique(_)
        | Rule::Update(_) => 1,
        _ => 0,
    };
    own + rule.inner().map_or(0, execution_rank)
}
