//! YAML documents as JSON values.

use libyaml_safer::{Document, NodeData, Parser, ScalarStyle};
use serde_json::{Map, Value};

/// Limits on a document after expanding aliases, which can make a short one huge or cyclic.
const MAX_NODES: usize = 1_000_000;
const MAX_DEPTH: usize = 100;

#[derive(Debug, thiserror::Error)]
pub(crate) enum YamlError {
    #[error("{0}")]
    Syntax(#[from] libyaml_safer::Error),
    #[error("a key is not a scalar")]
    Key,
    #[error("a document is too large or too deep")]
    Size,
}

pub(crate) fn documents(text: &[u8]) -> Result<Vec<Value>, YamlError> {
    // The parser panics on a block scalar that ends without a line break.
    let text = [text, if text.ends_with(b"\n") { b"" } else { b"\n" }].concat();
    let mut parser = Parser::new();
    parser.set_input(text.as_slice());
    let mut documents = Vec::new();
    loop {
        let document = Document::load(&mut parser)?;
        if document.nodes.is_empty() {
            return Ok(documents);
        }
        documents.push(value(&document, 1, 0, &mut 0)?);
    }
}

fn value(document: &Document, id: i32, depth: usize, seen: &mut usize) -> Result<Value, YamlError> {
    *seen += 1;
    if depth > MAX_DEPTH || *seen > MAX_NODES {
        return Err(YamlError::Size);
    }

    let data = |id| document.get_node(id).map(|node| &node.data);
    Ok(match data(id) {
        Some(NodeData::Scalar { value, style: ScalarStyle::Plain }) => plain(value),
        Some(NodeData::Scalar { value, .. }) => value.as_str().into(),
        Some(NodeData::Sequence { items, .. }) => {
            let items = items.iter().map(|item| value(document, *item, depth + 1, seen));
            Value::Array(items.collect::<Result<_, _>>()?)
        }
        Some(NodeData::Mapping { pairs, .. }) => {
            let mut fields = Map::new();
            for pair in pairs {
                let Some(NodeData::Scalar { value: key, .. }) = data(pair.key) else {
                    return Err(YamlError::Key);
                };
                match value(document, pair.value, depth + 1, seen)? {
                    Value::Object(merged) if key == "<<" => fields.extend(merged),
                    other => fields.extend([(key.clone(), other)]),
                }
            }
            fields.into()
        }
        Some(NodeData::NoNode) | None => Value::Null,
    })
}

fn plain(text: &str) -> Value {
    let octal = text.strip_prefix('0').and_then(|digits| u32::from_str_radix(digits, 8).ok());
    match text {
        "" | "~" | "null" => Value::Null,
        "true" | "True" => true.into(),
        "false" | "False" => false.into(),
        _ => match octal {
            Some(number) => number.into(),
            None => text.parse().map_or_else(|_| text.into(), Value::Number),
        },
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn scalars_aliases_and_several_documents_are_read() {
        let text = b"a: &x {b: 1, c: '1', d: 0644, e: 1Gi, f: true}\ng: {<<: *x, b: ~}\n---\n[1.5]";
        let first = json!({
            "a": {"b": 1, "c": "1", "d": 420, "e": "1Gi", "f": true},
            "g": {"b": null, "c": "1", "d": 420, "e": "1Gi", "f": true},
        });
        assert_eq!(documents(text).unwrap(), [first, json!([1.5])]);
        assert_eq!(documents(b"a: |\n  b").unwrap(), [json!({"a": "b\n"})]);
    }

    #[test]
    fn templates_and_cycles_are_errors() {
        assert!(matches!(documents(b"a: {{b}}"), Err(YamlError::Key)));
        assert!(matches!(documents(b"&a [*a]"), Err(YamlError::Size)));
        assert!(matches!(documents(b"a: ["), Err(YamlError::Syntax(_))));
    }
}
