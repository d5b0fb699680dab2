use serde_json::json;

use super::*;

const DATA: &[RawMember] = &[RawMember { path: &["data"], immutable: None }];
const IN_LIST: &[RawMember] =
    &[RawMember { path: &["spec", "config", EACH, "parameters"], immutable: None }];

fn texts_of(members: &[RawMember], object: &str) -> Vec<String> {
    let texts = RawTexts::of_json(members, object.as_bytes());
    texts.iter().map(|text| text.text().to_owned()).collect()
}

#[test]
fn text_is_kept_only_if_it_differs_from_the_serialization() {
    for plain in [r#"{"b":1,"a":"é"}"#, "{}", "[1,2]", "5", "null"] {
        assert!(texts_of(DATA, &format!(r#"{{"data":{plain}}}"#)).is_empty(), "{plain}");
    }
    // kube-apiserver keeps each of these texts unchanged.
    for other in [r#"{"a": 1}"#, r#"{"a":1e3}"#, r#"{"a":1,"a":1}"#, r#"{"a":"\u0041"}"#, r#""<""#]
    {
        assert_eq!(texts_of(DATA, &format!(r#" {{"x":1, "data" :  {other} }}"#)), [other]);
    }
}

#[test]
fn texts_in_list_items_are_found_and_written_back() {
    let object =
        r#"{"spec":{"config":[{"parameters":{"a":1}},{"x":1},{"parameters":{ "b": 2 }}]}}"#;
    let texts = RawTexts::of_json(IN_LIST, object.as_bytes());
    assert_eq!(
        texts.iter().map(RawText::path).collect::<Vec<_>>(),
        [[Step::Member("spec"), Step::Member("config"), Step::Item(2), Step::Member("parameters")]]
    );
    let value: Value = serde_json::from_str(object).unwrap();
    assert_eq!(String::from_utf8(texts.write(&value)).unwrap(), object);
}

#[test]
fn compact_text_keeps_all_but_spaces() {
    let texts = RawTexts::of_json(
        DATA,
        br#"{"data":{ "a": 1.0, "b":[1e3 , 2],"c":"\u0041 < \" ", "a":2}}"#,
    );
    let compacted = texts.compacted();
    let shown: Vec<_> = compacted.iter().map(RawText::text).collect();
    assert_eq!(shown, [r#"{"a":1.0,"b":[1e3,2],"c":"\u0041 \u003c \" ","a":2}"#]);
    assert!(RawTexts::of_json(DATA, br#"{"data":{ "a": 1 }}"#).compacted().is_empty());
}

#[test]
fn canonical_form_sorts_keys_and_normalizes_numbers() {
    // The expected texts are from kube-apiserver's responses to server-side applies.
    for (sent, kept) in [
        (r#"{"b":1,"a":{"d":1,"c":2}}"#, r#"{"a":{"c":2,"d":1},"b":1}"#),
        (r#"{"a":1.0,"b":1e3,"c":1E5}"#, r#"{"a":1,"b":1000,"c":100000}"#),
        (r#"{"a":12345678901234567890}"#, r#"{"a":12345678901234567000}"#),
        (r#"{"a":"<\u00e9"}"#, r#"{"a":"\u003cé"}"#),
        (r#"{"a":1.5e300,"b":2e-7}"#, r#"{"a":1.5e+300,"b":2e-7}"#),
    ] {
        let mut object: Value = serde_json::from_str(&format!(r#"{{"data":{sent}}}"#)).unwrap();
        let texts = RawTexts::canonical(DATA, &mut object);
        let written = String::from_utf8(texts.write(&object)).unwrap();
        assert_eq!(written, format!(r#"{{"data":{kept}}}"#));
    }
}

#[test]
fn merge_patch_sorts_the_objects_it_touches() {
    let mut object = json!({"data": {"b": {"y": 1, "x": 2}, "a": {"d": 1, "c": 2}}});
    sort_merged(DATA, &mut object, &json!({"data": {"a": {"d": 1}}}));
    assert_eq!(object.to_string(), r#"{"data":{"a":{"c":2,"d":1},"b":{"y":1,"x":2}}}"#);
}

#[test]
fn text_is_dropped_when_its_value_changes() {
    let mut texts = RawTexts::of_json(DATA, br#"{"data":{"b": 1,"a":2}}"#);
    texts.keep_to(&json!({"data": {"b": 1, "a": 2}, "more": 1}));
    assert!(!texts.is_empty());
    for other in [json!({"data": {"a": 2, "b": 1}}), json!({"data": {"b": 1}}), json!({})] {
        let mut texts = texts.clone();
        texts.keep_to(&other);
        assert!(texts.is_empty(), "{other}");
    }
}

#[test]
fn stored_text_is_byte_exact() {
    let kept = |text: &str| {
        let object = format!(r#"{{"data":{text}}}"#);
        let value: Value = serde_json::from_str(&object).unwrap();
        RawTexts::of_json(DATA, object.as_bytes()).of_member(&DATA[0], &value)
    };
    let all = [r#"{"a":1,"b":2}"#, r#"{"b":2,"a":1}"#, r#"{"a":1, "b":2}"#, r#"{"a":1.0,"b":2}"#];
    for (index, one) in all.iter().enumerate() {
        for (other_index, other) in all.iter().enumerate() {
            assert_eq!(kept(one) == kept(other), index == other_index, "{one} {other}");
        }
    }
}

#[test]
fn subresource_replaces_only_its_own_texts() {
    let members: &[RawMember] = &[
        RawMember { path: &["spec", "raw"], immutable: None },
        RawMember { path: &["status", "raw"], immutable: None },
    ];
    let sent = RawTexts::of_json(members, br#"{"spec":{"raw":[ 1]},"status":{"raw":[ 2]}}"#);
    let live = RawTexts::of_json(members, br#"{"spec":{"raw":[3 ]},"status":{"raw":[4 ]}}"#);
    let texts = sent.below(&["status"], &live);
    assert_eq!(texts.iter().map(RawText::text).collect::<Vec<_>>(), ["[ 2]", "[3 ]"]);
}

/// `kinds::raw::members` must list exactly the RawExtension fields of the built-in types.
#[test]
fn the_list_of_kinds_names_all_raw_json_of_their_types() {
    use api::schema::{Shape, TypeDef};

    fn walk<'t>(
        type_def: &'t TypeDef,
        path: &mut Vec<&'t str>,
        types: &mut Vec<&'t str>,
        found: &mut Vec<Vec<String>>,
    ) {
        if types.contains(&type_def.openapi_name.as_str()) {
            return;
        }
        types.push(&type_def.openapi_name);

        for field in &type_def.fields {
            let before = path.len();
            path.push(&field.name);
            let mut shape = &field.shape;
            while let Shape::List(list) = shape {
                path.push(EACH);
                shape = &list.item;
            }
            match shape {
                Shape::Struct(inner) => walk(inner, path, types, found),
                Shape::Json("io.k8s.apimachinery.pkg.runtime.RawExtension") => {
                    found.push(path.iter().map(|name| (*name).to_owned()).collect());
                }
                _ => {}
            }
            path.truncate(before);
        }
        types.pop();
    }

    let mut total = 0;
    for recorded in openapi::recorded::group_versions() {
        let group = &recorded.group_version().group;
        for resource in recorded.resources(features::Release::default()) {
            let mut found = Vec::new();
            walk(&resource.type_def, &mut Vec::new(), &mut Vec::new(), &mut found);
            let listed = kinds::raw::members(group, &resource.kind);
            let mut listed: Vec<Vec<String>> = listed
                .iter()
                .map(|member| member.path.iter().map(|name| (*name).to_owned()).collect())
                .collect();
            total += listed.len();
            found.sort();
            listed.sort();
            assert_eq!(found, listed, "{group} {}", resource.kind);
        }
    }
    assert!(total >= 6);
}

#[test]
fn a_key_that_serde_json_reserves_is_kept_like_any_other() {
    let key = "$serde_json::private::RawValue";
    let object = format!(r#"{{"beside":{{"{key}":"1"}},"data":{{"{key}": 1.0}}}}"#);
    let texts = RawTexts::of_json(DATA, object.as_bytes());
    let written = texts.write(&api::json::parse(object.as_bytes()).unwrap());
    assert_eq!(String::from_utf8(written).unwrap(), object);
}
