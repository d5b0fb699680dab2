//! The query parameters of a list that determine its verb and name.
//!
//! The full query is decoded and validated elsewhere. Here, an invalid `limit`, `timeoutSeconds` or
//! `fieldSelector` is not an error, but yields no object name.

use api::query::{first, is_true};

/// The parameters of a request for a collection.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ListQuery {
    pub(super) watch: bool,
    /// The `metadata.name` that the field selector requires, if it is a valid path segment.
    pub(super) required_name: Option<String>,
}

impl ListQuery {
    pub(super) fn read(query: &str) -> Self {
        Self { watch: is_watch(query), required_name: required_name(query) }
    }
}

fn is_watch(query: &str) -> bool {
    first(query, "watch").is_some_and(|value| is_true(&value))
}

fn required_name(query: &str) -> Option<String> {
    let is_number = |key| first(query, key).is_none_or(|value| value.parse::<i64>().is_ok());
    if !is_number("limit") || !is_number("timeoutSeconds") {
        return None;
    }
    let requirements = field_requirements(&first(query, "fieldSelector")?)?;
    let (_, name) = requirements.into_iter().find(|(field, _)| field == "metadata.name")?;
    is_path_segment(&name).then_some(name)
}

fn is_path_segment(name: &str) -> bool {
    !name.is_empty() && name != "." && name != ".." && !name.contains(['/', '%'])
}

/// The fields that a selector requires to equal a value, sorted as kube-apiserver sorts them;
/// `None` if the selector is invalid.
pub(super) fn field_requirements(selector: &str) -> Option<Vec<(String, String)>> {
    let terms = api::field_selector::parse(selector).ok()?.into_iter();
    Some(terms.filter(|term| term.equal).map(|term| (term.field, term.value)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name_in(selector: &str) -> Option<String> {
        required_name(&format!("fieldSelector={}", selector.replace('=', "%3D")))
    }

    #[test]
    fn equality_on_the_name_gives_the_name() {
        assert_eq!(name_in("metadata.name=a").as_deref(), Some("a"));
        assert_eq!(name_in("spec.x=y,metadata.name==a").as_deref(), Some("a"));
        assert_eq!(name_in("metadata.name=b,,metadata.name=a").as_deref(), Some("a"));
        assert_eq!(name_in(r"metadata.name=a\,b").as_deref(), Some("a,b"));
    }

    #[test]
    fn other_selectors_give_none() {
        for selector in [
            "",
            "metadata.name!=a",
            "metadata.namespace=a",
            "metadata.name=",
            "a",
            "metadata.name=a=b",
            "metadata.name=a,broken",
            r"metadata.name=a\x",
            r"metadata.name=a\",
            "metadata.name=..",
            "metadata.name=a/b",
            "metadata.name=a%25b",
        ] {
            assert_eq!(name_in(selector), None, "{selector}");
        }
    }

    #[test]
    fn a_query_that_does_not_decode_keeps_the_verb_and_loses_the_name() {
        let list = ListQuery::read("watch=true&limit=bad&fieldSelector=metadata.name%3Da");
        assert_eq!(list, ListQuery { watch: true, required_name: None });
        let list = ListQuery::read("timeoutSeconds=&fieldSelector=metadata.name%3Da");
        assert_eq!(list, ListQuery::default());
    }

    #[test]
    fn only_false_and_zero_disable_watch() {
        for (query, expected) in [
            ("watch", true),
            ("watch=", true),
            ("watch=no", true),
            ("watch=FALSE", false),
            ("watch=0", false),
            ("watch=0&watch=1", false),
            ("", false),
        ] {
            assert_eq!(is_watch(query), expected, "{query}");
        }
    }
}
