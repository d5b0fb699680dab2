//! ControllerRevisions: one state of something, kept.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};

use super::checks;

/// The rules of a new revision.
pub(crate) fn create(object: &Value, errors: &mut ErrorList) {
    let path = Path::new("data");
    match object.member("data") {
        Value::Null => errors.push(Error::required(&path, "data is mandatory")),
        Value::Object(_) => {}
        _ => errors.push(Error::required(&path, "data must be a valid JSON object")),
    }
    checks::not_negative(errors, object, &Path::default(), &["revision"]);
}

/// The rules of a changed revision. What it holds is raw JSON, of which every byte counts: whoever
/// has the text compares it ([`crate::raw`]).
pub(crate) fn update(object: &Value, _old: &Value, errors: &mut ErrorList) {
    checks::not_negative(errors, object, &Path::default(), &["revision"]);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn texts(check: impl Fn(&mut ErrorList)) -> Vec<String> {
        let mut errors = ErrorList::default();
        check(&mut errors);
        errors.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_revision_holds_an_object() {
        let of = |data: Value| texts(|errors| create(&json!({ "data": data }), errors));
        assert!(of(json!({})).is_empty());
        assert_eq!(of(Value::Null), ["data: Required value: data is mandatory"]);
        for data in [json!([1]), json!("x"), json!(5)] {
            assert_eq!(of(data), ["data: Required value: data must be a valid JSON object"]);
        }
    }

    #[test]
    fn the_number_of_a_revision_is_not_negative() {
        let of = |number: i64| {
            texts(|errors| update(&json!({ "revision": number }), &Value::Null, errors))
        };
        assert!(of(0).is_empty());
        assert_eq!(of(-1), ["revision: Invalid value: -1: must be greater than or equal to 0"]);
    }
}
