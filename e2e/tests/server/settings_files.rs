//! A file of settings with a slip is refused if kube-apiserver refuses it.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::support::{KillOnDrop, kubeconfig_for, server_binary, start_etcd};

/// A row for each of [`SLIPS`], and a column for each of [`files`]. With `.` both servers start,
/// with `x` both refuse the file, with `o` only ours does, and with `k` only kube-apiserver 1.34.3.
/// By its source, kube-apiserver 1.37 agrees with this server in the last two cases.
const VERDICTS: &str = "
    clean                       . . . . . . . . . . . . .
    repeated at the top         x x x x x x o x . . . . .
    repeated inside             x x x x x x o x . . . . .
    repeated at the top, JSON   x x x x x x o x . . . . .
    repeated inside, JSON       x x x x x x o x . . . . .
    merged                      . . . . . . . . . . . . .
    merged and overridden       x x x x x x o x . . . . .
    unknown at the top          x x x x x x o x . . . . .
    unknown inside              x x x x x x o x . . . . .
    capital letter              x x x x x x x x x . . . .
    wrong type                  x x x x x x x x x x x x x
    null                        x x x . . x k x x . . . .
    second document             . . . . . . . . . . . . .
    second document, JSON       x x x x x x x x x . . . .
";

/// A valid file, with the flags that make a server read it as `file`.
struct SettingsFile {
    name: &'static str,
    flags: &'static str,
    content: Value,
    /// A field with a string, which is nested if the format has one.
    field: (&'static str, String),
}

impl SettingsFile {
    fn json(&self) -> String {
        self.content.to_string()
    }

    /// A line for each field at the top.
    fn yaml(&self) -> String {
        let fields = self.content.as_object().unwrap();
        fields.iter().map(|(name, value)| format!("{name}: {value}\n")).collect()
    }

    /// Replaces the field by `template`, in which `KEY` and `VALUE` stand for its parts.
    fn replaced(&self, text: &str, template: &str) -> String {
        let (key, value) = &self.field;
        let new = template.replace("KEY", key).replace("VALUE", &format!("{value:?}"));
        let nested = format!("{key:?}:{value:?}");
        if text.contains(&nested) {
            return text.replacen(&nested, &new, 1);
        }
        text.replacen(&format!("{key}: {value:?}"), &new.replace(", ", "\n"), 1)
    }
}

const TWICE: &str = r#""KEY": VALUE, "KEY": VALUE"#;

const SLIPS: [fn(&SettingsFile) -> String; 14] = [
    |file| file.yaml(),
    |file| file.yaml() + file.yaml().lines().last().unwrap(),
    |file| file.replaced(&file.yaml(), TWICE),
    |file| {
        let (name, value) = file.content.as_object().unwrap().iter().next_back().unwrap();
        file.json().replacen('{', &format!("{{{name:?}:{value},"), 1)
    },
    |file| file.replaced(&file.json(), TWICE),
    |file| file.replaced(&file.yaml(), "<<: {KEY: VALUE}"),
    |file| file.replaced(&file.yaml(), "<<: {KEY: VALUE}, KEY: VALUE"),
    |file| file.yaml() + "größe: 1",
    |file| file.replaced(&file.yaml(), "KEY: VALUE, größe: 1"),
    |file| {
        let (first, rest) = file.field.0.split_at(1);
        file.replaced(&file.yaml(), &format!("{}{rest}: VALUE", first.to_uppercase()))
    },
    |file| file.replaced(&file.yaml(), "KEY: 5"),
    |file| file.replaced(&file.yaml(), "KEY: null"),
    |file| file.yaml() + "---\n" + &file.yaml(),
    |file| file.json().repeat(2),
];

fn typed(kind: &str, mut fields: Value) -> Value {
    let mut object = json!({ "apiVersion": "apiserver.config.k8s.io/v1", "kind": kind });
    object.as_object_mut().unwrap().append(fields.as_object_mut().unwrap());
    object
}

fn admission(plugin: &Value) -> Value {
    typed("AdmissionConfiguration", json!({ "plugins": [plugin] }))
}

/// Also writes the other files that the flags name into `folder`.
fn files(folder: &Path) -> [SettingsFile; 13] {
    let write = |name: &str, content: &Value| {
        fs::write(folder.join(name), content.to_string()).unwrap();
        folder.join(name).display().to_string()
    };
    let webhooks = |file| typed("WebhookAdmissionConfiguration", json!({ "kubeConfigFile": file }));
    let mut kubeconfig = kubeconfig_for(&json!({ "server": "https://127.0.0.1:1" }), &json!({}));
    kubeconfig["contexts"][0]["context"]["namespace"] = json!("a");
    let valid_kubeconfig = write("kubeconfig", &kubeconfig);
    for plugin in ["PodSecurity", "ResourceQuota", "ValidatingAdmissionWebhook"] {
        write(plugin, &admission(&json!({ "name": plugin, "path": "file" })));
    }
    let credentials = json!({ "name": "MutatingAdmissionWebhook",
        "configuration": webhooks(folder.join("file").display().to_string()) });
    write("credentials", &admission(&credentials));
    let policy = json!({ "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{ "level": "None" }] });
    write("policy", &policy);

    let key = json!({ "name": "a", "secret": "YWJjZGVmZ2hpamtsbW5vcA==" });
    let rule = json!({ "resources": ["secrets"], "providers": [{ "aescbc": { "keys": [key] } }] });
    let issuer = json!({ "issuer": { "url": "https://127.0.0.1:1", "audiences": ["a"] },
        "claimMappings": { "username": { "claim": "sub", "prefix": "" } } });
    let pod_security = json!({ "apiVersion": "pod-security.admission.config.k8s.io/v1",
        "kind": "PodSecurityConfiguration", "defaults": { "enforce": "baseline" } });
    let egress = json!({ "apiVersion": "apiserver.k8s.io/v1beta1", "kind": "EgressSelectorConfiguration",
        "egressSelections": [{ "name": "cluster", "connection": { "proxyProtocol": "Direct" } }] });

    let file = |name, flags, content, (key, value): (_, &str)| SettingsFile {
        name,
        flags,
        content,
        field: (key, value.to_owned()),
    };
    let of_webhook = |name, flags| file(name, flags, kubeconfig.clone(), ("namespace", "a"));
    [
        file(
            "encryption",
            "--encryption-provider-config=file",
            typed("EncryptionConfiguration", json!({ "resources": [rule] })),
            ("name", "a"),
        ),
        file(
            "authentication",
            "--authentication-config=file",
            typed(
                "AuthenticationConfiguration",
                json!({ "jwt": [issuer], "anonymous": { "enabled": false } }),
            ),
            ("claim", "sub"),
        ),
        file(
            "authorization",
            "--authorization-config=file",
            typed(
                "AuthorizationConfiguration",
                json!({ "authorizers": [{ "type": "RBAC", "name": "rbac" }] }),
            ),
            ("type", "RBAC"),
        ),
        file(
            "admission",
            "--admission-control-config-file=file",
            admission(&json!({ "name": "PodSecurity", "configuration": pod_security })),
            ("enforce", "baseline"),
        ),
        file(
            "Pod Security",
            "--admission-control-config-file=PodSecurity",
            pod_security,
            ("enforce", "baseline"),
        ),
        file(
            "quota",
            "--admission-control-config-file=ResourceQuota",
            typed(
                "ResourceQuotaConfiguration",
                json!({ "limitedResources": [{ "resource": "pods" }] }),
            ),
            ("resource", "pods"),
        ),
        file(
            "admission webhooks",
            "--admission-control-config-file=ValidatingAdmissionWebhook",
            webhooks(valid_kubeconfig.clone()),
            ("kubeConfigFile", &valid_kubeconfig),
        ),
        file("egress", "--egress-selector-config-file=file", egress, ("name", "cluster")),
        file("audit", "--audit-policy-file=file --audit-log-path=log", policy, ("level", "None")),
        of_webhook("credentials", "--admission-control-config-file=credentials"),
        of_webhook("token webhook", "--authentication-token-webhook-config-file=file"),
        of_webhook(
            "authorization webhook",
            "--authorization-mode=RBAC,Webhook --authorization-webhook-config-file=file",
        ),
        of_webhook("audit webhook", "--audit-policy-file=policy --audit-webhook-config-file=file"),
    ]
}

/// `start` gets a folder and flags, and returns the log as an error if the server refuses to start.
fn check(refusals: &str, start: impl Fn(&Path, &str) -> Result<String, String>) {
    let folder = tempfile::tempdir().unwrap();
    let files = files(folder.path());
    let mut failures = Vec::new();
    for (row, slip) in VERDICTS.trim().lines().zip(SLIPS) {
        let (name, verdicts) = row.trim().split_once("  ").unwrap();
        for (verdict, file) in verdicts.split_whitespace().zip(&files) {
            fs::write(folder.path().join("file"), slip(file)).unwrap();
            let result = start(folder.path(), file.flags);
            if result.is_err() != refusals.contains(verdict) {
                failures.push(format!("{}, {name}: {result:?}", file.name));
            }
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

fn start_ours(folder: &Path, flags: &str) -> Result<String, String> {
    let mut command = Command::new(server_binary());
    command.arg("run").args(flags.split(' ')).args(["--", "true"]).current_dir(folder);
    let ended = command.output().unwrap();
    let log = String::from_utf8(ended.stderr).unwrap();
    if ended.status.success() { Ok(log) } else { Err(log) }
}

#[test]
#[ignore = "slow: starts a server for each slip in each file"]
fn slips_get_the_verdicts_of_kube_apiserver() {
    check("xo", start_ours);
}

#[test]
#[ignore = "needs KUBE_APISERVER and ETCD"]
fn the_verdicts_are_those_of_kube_apiserver() {
    let [program, etcd] = ["KUBE_APISERVER", "ETCD"].map(|name| std::env::var_os(name).unwrap());
    let home = tempfile::tempdir().unwrap();
    let (_etcd, address) = start_etcd(Path::new(&etcd), home.path());
    let key = home.path().join("key");
    fs::write(&key, Command::new("openssl").arg("genrsa").output().unwrap().stdout).unwrap();

    check("xk", |folder, flags| {
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let required = format!(
            "--etcd-servers=http://{address} --secure-port={port} --bind-address=127.0.0.1 \
             --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --cert-dir=certs \
             --service-account-issuer=https://a --service-account-key-file={key} \
             --service-account-signing-key-file={key}",
            key = key.display()
        );
        let mut command = Command::new(&program);
        command.args(required.split(' ')).args(flags.split(' ')).current_dir(folder);
        let mut server = KillOnDrop(command.stderr(Stdio::piped()).spawn().unwrap());

        let mut last = String::new();
        for line in BufReader::new(server.0.stderr.take().unwrap()).lines() {
            last = line.unwrap();
            // It logs this once it has read all of its files.
            if last.contains("Adding GroupVersion") {
                return Ok(last);
            }
        }
        Err(last)
    });
}

#[test]
fn the_log_names_the_slip() {
    let folder = tempfile::tempdir().unwrap();
    let [encryption, _, authorization, .., webhook] = &files(folder.path());
    let start = |file: &SettingsFile, text: String| {
        fs::write(folder.path().join("file"), text).unwrap();
        start_ours(folder.path(), file.flags)
    };

    let log = start(encryption, encryption.yaml() + "resources: []").unwrap_err();
    assert!(log.contains(r#"line 4: key "resources" already set in map"#), "{log}");
    let indented = encryption.yaml().replace(r#"{"aescbc":"#, r#"{"identity":{"aescbc":"#);
    let log = start(encryption, indented.replace("}]}}", "}]}}}")).unwrap_err();
    assert!(log.contains("providers[0].identity.aescbc"), "{log}");

    let hook = json!({ "type": "Webhook", "name": "a", "webhook": { "authorizedTTL": null } });
    let blank = typed("AuthorizationConfiguration", json!({ "authorizers": [hook] }));
    let log = start(authorization, blank.to_string()).unwrap_err();
    assert!(log.contains("authorizedTTL: time: invalid duration"), "{log}");

    for file in [encryption, webhook] {
        let log = start(file, file.yaml() + "---\na: b").unwrap();
        assert!(log.contains("has a second document, which is ignored"), "{log}");
        let log = start(file, file.yaml() + "---\n").unwrap();
        assert!(!log.contains("second document"), "{log}");
    }
}
