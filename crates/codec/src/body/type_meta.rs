//! What a body says it is.

use api::decode::Tree;

use api::meta::GroupVersionKind;

/// The kind that the body names; what it leaves out is the route's.
pub(super) fn found_kind(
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
    check_type_is_text(tree)?;
    let text = |member: &str| last_text(tree, member);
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

/// What a document says of its kind must be text; the first member that is not is named.
fn check_type_is_text(tree: &Tree) -> Result<(), String> {
    let Tree::Object(members) = tree else { return Ok(()) };
    for (name, value) in members {
        if let Some(member) = names_type(name)
            && !matches!(value, Tree::Null | Tree::String(_))
        {
            return Err(not_text(member, value.kind()));
        }
    }
    Ok(())
}

/// The text of the last of the members that are read as this one.
fn last_text<'t>(tree: &'t Tree, wanted: &str) -> &'t str {
    let Tree::Object(members) = tree else { return "" };
    let texts = members.iter().rev().filter(|(name, _)| names_type(name) == Some(wanted));
    let mut texts = texts.filter_map(|(_, value)| match value {
        Tree::String(text) => Some(text.as_str()),
        _ => None,
    });
    texts.next().unwrap_or_default()
}

/// Which member of a document's type a name stands for. kube-apiserver looks for them with the one
/// parser it has that does not care for the case of letters, whatever it reads the rest with.
fn names_type(name: &str) -> Option<&'static str> {
    let is = |wanted: &str| name.chars().map(folded).eq(wanted.chars().map(folded));
    ["kind", "apiVersion"].into_iter().find(|wanted| is(wanted))
}

/// The least of the letters that differ only in case; two that are not of ASCII have one there.
fn folded(letter: char) -> char {
    match letter {
        '\u{212a}' => 'k',
        '\u{17f}' => 's',
        other => other.to_ascii_lowercase(),
    }
}

/// The error for a kind or version that is no text.
#[must_use]
pub fn not_text(member: &str, found: &str) -> String {
    format!(
        "couldn't get version/kind; json parse error: json: cannot unmarshal {found} into Go struct \
         field .{member} of type string"
    )
}

#[cfg(test)]
mod tests {
    use api::decode::parse_json;

    use super::*;

    fn found(text: &str) -> Result<String, String> {
        let expected = GroupVersionKind::new("apps", "v1", "Deployment");
        let kind = found_kind(&parse_json(text.as_bytes()).unwrap(), &expected)?;
        Ok(format!("{} {}", kind.group_version(), kind.kind))
    }

    /// As kube-apiserver answered to creates.
    #[test]
    fn kind_and_version_are_found_whatever_the_case_of_their_letters() {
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
    fn a_kind_that_is_no_text_is_refused_by_its_right_name() {
        assert_eq!(
            found(r#"{"KIND": 5}"#).unwrap_err(),
            "couldn't get version/kind; json parse error: json: cannot unmarshal number into Go \
             struct field .kind of type string"
        );
    }
}
