//! Checks what client-go checks when it decodes a kubeconfig. Unknown and repeated keys are allowed.

use std::collections::BTreeSet;

use api::decode::kind_of;
use api::json::Fields as _;
use serde_json::{Value, json};

use super::KubeconfigProblem;

pub(super) fn check(config: &Value) -> Result<(), KubeconfigProblem> {
    if !matches!(config, Value::Object(_) | Value::Null)
        || !matches!(config.text("kind"), "" | "Config")
        || !matches!(config.text("apiVersion"), "" | "v1")
    {
        return Err(KubeconfigProblem::OtherKind);
    }
    check_types(config, &fields(), "")?;

    for list in ["clusters", "contexts", "users"] {
        let mut seen = BTreeSet::new();
        let mut names = config.items(list).iter().map(|entry| entry.text("name"));
        if let Some(name) = names.find(|name| !seen.insert(*name)) {
            return Err(KubeconfigProblem::Duplicate(list, name.to_owned()));
        }
    }
    Ok(())
}

/// The fields of a kubeconfig, each with a value of its type.
fn fields() -> Value {
    let cluster = json!({ "server": "", "tls-server-name": "", "insecure-skip-tls-verify": false,
        "certificate-authority": "", "certificate-authority-data": "", "proxy-url": "",
        "disable-compression": false, "extensions": [{}] });
    let user = json!({ "client-certificate": "", "client-certificate-data": "", "client-key": "",
        "client-key-data": "", "token": "", "tokenFile": "", "username": "", "password": "",
        "as": "", "as-uid": "", "as-groups": [""], "as-user-extra": {}, "auth-provider": {},
        "exec": {}, "extensions": [{}] });
    let context = json!({ "cluster": "", "user": "", "namespace": "", "extensions": [{}] });
    json!({
        "kind": "", "apiVersion": "", "current-context": "",
        "preferences": { "colors": false }, "extensions": [{}],
        "clusters": [{ "name": "", "cluster": cluster }],
        "users": [{ "name": "", "user": user }],
        "contexts": [{ "name": "", "context": context }],
    })
}

/// A value of another type must not count as absent: YAML reads the password `1234` as a number.
fn check_types(value: &Value, model: &Value, path: &str) -> Result<(), KubeconfigProblem> {
    match (value, model) {
        (Value::Object(_), Value::Object(fields)) => fields.iter().try_for_each(|(name, model)| {
            check_types(value.member(name), model, &format!("{path}.{name}"))
        }),
        (Value::Array(items), Value::Array(_)) => (0..)
            .zip(items)
            .try_for_each(|(at, item)| check_types(item, &model[0], &format!("{path}[{at}]"))),
        _ if value.is_null() || kind_of(value) == kind_of(model) => Ok(()),
        _ => Err(KubeconfigProblem::Type { path: path.to_owned(), expected: kind_of(model) }),
    }
}
