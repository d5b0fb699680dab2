//! Reads `apiVersion` and `kind` from a body.

use api::decode::Tree;

use api::meta::GroupVersionKind;

/// The body's kind; missing parts default to the route's.
pub(super) fn declared_kind(
    tree: &Tree,
    expected: &GroupVersionKind,
) -> Result<GroupVersionKind, String> {
    match tree {
        Tree::Object(_) | Tree::Null => {}
        other => {
            return Err(format!(
                "couldn't get version/kind; json parse error: json: cannot unmarshal {} into Go \
                 value of type struct {{ APIVersion string \"json:\\\"apiVersion,omitempty\\\"\"; \
                 Kind string \"json:\\\"kind,omitempty\\\"\" }}",
                other.kind()
            ));
        }
    }

    check_type_meta_strings(tree)?;
    let text = |field: &str| last_string_field(tree, field);
    let mut found = expected.clone();
    let kind = text("kind");
    if !kind.is_empty() {
        kind.clone_into(&mut found.kind);
    }

    let api_version = text("apiVersion");
    let (group, version) = match api_version.split_once('/') {
        None => ("", api_version),
        Some((_, version)) if version.contains('/') => {
            return Err(format!("unexpected GroupVersion string: {api_version}"));
        }
        Some(both) => both,
    };
    if !version.is_empty() || !(group.is_empty() || group == expected.group) {
        (found.group, found.version) = (group.to_owned(), version.to_owned());
    }
    Ok(found)
}

/// Checks that `apiVersion` and `kind` are strings or null; the error names the first that is not.
fn check_type_meta_strings(tree: &Tree) -> Result<(), String> {
    let Tree::Object(fields) = tree else { return Ok(()) };
    for (name, value) in fields {
        if let Some(field) = type_meta_field(name)
            && !matches!(value, Tree::Null | Tree::String(_))
        {
            return Err(not_text(field, value.kind()));
        }
    }
    Ok(())
}

/// The last string value among the fields whose names match `wanted`; empty if there is none.
fn last_string_field<'t>(tree: &'t Tree, wanted: &str) -> &'t str {
    let Tree::Object(fields) = tree else { return "" };
    let texts = fields.iter().rev().filter(|(name, _)| type_meta_field(name) == Some(wanted));
    let mut texts = texts.filter_map(|(_, value)| match value {
        Tree::String(text) => Some(text.as_str()),
        _ => None,
    });
    texts.next().unwrap_or_default()
}

/// The TypeMeta field that a name matches. kube-apiserver looks up `kind` and `apiVersion`
/// case-insensitively, although other field names are case-sensitive.
fn type_meta_field(name: &str) -> Option<&'static str> {
    let is = |wanted: &str| name.chars().map(fold_case).eq(wanted.chars().map(fold_case));
    ["kind", "apiVersion"].into_iter().find(|wanted| is(wanted))
}

/// Folds case as Go does: the Kelvin sign and the long s fold to ASCII `k` and `s`.
fn fold_case(letter: char) -> char {
    match letter {
        '\u{212a}' => 'k',
        '\u{17f}' => 's',
        other => other.to_ascii_lowercase(),
    }
}

/// The error for a `kind` or `apiVersion` that is not a string.
#[must_use]
pub fn not_text(field: &str, found: &str) -> String {
    format!(
        "couldn't get version/kind; json parse error: json: cannot unmarshal {found} into Go struct \
         field .{field} of type string"
    )
}

#[cfg(test)]
mod tests {
    use api::decode::parse_json;

    use super::*;

    fn found(text: &str) -> Result<String, String> {
        let expected = GroupVersionKind::new("apps", "v1", "Deployment");
        let kind = declared_kind(&parse_json(text.as_bytes()).unwrap(), &expected)?;
        Ok(format!("{} {}", kind.group_version(), kind.kind))
    }

    /// The expected values are from kube-apiserver's responses to create requests.
    #[test]
    fn kind_and_version_are_matched_case_insensitively() {
        for (text, expected) in [
            (r#"{"Kind": "Foo"}"#, "apps/v1 Foo"),
            (r#"{"apiversion": "v2"}"#, "v2 Deployment"),
            (r#"{"kind": "Deployment", "Kind": "Foo"}"#, "apps/v1 Foo"),
            (r#"{"Kind": "Foo", "kind": "Deployment"}"#, "apps/v1 Deployment"),
            (r#"{"kind": "Foo", "Kind": null}"#, "apps/v1 Foo"),
        ] {
            assert_eq!(found(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn non_string_kind_is_rejected_under_its_canonical_name() {
        assert_eq!(
            found(r#"{"KIND": 5}"#).unwrap_err(),
            "couldn't get version/kind; json parse error: json: cannot unmarshal number into Go \
             struct field .kind of type string"
        );
    }
}
