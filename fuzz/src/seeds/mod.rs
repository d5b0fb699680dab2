//! The seed corpus, built from the recorded cases and test vectors.

mod cases;
mod certificates;
pub mod jwt;
mod operator;
mod requests;
mod vectors;

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use serde_json::{Value, json};

/// The maximum seed size, which equals the `-max_len` in `fuzz/run`. Larger inputs are slower.
const INPUT_BYTES_MAX: usize = 4096;

/// Pairs of target name and input.
type Seeds = BTreeSet<(&'static str, Vec<u8>)>;

/// Writes a directory of seeds for each target, and returns the total number of seeds.
///
/// # Errors
///
/// If reading the cases or writing the corpus fails.
pub fn write(repository: &Path, corpus: &Path) -> io::Result<usize> {
    let mut seeds = Seeds::new();
    requests::seeds(&cases::read(repository)?, &mut seeds);
    vectors::seeds(repository, &mut seeds)?;
    operator::seeds(repository, &mut seeds)?;
    certificates::seeds(repository, &mut seeds)?;
    jwt::seeds(&mut seeds);
    seeds.retain(|(_, input)| input.len() <= INPUT_BYTES_MAX);
    for (index, (target, input)) in seeds.iter().enumerate() {
        let folder = corpus.join(target);
        fs::create_dir_all(&folder)?;
        fs::write(folder.join(format!("seed-{index}")), input)?;
    }
    Ok(seeds.len())
}

/// The inverse of [`crate::texts`].
fn texts(parts: &[&str]) -> Vec<u8> {
    parts.join("\0").into_bytes()
}

/// The inverse of [`crate::choice_and_texts`].
fn choice_and_texts(choice: u8, parts: &[&str]) -> Vec<u8> {
    let mut input = vec![choice];
    input.extend(texts(parts));
    input
}

/// Builds a CRD with one version, which has this schema.
#[must_use]
pub fn definition(schema: &Value) -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"kind": "Widget", "listKind": "WidgetList", "plural": "widgets",
                "singular": "widget"},
            "conversion": {"strategy": "None"},
            "versions": [{"name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": schema}}],
        },
    })
}
