//! Reads the requests of the recorded cases in `e2e/cases*`.

use std::path::Path;
use std::{fs, io};

use serde_json::Value;

#[derive(Debug, Clone, Default)]
pub(super) struct Request {
    pub(super) method: String,
    pub(super) path: String,
    pub(super) query: String,
    pub(super) content_type: String,
    pub(super) accept: String,
    /// The body; empty if there is none.
    pub(super) body: String,
}

/// Reads all requests, grouped by case.
pub(super) fn read(repository: &Path) -> io::Result<Vec<Vec<Request>>> {
    let mut cases = Vec::new();
    for folder in fs::read_dir(repository.join("e2e"))? {
        let folder = folder?;
        if !folder.file_name().to_string_lossy().starts_with("cases") {
            continue;
        }
        for file in fs::read_dir(folder.path())? {
            let path = file?.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                let document: Value = serde_json::from_slice(&fs::read(path)?)?;
                cases.extend(document.as_array().into_iter().flatten().map(requests));
            }
        }
    }
    Ok(cases)
}

fn requests(case: &Value) -> Vec<Request> {
    case["steps"].as_array().into_iter().flatten().filter_map(request).collect()
}

fn request(step: &Value) -> Option<Request> {
    let header = |name: &str| {
        let headers = step["headers"].as_object().into_iter().flatten();
        let mut found = headers.filter(|(found, _)| found.eq_ignore_ascii_case(name));
        found.next().and_then(|(_, value)| value.as_str()).unwrap_or_default().to_owned()
    };
    let url = step["path"].as_str()?;
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let body = match (&step["body"], step["text"].as_str()) {
        (_, Some(text)) => text.to_owned(),
        (Value::Null, None) => String::new(),
        (body, None) => body.to_string(),
    };
    Some(Request {
        method: step["method"].as_str().unwrap_or("GET").to_owned(),
        path: path.to_owned(),
        query: query.to_owned(),
        content_type: header("Content-Type"),
        accept: header("Accept"),
        body,
    })
}
