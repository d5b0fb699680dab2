//! Seeds from the crates' test vectors.

use std::path::Path;
use std::{fs, io};

use auth::request_info::RequestInfo;
use serde_json::Value;

use super::{Seeds, choice_and_texts, texts};
use crate::kinds;

pub(super) fn seeds(repository: &Path, seeds: &mut Seeds) -> io::Result<()> {
    for case in document(&repository.join("crates/auth/tests/data/request-info.json"))? {
        let text = |member: &str| case[member].as_str().unwrap_or_default();
        let (path, query) = text("url").split_once('?').unwrap_or((text("url"), ""));
        seeds.insert(("request_info", texts(&[text("method"), path, query])));
    }
    for case in lines(&repository.join("crates/codec/src/yaml/recorded.jsonl"))? {
        seeds.insert(("yaml", case["text"].as_str().unwrap_or_default().into()));
    }
    for case in lines(&repository.join("crates/codec/src/yaml/written.jsonl"))? {
        seeds.insert(("yaml", case["yaml"].as_str().unwrap_or_default().into()));
    }
    for case in lines(&repository.join("crates/kinds/tests/data/creates.jsonl"))? {
        created(&case, seeds);
    }
    custom(&repository.join("crates/crds/tests/data"), seeds)?;
    for text in ["100m", "1Ki", "1e3", "-0.5", "2024-02-29T12:30:00Z", "2024-02-29T12:30:00.5Z"] {
        seeds.insert(("scalars", texts(&[text])));
    }
    Ok(())
}

fn created(case: &Value, seeds: &mut Seeds) {
    let path = case["path"].as_str().unwrap_or_default();
    let Ok(info) = RequestInfo::resolve("POST", path, None) else { return };
    let kind = kinds::choice_of(&info.api_group, &info.api_version, &info.resource);
    let Some(kind) = kind else { return };
    let body = case["body"].to_string();
    let answer = case["answer"].to_string();
    seeds.insert(("validation", choice_and_texts(kind, &[&body, &answer])));
    seeds.insert(("strategic_patch", choice_and_texts(kind, &[&answer, &body])));
    seeds.insert(("apply", choice_and_texts(kind, &[&answer, &body])));
}

fn custom(folder: &Path, seeds: &mut Seeds) -> io::Result<()> {
    let mut subject = Value::Null;
    let rules = [lines(&folder.join("expressions.jsonl"))?, lines(&folder.join("costs.jsonl"))?];
    for case in rules.concat() {
        if !case["spec"].is_null() {
            subject.clone_from(&case["spec"]);
        }
        let rule = case["rule"].as_str().unwrap_or_default();
        seeds.insert(("cel", texts(&[rule, &subject.to_string()])));
    }

    for case in lines(&folder.join("objects.jsonl"))? {
        let schema = serde_json::json!({"type": "object", "properties": {"spec": case["schema"]}});
        for object in case["cases"].as_array().into_iter().flatten() {
            let object = serde_json::json!({"spec": object["spec"]}).to_string();
            seeds.insert(("schema", texts(&[&schema.to_string(), &object, &object])));
        }
    }

    for case in lines(&folder.join("definitions.jsonl"))? {
        let schema = &case["crd"]["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        seeds.insert(("schema", texts(&[&schema.to_string(), "{}", "{}"])));
    }

    let object = r#"{"a":{"d":[1,2,{"e":"x"}]},"status":{"conditions":[{"type":"Ready","n":2}]}}"#;
    for path in [
        ".a.d[1:2]",
        ".a.d[-1].e",
        "..e",
        "{.a.d[*]}",
        ".a['d'][0,2]",
        r#".status.conditions[?(@.type=="Ready")].n"#,
        ".status.conditions[?(@..n>1)].type",
    ] {
        seeds.insert(("columns", texts(&[path, object])));
    }
    Ok(())
}

/// Reads a JSON Lines file.
pub(super) fn lines(path: &Path) -> io::Result<Vec<Value>> {
    let text = fs::read_to_string(path)?;
    Ok(text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}

/// Reads a file with a JSON array.
fn document(path: &Path) -> io::Result<Vec<Value>> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}
