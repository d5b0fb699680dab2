//! ConfigMaps, secrets, namespaces.

use api::decode::{Tree, parse_json};
use api::json::Fields;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path, Shown};

use super::checks;

/// The most bytes of data in a ConfigMap or Secret.
const DATA_BYTES_MAX: usize = 1024 * 1024;

const FIXED: &str = "field is immutable when `immutable` is set";

/// What secrets of a type must hold.
const SECRET_KEYS: [(&str, &[&str]); 3] = [
    ("kubernetes.io/dockercfg", &[".dockercfg"]),
    ("kubernetes.io/dockerconfigjson", &[".dockerconfigjson"]),
    ("kubernetes.io/tls", &["tls.crt", "tls.key"]),
];

/// The rules of a ConfigMap.
pub(crate) fn create_config_map(object: &Value, errors: &mut ErrorList) {
    let mut bytes = 0;
    let path = Path::new("data");
    for (key, value) in object.entries("data") {
        let path = path.key(key);
        checks::each_message(errors, &path, key, checks::config_key(key));
        if object.member("binaryData").has(key) {
            let detail = "duplicate of key present in binaryData";
            errors.push(Error::invalid(&path, key, detail));
        }
        bytes += value.as_str().map_or(0, str::len);
    }
    let path = Path::new("binaryData");
    for (key, value) in object.entries("binaryData") {
        checks::each_message(errors, &path.key(key), key, checks::config_key(key));
        bytes += decoded_bytes(value);
    }
    if bytes > DATA_BYTES_MAX {
        errors.push(Error::too_long(&Path::default().key(""), DATA_BYTES_MAX));
    }
}

/// How many bytes base64 text stands for.
pub(super) fn decoded_bytes(value: &Value) -> usize {
    let text = value.as_str().unwrap_or_default();
    let padding = text.bytes().rev().take(2).filter(|byte| *byte == b'=').count();
    (text.len() / 4 * 3).saturating_sub(padding)
}

/// The rules of a changed ConfigMap.
pub(crate) fn update_config_map(object: &Value, old: &Value, errors: &mut ErrorList) {
    unchanged_if_fixed(errors, object, old, &["data", "binaryData"]);
    create_config_map(object, errors);
}

fn unchanged_if_fixed(errors: &mut ErrorList, object: &Value, old: &Value, members: &[&str]) {
    if !old.flag("immutable") {
        return;
    }
    if !object.flag("immutable") {
        errors.push(Error::forbidden(&Path::new("immutable"), FIXED));
    }
    for member in members {
        let both_blank = object.is_blank(member) && old.is_blank(member);
        if !both_blank && object.member(member) != old.member(member) {
            errors.push(Error::forbidden(&Path::new(member), FIXED));
        }
    }
}

/// The rules of a Secret.
pub(crate) fn create_secret(object: &Value, errors: &mut ErrorList) {
    let (path, data) = (Path::new("data"), object.member("data"));
    let mut bytes = 0;
    for (key, value) in object.entries("data") {
        checks::each_message(errors, &path.key(key), key, checks::config_key(key));
        bytes += decoded_bytes(value);
    }
    if bytes > DATA_BYTES_MAX {
        errors.push(Error::too_long(&path, DATA_BYTES_MAX));
    }
    let secret_type = object.text("type");
    for (_, keys) in SECRET_KEYS.iter().filter(|(known, _)| *known == secret_type) {
        for key in *keys {
            if !data.has(key) {
                errors.push(Error::required(&path.key(key), ""));
            } else if key.starts_with('.') {
                docker_config(errors, data.text(key), &path.key(key));
            }
        }
    }
    match secret_type {
        "kubernetes.io/service-account-token" => {
            let (key, path) = ("kubernetes.io/service-account.name", Path::new("metadata"));
            if object.member("metadata").member("annotations").is_blank(key) {
                errors.push(Error::required(&path.child("annotations").key(key), ""));
            }
        }
        "kubernetes.io/basic-auth" if !data.has("username") && !data.has("password") => {
            for key in ["username", "password"] {
                errors.push(Error::required(&path.key(key), ""));
            }
        }
        "kubernetes.io/ssh-auth" if data.is_blank("ssh-privatekey") => {
            errors.push(Error::required(&path.key("ssh-privatekey"), ""));
        }
        _ => {}
    }
}

fn docker_config(errors: &mut ErrorList, encoded: &str, path: &Path) {
    let bytes = STANDARD.decode(encoded).unwrap_or_default();
    let detail = match parse_json(&bytes) {
        Ok(Tree::Object(_) | Tree::Null) => return,
        Ok(other) => {
            let kind = other.kind();
            format!("json: cannot unmarshal {kind} into Go value of type map[string]interface {{}}")
        }
        Err(error) => error.to_string(),
    };
    errors.push(Error::invalid(path, "<secret contents redacted>", detail));
}

/// The rules of a changed Secret.
pub(crate) fn update_secret(object: &Value, old: &Value, errors: &mut ErrorList) {
    if object.text("type") != old.text("type") {
        let shown = Shown::json(object.member("type"));
        errors.push(Error::invalid(&Path::new("type"), shown, checks::IMMUTABLE));
    }
    unchanged_if_fixed(errors, object, old, &["data"]);
    create_secret(object, errors);
}

/// The rules of a Namespace.
pub(crate) fn create_namespace(object: &Value, errors: &mut ErrorList) {
    let path = Path::new("spec").child("finalizers");
    for (_, name) in checks::strings(object.member("spec"), "finalizers") {
        validate_finalizer(errors, name, &path);
    }
}

/// The same through `finalize`, where errors have an index.
pub(super) fn finalize_namespace(object: &Value, errors: &mut ErrorList) {
    for (index, name) in checks::strings(object.member("spec"), "finalizers") {
        validate_finalizer(errors, name, &Path::new("spec").child("finalizers").index(index));
    }
}

fn validate_finalizer(errors: &mut ErrorList, name: &str, path: &Path) {
    checks::qualified_name(errors, path, name);
    if !name.contains('/') && !matches!(name, "kubernetes" | "orphan" | "foregroundDeletion") {
        let detail = "name is neither a standard finalizer name nor is it fully qualified";
        errors.push(Error::invalid(path, name, detail));
    }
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
    fn what_is_immutable_stays_as_it_is() {
        let old = json!({"immutable": true, "data": {"a": "b"}});
        let new = json!({"data": {"a": "c"}});
        let expected = [
            "immutable: Forbidden: field is immutable when `immutable` is set",
            "data: Forbidden: field is immutable when `immutable` is set",
        ];
        assert_eq!(texts(|errors| update_config_map(&new, &old, errors)), expected);
        assert_eq!(texts(|errors| update_secret(&new, &old, errors)), expected);
        assert!(texts(|errors| update_config_map(&old, &old, errors)).is_empty());
    }

    #[test]
    fn keys_of_data_are_checked_and_stand_in_one_map() {
        let object = json!({"data": {"a/b": "", "c": ""}, "binaryData": {"c": ""}});
        let texts = texts(|errors| create_config_map(&object, errors));
        assert!(texts[0].starts_with("data[a/b]: Invalid value: \"a/b\": a valid config key"));
        assert_eq!(
            texts[1],
            "data[c]: Invalid value: \"c\": duplicate of key present in binaryData"
        );
    }

    #[test]
    fn secrets_hold_what_their_type_says() {
        let secret = |kind: &str, data: Value| {
            let object = json!({"type": kind, "data": data});
            texts(|errors| create_secret(&object, errors))
        };
        assert_eq!(
            secret("kubernetes.io/service-account-token", json!({})),
            ["metadata.annotations[kubernetes.io/service-account.name]: Required value"]
        );
        assert_eq!(
            secret("kubernetes.io/basic-auth", json!({})),
            ["data[username]: Required value", "data[password]: Required value"]
        );
        assert_eq!(
            secret("kubernetes.io/dockercfg", json!({".dockercfg": ""})),
            ["data[.dockercfg]: Invalid value: \"<secret contents redacted>\": unexpected end of \
              JSON input"]
        );
        assert!(secret("Opaque", json!({"a": "AA=="})).is_empty());
    }

    #[test]
    fn too_much_data_is_refused() {
        let object = json!({"data": {"a": "x".repeat(DATA_BYTES_MAX + 1)}});
        assert_eq!(texts(|errors| create_config_map(&object, errors)).len(), 1);
    }
}
