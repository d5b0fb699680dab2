//! Loads the validation tags of recorded types from `data/tags`.
//!
//! A line names a type or field, without the prefix `io.k8s.api.`, and lists its tags in
//! Kubernetes' notation: `core.v1.Probe.periodSeconds +k8s:minimum=0`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use api::schema::tag::{Literal, Payload, Tag};
use api::schema::{Field, Shape, TypeDef, ValueType};
use features::{Features, Gate, Release};

const FILES: [&str; 8] = [
    include_str!("../../data/tags/access.txt"),
    include_str!("../../data/tags/admission.txt"),
    include_str!("../../data/tags/cluster.txt"),
    include_str!("../../data/tags/networking.txt"),
    include_str!("../../data/tags/pods.txt"),
    include_str!("../../data/tags/resource.txt"),
    include_str!("../../data/tags/storage.txt"),
    include_str!("../../data/tags/workloads.txt"),
];

/// The lines of all tag files, keyed by their first word, which is stripped.
static LINES: LazyLock<BTreeMap<&str, Vec<&str>>> = LazyLock::new(|| {
    let mut lines: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for line in FILES.into_iter().flat_map(str::lines) {
        if !line.is_empty() && !line.starts_with('#') {
            let (name, rest) = line.split_once(' ').unwrap_or((line, ""));
            lines.entry(name).or_default().push(rest.trim());
        }
    }
    lines
});

/// The values of the feature gates that `ifEnabled` and `ifDisabled` tags name.
#[must_use]
pub fn tag_options_for(features: &Features) -> BTreeMap<String, bool> {
    static GATES: LazyLock<Vec<Gate>> = LazyLock::new(|| {
        let arguments = FILES.iter().flat_map(|file| file.split("abled(").skip(1));
        arguments.filter_map(|text| Gate::named(text.split_once(')')?.0)).collect()
    });
    GATES.iter().map(|gate| (gate.to_string(), features.on(*gate))).collect()
}

/// Attaches a release's validation tags to a type and its fields.
pub(super) fn declare(type_def: &mut TypeDef, release: Release) {
    let name = short_name(&type_def.openapi_name);
    type_def.rules = tags_of(name, release);
    for field in &mut type_def.fields {
        for tag in tags_of(&[name, ".", &field.name].concat(), release) {
            declare_on_field(field, tag);
        }
    }
}

fn short_name(openapi_name: &str) -> &str {
    openapi_name.strip_prefix("io.k8s.api.").unwrap_or(openapi_name)
}

#[expect(clippy::expect_used, reason = "a test parses every committed line")]
fn tags_of(name: &str, release: Release) -> Vec<Tag> {
    let texts = LINES.get(name).into_iter().flatten().flat_map(|line| line.split(" +"));
    let texts = texts.filter(|text| {
        let since = text.split_once("since:").and_then(|(_, rest)| rest.split('"').nth(1));
        since.is_none_or(|since| release.includes(since))
    });
    texts.map(|text| format!("+{}", text.trim_start_matches('+')).parse().expect(name)).collect()
}

fn innermost(tag: &mut Tag) -> &mut Tag {
    match tag.payload {
        Payload::Tag(ref mut inner) => innermost(inner),
        Payload::None | Payload::Literal(_) => tag,
    }
}

/// Attaches a tag to a field. Kubernetes puts `enum` on the field's named string type, which is not
/// recorded, so that tag gets a [`ValueType`]. Its constants are the tag's arguments, or else the
/// field's OpenAPI enum values.
fn declare_on_field(field: &mut Field, mut tag: Tag) {
    let innermost = innermost(&mut tag);
    if innermost.name != "enum" {
        return field.rules.push(tag);
    }
    let text =
        |value: Literal| if let Literal::Text(text) = value { text } else { value.to_string() };
    let mut constants: Vec<_> =
        innermost.arguments.drain(..).map(|each| text(each.value)).collect();
    let shape = if let Shape::List(list) = &field.shape { &list.item } else { &field.shape };
    if let (true, Shape::String(values)) = (constants.is_empty(), shape) {
        constants.extend(values.iter().map(|value| (*value).to_owned()));
    }
    field.value_type = Some(ValueType { rules: vec![tag], constants });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::types;

    #[test]
    fn every_line_names_a_recorded_type_or_field_and_every_enum_has_constants() {
        let mut unknown = LINES.clone();

        for type_def in types::of_any_release() {
            let name = short_name(&type_def.openapi_name);
            unknown.remove(name);
            for field in &type_def.fields {
                let name = format!("{name}.{}", field.name);
                assert!(field.value_type.iter().all(|each| !each.constants.is_empty()), "{name}");
                unknown.remove(name.as_str());
            }
        }
        assert_eq!(Vec::from_iter(unknown.into_keys()), [""; 0]);
    }
}
