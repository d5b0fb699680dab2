//! Label and field selectors: `SELECTOR \0 VALUE`.
//!
//! What must hold: a repeated requirement changes nothing; every value can be selected.

use std::borrow::Cow;
use std::collections::BTreeMap;

use api::field_selector::FieldSelector;
use validation::label_selector::LabelSelector;

use crate::{bounded, texts};

pub(super) fn run(data: &[u8]) {
    let Some([selector, value]) = texts(data) else { return };
    bounded(|| {
        labels(selector, value);
        fields(selector, value);
    });
}

fn labels(selector: &str, value: &str) {
    let Ok(parsed) = LabelSelector::parse(selector) else { return };
    // Repeating a selector does not change its meaning.
    let twice = format!("{selector},{selector}");
    let twice = if parsed.is_empty() { Ok(parsed.clone()) } else { LabelSelector::parse(&twice) };
    let twice = twice.expect("two requirements are requirements");

    let labels = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    };
    for labels in [labels(&[]), labels(&[("a", value)]), labels(&[("a", "1"), ("b", value)])] {
        let matches = parsed.matches(&labels);
        assert_eq!(matches, twice.matches(&labels), "{selector:?} {labels:?}");
        assert!(matches || !parsed.is_empty());
    }
}

fn fields(selector: &str, value: &str) {
    // Any value can be escaped into a selector that matches it.
    let escaped: String = value
        .chars()
        .flat_map(|character| {
            let slash = matches!(character, '\\' | ',' | '=').then_some('\\');
            slash.into_iter().chain([character])
        })
        .collect();
    let wanted = FieldSelector::parse(&format!("metadata.name={escaped}"));
    let wanted = wanted.expect("nothing in it has a meaning");
    assert_eq!(wanted.required("metadata.name"), Some(value));

    let Ok(parsed) = FieldSelector::parse(selector) else { return };
    let twice = FieldSelector::parse(&format!("{selector},{selector}"));
    let twice = twice.expect("two terms are terms");
    let fields: Vec<String> = parsed.fields().map(str::to_owned).collect();
    let of = |field: &str| Some(Cow::Borrowed(if field == "a" { value } else { "" }));
    let matches = parsed.matches(of);
    assert_eq!(matches, twice.matches(of), "{selector:?}");
    for field in &fields {
        let required = parsed.required(field);
        let found = of(field).unwrap_or_default();
        assert!(!matches || required.is_none_or(|required| required == found), "{selector:?}");
    }
}
