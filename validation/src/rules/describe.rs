//! Lists the validation tags of a type, for `apiserver explain-validation`.

use std::collections::BTreeSet;

use api::schema::tag::Tag;
use api::schema::{Serialization, Shape, TypeDef};

use crate::field::PathRef;

/// A validation tag and the field path it applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedRule {
    /// The field path. `[*]` is any list item or map value, and `<nil>` is the type itself.
    pub path: String,
    /// The tag.
    pub tag: Tag,
}

/// Lists the tags of a type and its nested types, in field order. A recursive type is not expanded
/// again inside itself.
#[must_use]
pub fn describe(type_def: &TypeDef) -> Vec<DescribedRule> {
    let mut rules = Vec::new();
    RuleCollector { rules: &mut rules, inside: BTreeSet::new() }
        .visit_type(type_def, &PathRef::nil());
    rules
}

/// Whether a tag uses `opaqueType` to disable the tags declared on the field's type or item type.
fn disables_type_tags(tag: &Tag) -> bool {
    let has = |name| tag.chain().any(|tag| tag.name == name);
    has("opaqueType") && !has("eachKey") && !has("subfield")
}

struct RuleCollector<'a> {
    rules: &'a mut Vec<DescribedRule>,
    /// By address, because types from different Rust modules can have one name.
    inside: BTreeSet<*const TypeDef>,
}

impl RuleCollector<'_> {
    fn visit_type(&mut self, type_def: &TypeDef, path: &PathRef<'_>) {
        if !self.inside.insert(type_def) {
            return;
        }
        self.push(path, &type_def.rules);
        for field in &type_def.fields {
            if field.declaration.iter().any(|it| it.serialization == Serialization::Promoted) {
                continue;
            }
            let path = if field.name.is_empty() { *path } else { path.child(&field.name) };
            self.push(&path, &field.rules);
            if field.rules.iter().any(disables_type_tags) {
                continue;
            }
            if let Some(value_type) = &field.value_type {
                self.push(&path, &value_type.rules);
            }
            self.visit_shape(&field.shape, &path);
        }
        self.inside.remove(&std::ptr::from_ref(type_def));
    }

    fn visit_shape(&mut self, shape: &Shape, path: &PathRef<'_>) {
        match shape {
            Shape::Struct(type_def) => self.visit_type(type_def, path),
            Shape::List(list) => self.visit_shape(&list.item, &path.key("*")),
            Shape::Map(value) => self.visit_shape(value, &path.key("*")),
            Shape::String(_)
            | Shape::Bool
            | Shape::Int32
            | Shape::Int64
            | Shape::Double
            | Shape::Bytes
            | Shape::Time
            | Shape::MicroTime
            | Shape::Quantity
            | Shape::IntOrString
            | Shape::Json(_) => {}
        }
    }

    fn push(&mut self, path: &PathRef<'_>, tags: &[Tag]) {
        let rule = |tag: &Tag| DescribedRule { path: path.to_string(), tag: tag.clone() };
        self.rules.extend(tags.iter().map(rule));
    }
}

#[cfg(test)]
mod tests {
    use api::flowcontrol::v1::PriorityLevelConfiguration;
    use api::schema::Described;

    use super::*;

    #[test]
    fn the_rules_of_a_kind_are_listed_by_path() {
        let rules = describe(PriorityLevelConfiguration::type_def().unwrap());
        let lines: Vec<String> =
            rules.iter().map(|rule| format!("{} {}", rule.path, rule.tag)).collect();
        for line in [
            "<nil> +k8s:supportsSubresource=\"/status\"",
            "metadata.ownerReferences[*].uid +k8s:alpha(since: \"1.37\")=+k8s:required",
            "metadata.managedFields[*].operation +k8s:alpha(since: \"1.37\")=+k8s:enum",
            "spec.limited +k8s:beta(since: \"1.37\")=+k8s:ifMode(\"Limited\")=+k8s:required",
            "spec.limited.limitResponse.type +k8s:beta(since: \"1.37\")=+k8s:modeDiscriminator",
        ] {
            assert!(lines.iter().any(|found| found == line), "{line} is not in {lines:#?}");
        }
        let limited =
            rules.iter().rfind(|rule| rule.path == "spec.limited" && !rule.tag.is_apf()).unwrap();
        let meanings =
            limited.tag.chain().map(|tag| validation_tags::info(&tag.name).unwrap().meaning);
        let meanings: Vec<_> = meanings.collect();
        assert_eq!(meanings.len(), 3);
        assert_eq!(meanings.last(), Some(&"Must be set."));
    }
}
