//! Loads the validation tags of each release from `data/tags`.
//!
//! A line names a type or field and lists its tags in Kubernetes' notation:
//! `core.v1.Probe.periodSeconds +k8s:minimum=0`. A line below a heading such as `[1.36]` replaces
//! any earlier line with the same name, from that release on. A line with only a name removes the
//! earlier line.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use api::schema::tag::{Literal, Payload, Tag};
use api::schema::{Field, Shape, TypeDef, TypeRef, ValueType};
use features::{Features, Gate, PerRelease, Release};

const RECORDED: &str = include_str!("../../data/tags/recorded.txt");
const OWN: &str = include_str!("../../data/tags/own.txt");
const CONTRADICTED: &str = include_str!("../../data/tags/contradicted.txt");

/// Maps the first word of each line, which names a type or field, to the rest of the line.
type LinesByName = BTreeMap<&'static str, &'static str>;

/// The validation tags of one Kubernetes release.
struct ReleaseTags {
    /// The tags that were recorded from Kubernetes.
    recorded: LinesByName,
    /// This server's own tags, for checks that are handwritten in kube-apiserver.
    own: LinesByName,
    /// Fields whose recorded tags are not enforced, because a recorded response shows that
    /// kube-apiserver returns the error of its handwritten rule instead.
    contradicted: LinesByName,
    /// Whether a tag's stage (alpha, beta or stable) decides if it is enforced. Stages came with
    /// the gate `DeclarativeValidationBeta`. Earlier releases treat every recorded tag as alpha.
    has_stages: bool,
}

static TAGS: PerRelease<ReleaseTags> = PerRelease::new(|release| ReleaseTags {
    recorded: lines_in(RECORDED, release),
    own: lines_in(OWN, release),
    contradicted: lines_in(CONTRADICTED, release),
    has_stages: Features::of(release).on(Gate::DeclarativeValidationBeta),
});

fn lines_in(file: &'static str, release: Release) -> LinesByName {
    let is_later =
        |line: &str| line.starts_with('[') && !release.includes(line.trim_matches(['[', ']']));
    let mut lines = LinesByName::new();
    for line in file.lines().take_while(|line| !is_later(line)) {
        match line.split_once(' ') {
            Some(("#", _)) => None,
            Some((name, rest)) => lines.insert(name, rest),
            None => lines.remove(line),
        };
    }
    lines
}

impl ReleaseTags {
    fn of(&self, name: &str) -> Vec<Tag> {
        let is_shadowed = !self.has_stages || self.contradicted.contains_key(name);
        let staged = |tag| if is_shadowed { to_alpha_stage(tag) } else { tag };
        parse(&self.recorded, name).map(staged).chain(parse(&self.own, name)).collect()
    }
}

#[expect(clippy::expect_used, reason = "a test parses every committed line")]
fn parse(lines: &LinesByName, name: &str) -> impl Iterator<Item = Tag> {
    let texts = lines.get(name).into_iter().flat_map(|line| line.split(" +"));
    texts.map(move |text| format!("+{}", text.trim_start_matches('+')).parse().expect(name))
}

/// Moves a tag to the alpha stage, where it is not enforced: its errors are only compared with the
/// errors of the handwritten rule.
fn to_alpha_stage(tag: Tag) -> Tag {
    let payload = match tag.name.as_str() {
        "isSubresource" | "supportsSubresource" => return tag,
        "alpha" | "beta" => tag.payload,
        _ => Payload::Tag(Box::new(tag)),
    };
    Tag { name: "alpha".to_owned(), arguments: Vec::new(), payload }
}

/// Whether a release has validation tags on a field such as `core.v1.NodeSpec.providerID`. When
/// Kubernetes adds tags to a field, it also changes the field's handwritten rule, so that both give
/// errors with the same types and paths.
#[must_use]
pub fn is_tagged(name: &str, release: Release) -> bool {
    TAGS.get(release).recorded.contains_key(name)
}

/// Returns the value of each feature gate that is named in an `ifEnabled` or `ifDisabled` tag.
#[must_use]
pub fn tag_options(features: &Features) -> BTreeMap<String, bool> {
    static GATES: LazyLock<BTreeMap<&str, Gate>> = LazyLock::new(|| {
        let arguments = [RECORDED, OWN].into_iter().flat_map(|file| file.split("abled(").skip(1));
        let names = arguments.filter_map(|text| Some(text.split_once(')')?.0.trim_matches('"')));
        names.filter_map(|name| Some((name, Gate::named(name)?))).collect()
    });
    GATES.values().map(|gate| (gate.to_string(), features.on(*gate))).collect()
}

/// Replaces the validation tags of a type and its fields with the tags of a release. `apf:` tags
/// are kept, because they apply in every release.
pub(super) fn attach_tags(type_def: &mut TypeDef, release: Release) {
    let tags = TAGS.get(release);
    let name = short_name(&type_def.openapi_name);
    type_def.rules.retain(Tag::is_apf);
    type_def.rules.extend(tags.of(name));

    for field in &mut type_def.fields {
        let attributes = std::mem::take(&mut field.rules);
        field.value_type = None;
        field.declaration = None;
        for tag in tags.of(&[name, ".", &field.name].concat()) {
            attach_tag_to_field(field, tag);
        }
        field.rules.extend(attributes.into_iter().filter(Tag::is_apf));
    }
}

/// Copies a type that is defined in Rust, and all types nested in it, with the fields and the
/// validation tags of a release.
pub(super) fn copy_with_tags(type_def: &TypeDef, release: Release) -> Arc<TypeDef> {
    let mut copy = type_def.clone();
    copy.fields.retain(|field| release.has_field(&type_def.openapi_name, &field.name));
    attach_tags(&mut copy, release);
    for field in &mut copy.fields {
        let shape = match &mut field.shape {
            Shape::List(list) => &mut list.item,
            Shape::Map(value) => &mut **value,
            shape => shape,
        };
        if let Shape::Struct(inner) = shape {
            *inner = TypeRef::Owned(copy_with_tags(inner, release));
        }
    }
    Arc::new(copy)
}

fn short_name(openapi_name: &str) -> &str {
    openapi_name
        .trim_start_matches("io.k8s.api.")
        .trim_start_matches("io.k8s.apimachinery.pkg.apis.")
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
fn attach_tag_to_field(field: &mut Field, mut tag: Tag) {
    let innermost = innermost(&mut tag);
    if innermost.name != "enum" {
        field.rules.push(tag);
        return;
    }

    let text =
        |value: Literal| if let Literal::Text(text) = value { text } else { value.to_string() };
    let mut constants: Vec<_> =
        innermost.arguments.drain(..).map(|each| text(each.value)).collect();
    let shape = if let Shape::List(list) = &field.shape { &list.item } else { &field.shape };
    if constants.is_empty()
        && let Shape::String(values) = shape
    {
        constants.extend(values.iter().map(|value| (*value).to_owned()));
    }

    field.value_type = Some(ValueType { rules: vec![tag], constants });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::types;

    #[test]
    fn a_line_holds_until_a_later_release_replaces_or_removes_it() {
        let file = "# a 0\na 1\n\n[1.34]\na 2\n[1.36]\na\n";
        let line = |version| lines_in(file, Release::containing(version).unwrap()).remove("a");
        assert_eq!(
            ["1.33", "1.34", "1.35", "1.36"].map(line),
            [Some("1"), Some("2"), Some("2"), None]
        );
    }

    #[test]
    fn every_own_line_names_a_field_and_every_enum_has_constants() {
        let mut unknown: LinesByName =
            Release::all().flat_map(|each| lines_in(OWN, each)).collect();
        for type_def in types::of_any_release() {
            let mut type_def = TypeDef::clone(type_def);
            attach_tags(&mut type_def, Release::LATEST);
            for field in &type_def.fields {
                let name = format!("{}.{}", short_name(&type_def.openapi_name), field.name);
                assert!(field.value_type.iter().all(|each| !each.constants.is_empty()), "{name}");
                unknown.remove(name.as_str());
            }
        }
        assert_eq!(Vec::from_iter(unknown.into_keys()), [""; 0]);
    }

    /// The tags of a type and of its fields, each with the name of its place and with the constants
    /// of its `enum`.
    fn placed_tags(type_def: &TypeDef) -> Vec<(String, Tag, Vec<String>)> {
        let name = short_name(&type_def.openapi_name);
        let mut placed = Vec::new();
        placed.extend(type_def.rules.iter().map(|tag| (name.to_owned(), tag.clone(), Vec::new())));
        for field in &type_def.fields {
            let name = format!("{name}.{}", field.name);
            placed.extend(field.rules.iter().map(|tag| (name.clone(), tag.clone(), Vec::new())));
            if let Some(ValueType { rules, constants }) = &field.value_type {
                placed.extend(rules.iter().map(|it| (name.clone(), it.clone(), constants.clone())));
            }
        }
        placed
    }

    /// Collects the tags in attributes of `type_def` and of its nested types that no release runs.
    fn find_discarded(type_def: &TypeDef, discarded: &mut Vec<String>) {
        let mut of_releases = Vec::new();
        for release in Release::all() {
            let mut copy = type_def.clone();
            attach_tags(&mut copy, release);
            of_releases.extend(placed_tags(&copy));
        }

        for placed in placed_tags(type_def) {
            let (name, tag, _) = &placed;
            let is_kept = match tag.is_apf() {
                true => name.starts_with("flowcontrol."),
                false => of_releases.contains(&placed),
            };
            // The derive asks for `optional` beside other tags, and it rejects nothing.
            let is_optional =
                tag.chain().all(|it| ["alpha", "beta", "optional"].contains(&&*it.name));
            if !is_kept && !is_optional {
                discarded.push(format!("{name} {tag}"));
            }
        }

        for field in &type_def.fields {
            for ignored in field.declaration.iter().flat_map(|it| &it.ignored_tags) {
                discarded.push(format!("{}.{} {}", type_def.name, field.name, ignored.tag));
            }
            let shape = match &field.shape {
                Shape::List(list) => &list.item,
                Shape::Map(value) => value,
                shape => shape,
            };
            if let Shape::Struct(inner) = shape {
                find_discarded(inner, discarded);
            }
        }
    }

    #[test]
    fn no_tag_in_an_attribute_of_a_built_in_type_is_discarded() {
        let mut discarded = Vec::new();
        for type_def in types::all_in_rust().into_iter().flatten() {
            find_discarded(type_def, &mut discarded);
        }
        discarded.sort();
        discarded.dedup();
        assert!(
            discarded.is_empty(),
            "The server never runs these tags, because it replaces the attributes of a built-in \
             type with the tags of the Kubernetes version:\n\n{}\n\nIn the spec of a FlowSchema \
             or priority level, write an `apf::` tag on the field instead. For any other field, \
             move the tag to crates/openapi/data/tags/own.txt. See \
             docs/development/adding-a-validation-rule.md.",
            discarded.join("\n")
        );
    }

    #[test]
    fn every_exception_names_tags_and_the_response_that_contradicts_them() {
        for release in Release::all() {
            for (name, rest) in lines_in(CONTRADICTED, release) {
                let (file, text) = rest.split_once(' ').unwrap();
                let path = format!("{}/../../{file}", env!("CARGO_MANIFEST_DIR"));
                assert!(is_tagged(name, release), "{name}");
                assert!(std::fs::read_to_string(path).unwrap().contains(text), "{name}");
            }
        }
    }
}
