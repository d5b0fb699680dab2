//! The ServiceAccount plugin's checks of the Secrets that a pod references.

use std::collections::BTreeSet;

use api::json::Fields;
use api::strconv::parse_bool;
use serde_json::Value;

use super::Refusal;

const ENFORCE: &str = "kubernetes.io/enforce-mountable-secrets";
const CONTAINERS: [(&str, &str); 3] = [
    ("initContainers", "init container"),
    ("containers", "container"),
    ("ephemeralContainers", "ephemeral container"),
];

/// Finds the first Secret that passes `test` in the `env` or `envFrom` of the containers in
/// `lists`. Returns a description of the reference for the error message, and the Secret's name.
fn find_secret_in_env<'p>(
    spec: &'p Value,
    lists: &[(&str, &str)],
    test: impl Fn(&str) -> bool,
) -> Option<(String, &'p str)> {
    let passing = |reference: &'p Value| reference["name"].as_str().filter(|name| test(name));
    for (list, noun) in lists {
        for container in spec.items(list) {
            let used =
                |how: &str| format!("{noun} {} with {how} referencing", container.text("name"));
            for variable in container.items("env") {
                if let Some(secret) = passing(&variable["valueFrom"]["secretKeyRef"]) {
                    return Some((used(&format!("envVar {}", variable.text("name"))), secret));
                }
            }
            if let Some(secret) =
                container.items("envFrom").iter().find_map(|from| passing(&from["secretRef"]))
            {
                return Some((used("envFrom"), secret));
            }
        }
    }
    None
}

/// Whether a pod references any Secret.
pub(super) fn references_any_secret(spec: &Value) -> bool {
    let references = |source: &Value| {
        ["secretName", "secretRef", "nodePublishSecretRef"]
            .iter()
            .any(|field| !source.is_blank(field))
            || source.items("sources").iter().any(|projection| projection.has("secret"))
    };
    let mut sources = spec
        .items("volumes")
        .iter()
        .filter_map(Value::as_object)
        .flat_map(|volume| volume.values());
    !spec.is_blank("imagePullSecrets")
        || sources.any(references)
        || find_secret_in_env(spec, &CONTAINERS, |_| true).is_some()
}

/// Checks that a pod's `secret` volumes, `env`, `envFrom` and `imagePullSecrets` reference only
/// Secrets that its service account lists, if the account has the
/// `kubernetes.io/enforce-mountable-secrets` annotation set to true. With `only_ephemeral`, only
/// the ephemeral containers are checked; without it, they are skipped.
///
/// # Errors
///
/// The pod references a Secret that the account does not list. Only the first is reported.
pub fn check_mountable_secrets(
    pod: &Value,
    account: &Value,
    only_ephemeral: bool,
) -> Result<(), Refusal> {
    let spec = pod.member("spec");
    let metadata = account.member("metadata");
    if metadata["annotations"][ENFORCE].as_str().map(parse_bool) != Some(Ok(true)) {
        return Ok(());
    }

    let listed = |list| -> BTreeSet<_> {
        account.items(list).iter().map(|secret| secret.text("name")).collect()
    };
    let because = format!(
        "is not allowed because service account {} does not reference that",
        metadata.text("name")
    );
    let (of_pod, lists) =
        if only_ephemeral { (&Value::Null, &CONTAINERS[2..]) } else { (spec, &CONTAINERS[..2]) };

    let mut mounted =
        of_pod.items("volumes").iter().filter_map(|volume| volume["secret"]["secretName"].as_str());
    let mountable = listed("secrets");
    let pullable = listed("imagePullSecrets");
    let is_unlisted = |secret: &str| !mountable.contains(secret);
    let in_volume = mounted.find(|it| is_unlisted(it)).map(|it| ("volume with".to_owned(), it));
    if let Some((how, secret)) = in_volume.or_else(|| find_secret_in_env(spec, lists, is_unlisted))
    {
        return Err(Refusal(format!("{how} secret.secretName=\"{secret}\" {because} secret")));
    }

    let mut pulled =
        of_pod.items("imagePullSecrets").iter().map(|secret| secret.text("name")).enumerate();
    match pulled.find(|(_, secret)| !pullable.contains(secret)) {
        Some((index, secret)) => Err(Refusal(format!(
            "imagePullSecrets[{index}].name=\"{secret}\" {because} imagePullSecret"
        ))),
        None => Ok(()),
    }
}
