//! Detects duplicate fields in a document without a schema.

use std::collections::BTreeSet;

use api::decode::Tree;

/// The maximum number of problems to report.
pub(crate) const PROBLEMS_MAX: usize = 100;

/// Adds `duplicate field "a.b[0].c"` for each repeated field, in document order, until `problems`
/// has 100 entries. `path` is the field path of `tree`, empty for the root.
pub fn note_duplicates(tree: &Tree, path: &str, problems: &mut Vec<String>) {
    note_below(tree, &mut path.to_owned(), problems);
}

fn note_below(tree: &Tree, path: &mut String, problems: &mut Vec<String>) {
    let length = path.len();
    match tree {
        Tree::Object(members) => {
            let mut seen = BTreeSet::new();
            for (name, member) in members {
                path.extend([if length == 0 { "" } else { "." }, name]);
                if !seen.insert(name) && problems.len() < PROBLEMS_MAX {
                    problems.push(format!("duplicate field {}", api::quote::go_quote(path)));
                }
                note_below(member, path, problems);
                path.truncate(length);
            }
        }
        Tree::List(items) => {
            for (index, item) in items.iter().enumerate() {
                path.extend(["[", &index.to_string(), "]"]);
                note_below(item, path, problems);
                path.truncate(length);
            }
        }
        Tree::Null | Tree::Bool(_) | Tree::Number(_) | Tree::String(_) => {}
    }
}

/// Adds a problem, up to [`PROBLEMS_MAX`].
pub(crate) fn note(problems: &mut Vec<String>, problem: String) {
    if problems.len() < PROBLEMS_MAX {
        problems.push(problem);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_members_are_named_with_their_path() {
        let tree = api::decode::parse_json(br#"{"a":{"b":1,"b":2},"c":[{"d":1,"d":1}],"a":0}"#);
        let mut problems = Vec::new();
        note_duplicates(&tree.unwrap(), "", &mut problems);
        assert_eq!(
            problems,
            ["duplicate field \"a.b\"", "duplicate field \"c[0].d\"", "duplicate field \"a\""]
        );
    }
}
