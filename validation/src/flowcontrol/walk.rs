//! Walks a spec, and runs the `apf:` tags of its fields.
//!
//! The engine for Kubernetes' `k8s:` tags cannot run them. kube-apiserver has these rules as
//! handwritten code, so the errors must come in the order of that code, and an update must check
//! unchanged values too.

use api::json::Fields as _;
use api::schema::tag::Tag;
use api::schema::{Described, Field, Presence, Shape, TypeDef};
use serde_json::Value;

use super::tag::ApfTag;
use crate::field::{ErrorList, PathRef};
use crate::view::optional;

/// A rule that involves several fields of a struct. It runs after the tags of those fields.
type CrossFieldRule = fn(&mut ErrorList, &Value, &PathRef<'_>);

/// Cross-field rules, each with the name of its struct.
pub(super) type CrossFieldRules = &'static [(&'static str, CrossFieldRule)];

/// The rules of a struct and of all structs inside it.
pub(super) struct StructRules {
    fields: Vec<FieldRules>,
    cross_field: Vec<CrossFieldRule>,
}

struct FieldRules {
    name: String,
    /// The value that the field has if it is left out.
    absent: Value,
    tags: Vec<ApfTag>,
    /// The rules of the field's struct, or of each struct in its list.
    inner: Option<StructRules>,
}

impl StructRules {
    /// Parses the tags of the struct `T`.
    #[expect(clippy::expect_used, reason = "every test of a kind builds its rules")]
    pub(super) fn of<T: Described>(cross_field_rules: CrossFieldRules) -> Self {
        Self::new(T::type_def().expect("a struct"), cross_field_rules)
    }

    fn new(type_def: &TypeDef, cross_field_rules: CrossFieldRules) -> Self {
        let mut fields = Vec::new();
        for field in &type_def.fields {
            fields.push(FieldRules::new(field, cross_field_rules));
        }
        if let [ApfTag::Order(names)] = &parse_tags(&type_def.rules)[..] {
            fields.sort_by_key(|field| names.iter().position(|name| *name == field.name));
        }

        let cross_field = cross_field_rules.iter().filter(|(name, _)| *name == type_def.name);
        Self { fields, cross_field: cross_field.map(|(_, rule)| *rule).collect() }
    }

    pub(super) fn validate(&self, errors: &mut ErrorList, value: &Value, path: &PathRef<'_>) {
        for field in &self.fields {
            field.validate(errors, value, &path.child(&field.name));
        }
        for rule in &self.cross_field {
            rule(errors, value, path);
        }
    }
}

impl FieldRules {
    fn new(field: &Field, cross_field_rules: CrossFieldRules) -> Self {
        let shape = match &field.shape {
            Shape::List(list) => &list.item,
            shape => shape,
        };
        let inner = match shape {
            Shape::Struct(type_def) => Some(StructRules::new(type_def, cross_field_rules)),
            _ => None,
        };
        let absent = match field.presence {
            Presence::Always | Presence::OmitZero => field.shape.zero(),
            Presence::Optional | Presence::Nullable => Value::Null,
        };
        Self { name: field.name.clone(), absent, tags: parse_tags(&field.rules), inner }
    }

    fn validate(&self, errors: &mut ErrorList, parent: &Value, path: &PathRef<'_>) {
        let value = optional(parent.member(&self.name)).unwrap_or(&self.absent);
        let errors_before = errors.iter().len();
        for tag in &self.tags {
            tag.check(errors, value, path);
            if errors.iter().len() > errors_before || tag.skips_rest(value, parent) {
                return;
            }
        }

        let Some(inner) = &self.inner else { return };
        match value {
            Value::Null => {}
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    inner.validate(errors, item, &path.index(index));
                }
            }
            _ => inner.validate(errors, value, path),
        }
    }
}

#[expect(clippy::panic, reason = "every test of a kind builds its rules")]
fn parse_tags(tags: &[Tag]) -> Vec<ApfTag> {
    let ours = tags.iter().filter(|tag| tag.is_apf());
    ours.map(|tag| ApfTag::parse(tag).unwrap_or_else(|| panic!("invalid tag {tag}"))).collect()
}

#[cfg(test)]
mod tests {
    use api::flowcontrol::v1::{
        FlowSchema, FlowSchemaSpec, PriorityLevelConfiguration, PriorityLevelConfigurationSpec,
    };
    use serde_json::json;

    use super::super::{flow_schema, priority_level};
    use super::*;
    use crate::field::Error;

    fn count_cross_field_rules(rules: &StructRules) -> usize {
        let inner = rules.fields.iter().filter_map(|field| field.inner.as_ref());
        rules.cross_field.len() + inner.map(count_cross_field_rules).sum::<usize>()
    }

    fn assert_each_names_a_struct<Spec: Described>(rules: CrossFieldRules, file: &str) {
        for row in rules.chunks(1) {
            assert!(
                count_cross_field_rules(&StructRules::of::<Spec>(row)) > 0,
                "CROSS_FIELD_RULES in validation/src/flowcontrol/{file} names {:?}, but the spec has \
                 no such struct, so the rule never runs. Name a struct of the spec in \
                 crates/api/src/flowcontrol/v1.rs.",
                row[0].0
            );
        }
    }

    #[test]
    fn every_cross_field_rule_names_a_struct_of_its_spec() {
        assert_each_names_a_struct::<FlowSchemaSpec>(
            flow_schema::CROSS_FIELD_RULES,
            "flow_schema.rs",
        );
        assert_each_names_a_struct::<PriorityLevelConfigurationSpec>(
            priority_level::CROSS_FIELD_RULES,
            "priority_level.rs",
        );
    }

    /// Collects the `apf:` tags in `shape` that [`StructRules`] does not run.
    fn find_discarded(shape: &Shape, is_walked: bool, discarded: &mut Vec<String>) {
        let type_def = match shape {
            Shape::Struct(type_def) => type_def,
            Shape::List(list) => return find_discarded(&list.item, is_walked, discarded),
            Shape::Map(value) => return find_discarded(value, false, discarded),
            _ => return,
        };
        let name = &type_def.name;
        match parse_tags(&type_def.rules)[..] {
            [] => {}
            [ApfTag::Order(_)] if is_walked => {}
            _ => discarded.push(name.clone()),
        }
        for field in &type_def.fields {
            let is_run = |tag: &ApfTag| is_walked && !matches!(tag, ApfTag::Order(_));
            if !parse_tags(&field.rules).iter().all(is_run) {
                discarded.push(format!("{name}.{}", field.name));
            }
            find_discarded(&field.shape, is_walked || field.name == "spec", discarded);
        }
    }

    #[test]
    fn every_apf_tag_is_where_the_server_runs_it() {
        let mut discarded = Vec::new();
        find_discarded(&FlowSchema::shape(), false, &mut discarded);
        find_discarded(&PriorityLevelConfiguration::shape(), false, &mut discarded);
        assert!(
            discarded.is_empty(),
            "The server never runs an `apf::` tag of {discarded:?}. These tags work on the fields \
             inside `spec`, but not inside a map, and a struct can have only one `apf::order`. A \
             rule for the status belongs in validation/src/flowcontrol/conditions.rs."
        );
    }

    #[test]
    fn a_struct_can_have_several_cross_field_rules() {
        const TWO: CrossFieldRules = &[
            ("FlowSchemaSpec", |errors, _, path| errors.push(Error::forbidden(path, "one"))),
            ("FlowSchemaSpec", |errors, _, path| errors.push(Error::forbidden(path, "two"))),
        ];
        let rules = StructRules::of::<FlowSchemaSpec>(TWO);
        let spec = json!({"matchingPrecedence": 2, "priorityLevelConfiguration": {"name": "a"}});
        let mut errors = ErrorList::default();
        rules.validate(&mut errors, &spec, &PathRef::new("spec"));
        assert_eq!(errors.aggregate().unwrap(), "[spec: Forbidden: one, spec: Forbidden: two]");
    }
}
