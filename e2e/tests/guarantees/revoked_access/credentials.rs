//! The rows in which access ends after a delay: cached tokens and decisions, and reloaded files.

use std::cell::RefCell;
use std::fs;
use std::io::{BufReader, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::Duration;

use e2e::case::Call;
use e2e::http::{Connection, Introduction, Timeouts, read_response};
use e2e::server::{Backend, Launch};
use e2e::target::Target;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};

use super::objects::{apply, bootstrap_token, delete, object, path_of, pod};
use super::program::ServerProcess;
use super::{Access, Attempt, FailureReport, attempt, list_secrets};
use crate::support::{Requests as _, Running, Webhook, kubeconfig_for, launch, send, with_flags};

/// How long the server caches a valid token. The webhooks in these rows have shorter cache TTLs.
const TOKEN_CACHE_SECONDS: u32 = 10;
/// Files are reread every five seconds or sooner, but a busy machine can delay that.
const RELOAD_SECONDS_MAX: u32 = 25;
const ISSUER: &str = "https://issuer.example.com";

struct CredentialRow {
    name: &'static str,
    attempt: Attempt,
    revoke: Box<dyn Fn(&Target)>,
    seconds_max: u32,
}

impl CredentialRow {
    fn cached(name: &'static str, attempt: Attempt, revoke: impl Fn(&Target) + 'static) -> Self {
        Self { name, attempt, revoke: Box::new(revoke), seconds_max: TOKEN_CACHE_SECONDS }
    }

    fn reloaded(name: &'static str, attempt: Attempt, file: &Path, content: String) -> Self {
        let file = file.to_owned();
        let revoke = move |_: &Target| {
            fs::write(file.with_extension("new"), &content).unwrap();
            fs::rename(file.with_extension("new"), &file).unwrap();
        };
        Self { name, attempt, revoke: Box::new(revoke), seconds_max: RELOAD_SECONDS_MAX }
    }
}

pub(super) fn run() -> FailureReport {
    // The webhook reuses this server's serving certificate.
    let simulating = Running::with(&["--enable-bootstrap-token-auth", "--simulate-nodes=1"]);
    let has_revoked = Arc::new(AtomicBool::new(false));
    let webhook = start_webhook(simulating.folder(), Arc::clone(&has_revoked));

    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let [with_flags, with_ttl, with_files] = folders.each_ref().map(|folder| {
        let client = webhook.client_config("/");
        let cluster =
            json!({ "server": client["url"], "certificate-authority-data": client["caBundle"] });
        fs::write(folder.path().join("webhook"), kubeconfig_for(&cluster, &json!({})).to_string())
            .unwrap();
        launch(folder.path(), Backend::Memory).without_flag("--authorization-mode=RBAC")
    });

    let others = [
        webhook_flag_rows(with_flags, &has_revoked),
        webhook_ttl_rows(with_ttl, &has_revoked),
        file_rows(with_files),
    ];

    let tokens = token_rows(&simulating);
    let mut rows = Vec::from_iter(tokens.iter().map(|row| (simulating.target(), row)));
    for (server, own_rows) in &others {
        rows.extend(own_rows.iter().map(|row| (&server.target, row)));
    }

    let mut report = FailureReport::default();
    for (target, row) in &rows {
        report.check(row.name, "at first", &(row.attempt)(target), &[Access::Granted]);
    }

    for (target, row) in &rows {
        (row.revoke)(target);
    }

    // Retry every second, because constant use must not extend the access. A busy machine can only
    // delay the attempts, which does not fail the test.
    let mut seconds = 0;
    while !rows.is_empty() {
        sleep(Duration::from_secs(1));
        seconds += 1;
        rows.retain(|(target, row)| {
            let found = (row.attempt)(target);
            if seconds > row.seconds_max {
                report.check(row.name, "after its time", &found, &[Access::Denied]);
                return false;
            }
            found != Access::Denied
        });
    }
    report
}

fn authenticate(token: &str) -> Attempt {
    attempt(token, Call::of("GET", "/api"))
}

fn token_rows(server: &Running) -> Vec<CredentialRow> {
    let target = server.target();
    let mut rows = Vec::new();
    let account = |name| object("ServiceAccount", name, json!({}));
    let secret = |name| object("Secret", name, json!({}));
    let node = |name| object("Node", name, json!({}));

    // Each token is bound to its row's object. A `replaced` object is recreated with a new UID.
    for (name, bound) in [
        ("account-deleted", account("a")),
        ("account-replaced", account("b")),
        ("pod-deleted", pod("a")),
        ("pod-replaced", pod("b")),
        ("secret-deleted", secret("a")),
        ("secret-replaced", secret("b")),
        ("node-deleted", node("a")),
        ("node-replaced", node("b")),
    ] {
        apply(target, &bound);
        let mut owner = bound.clone();
        let mut request = json!({ "spec": {} });
        if bound["kind"] != "ServiceAccount" {
            owner = account("default");
            request["spec"]["boundObjectRef"] = json!({ "apiVersion": "v1", "kind": bound["kind"], "name": bound["metadata"]["name"] });
        }

        let issued = server.create(&format!("{}/token", path_of(&owner)), request);
        let attempt = authenticate(issued["status"]["token"].as_str().unwrap());
        rows.push(CredentialRow::cached(name, attempt, move |target| {
            delete(target, &bound);
            if name.ends_with("replaced") {
                apply(target, &bound);
            }
        }));
    }

    let bootstrap = |id| {
        let (secret, token) = bootstrap_token(id);
        (apply(target, &secret), token)
    };
    let stored = |name| stored_token(server, name);
    let finalizer = json!({ "metadata": { "finalizers": ["example.com/keep"] } });
    let data = |key: &str, value: &str| json!({ "stringData": { key: value } });
    let invalid = json!({ "metadata": { "labels": { "kubernetes.io/legacy-token-invalid-since": "2020-01-01" } } });

    for (name, (secret, token), patch, deletes) in [
        ("bootstrap-deleted", bootstrap("aaaaaa"), json!({}), true),
        ("bootstrap-terminating", bootstrap("bbbbbb"), finalizer.clone(), true),
        (
            "bootstrap-expired",
            bootstrap("cccccc"),
            data("expiration", "2020-01-01T00:00:00Z"),
            false,
        ),
        (
            "bootstrap-disabled",
            bootstrap("dddddd"),
            data("usage-bootstrap-authentication", "false"),
            false,
        ),
        ("bootstrap-rotated", bootstrap("eeeeee"), data("token-secret", "fedcba9876543210"), false),
        ("stored-token-deleted", stored("c"), json!({}), true),
        ("stored-token-terminating", stored("d"), finalizer, true),
        ("stored-token-invalidated", stored("e"), invalid, false),
        ("stored-token-overwritten", stored("f"), data("token", "other"), false),
    ] {
        rows.push(CredentialRow::cached(name, authenticate(&token), move |target| {
            assert_eq!(send(target, "PATCH", &path_of(&secret), &patch).0, 200);
            if deletes {
                delete(target, &secret);
            }
        }));
    }
    rows
}

/// Creates a service account token Secret. Returns it with the token that the simulated controller
/// has filled in.
fn stored_token(server: &Running, name: &str) -> (Value, String) {
    use base64::prelude::{BASE64_STANDARD, Engine as _};

    let fields = json!({
        "metadata": { "annotations": { "kubernetes.io/service-account.name": "default" } },
        "type": "kubernetes.io/service-account-token",
    });
    let created = apply(server.target(), &object("Secret", name, fields));
    let secret = server.until(&path_of(&created), |_, secret| secret["data"]["token"].is_string());
    let token = BASE64_STANDARD.decode(secret["data"]["token"].as_str().unwrap()).unwrap();
    (secret, String::from_utf8(token).unwrap())
}

/// Accepts every token and allows `alice` until `has_revoked` is set. It always allows `bob`.
fn start_webhook(folder: &Path, has_revoked: Arc<AtomicBool>) -> Webhook {
    Webhook::start(folder, move |review| {
        let is_valid = !has_revoked.load(Ordering::Relaxed);
        let user = &review["spec"]["user"];
        let status = if review["kind"] == "TokenReview" {
            json!({ "authenticated": is_valid, "user": { "username": "carol" } })
        } else {
            json!({ "allowed": user == "bob" || (is_valid && user == "alice") })
        };
        Some(
            json!({ "apiVersion": review["apiVersion"], "kind": review["kind"], "status": status }),
        )
    })
}

fn revoked_by_webhook(
    name: &'static str,
    attempt: Attempt,
    has_revoked: &Arc<AtomicBool>,
) -> CredentialRow {
    let has_revoked = Arc::clone(has_revoked);
    CredentialRow::cached(name, attempt, move |_| has_revoked.store(true, Ordering::Relaxed))
}

fn webhook_flag_rows(
    launch: Launch,
    has_revoked: &Arc<AtomicBool>,
) -> (ServerProcess, Vec<CredentialRow>) {
    let flags = [
        "--authentication-token-webhook-config-file=webhook",
        "--authentication-token-webhook-cache-ttl=3s",
        "--authorization-mode=RBAC,Webhook",
        "--authorization-webhook-config-file=webhook",
        "--authorization-webhook-cache-authorized-ttl=3s",
        "--authorization-webhook-cache-unauthorized-ttl=1h",
    ];
    let rows = vec![
        revoked_by_webhook("token-webhook", authenticate("unknown"), has_revoked),
        revoked_by_webhook("authorization-webhook", list_secrets("alicetoken"), has_revoked),
    ];
    (ServerProcess::start(&with_flags(launch, &flags)), rows)
}

/// An `--authorization-config` that asks the webhook about users who match the regex `user`.
fn authorization(folder: &Path, user: &str, authorized_ttl: &str) -> String {
    let webhook = json!({
        "timeout": "30s",
        "authorizedTTL": authorized_ttl,
        "unauthorizedTTL": "1h",
        "subjectAccessReviewVersion": "v1",
        "matchConditionSubjectAccessReviewVersion": "v1",
        "matchConditions": [{ "expression": format!("request.user.matches('{user}')") }],
        "failurePolicy": "NoOpinion",
        "connectionInfo": { "type": "KubeConfigFile", "kubeConfigFile": folder.join("webhook") },
    });
    let authorizers = json!([{ "type": "RBAC", "name": "rbac" }, { "type": "Webhook", "name": "a", "webhook": webhook }]);
    json!({ "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthorizationConfiguration", "authorizers": authorizers })
        .to_string()
}

fn webhook_ttl_rows(
    launch: Launch,
    has_revoked: &Arc<AtomicBool>,
) -> (ServerProcess, Vec<CredentialRow>) {
    let folder = launch.folder();
    fs::write(folder.join("authorization"), authorization(folder, "alice", "3s")).unwrap();
    let row = revoked_by_webhook("configured-webhook", list_secrets("alicetoken"), has_revoked);
    (ServerProcess::start(&launch.flag("--authorization-config=authorization")), vec![row])
}

fn authentication(audience: &str) -> String {
    let jwt = json!({
        "issuer": { "url": ISSUER, "audiences": [audience] },
        "claimMappings": { "username": { "claim": "sub", "prefix": "" } },
    });
    json!({ "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "jwt": [jwt] }).to_string()
}

/// The rows for reloaded files. They must be revoked after the webhook rows, because
/// `decision-forgotten` needs the webhook to have stopped allowing `alice`.
fn file_rows(launch: Launch) -> (ServerProcess, Vec<CredentialRow>) {
    let folder = launch.folder().to_owned();
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("data");
    let [client_ca, proxy_ca, next_client_ca, next_proxy_ca] = ["a", "b", "c", "d"].map(authority);
    let mut launch = launch
        .flag("--requestheader-username-headers=X-Remote-User")
        .flag(format!("--oidc-jwks-file={ISSUER}={}", data.join("issuer-keys.json").display()));

    let [clients, proxies, issuers, authorizers] = [
        ("client-ca-file", client_ca.pem() + &next_client_ca.pem()),
        ("requestheader-client-ca-file", proxy_ca.pem()),
        ("authentication-config", authentication("cluster")),
        ("authorization-config", authorization(&folder, "alice|bob", "1h")),
    ]
    .map(|(flag, content)| {
        fs::write(folder.join(flag), content).unwrap();
        launch = launch.clone().flag(format!("--{flag}={flag}"));
        folder.join(flag)
    });

    let token = fs::read_to_string(data.join("issuer-token.txt")).unwrap();
    let without_bob = authorization(&folder, "alice", "1h");
    let rows = [
        ("client-ca", with_certificate(&client_ca, false), &clients, next_client_ca.pem()),
        ("client-ca-connected", with_certificate(&client_ca, true), &clients, next_client_ca.pem()),
        ("proxy-ca", with_certificate(&proxy_ca, false), &proxies, next_proxy_ca.pem()),
        ("proxy-ca-connected", with_certificate(&proxy_ca, true), &proxies, next_proxy_ca.pem()),
        ("issuer-audience", authenticate(token.trim()), &issuers, authentication("other")),
        ("webhook-narrowed", list_secrets("bobtoken"), &authorizers, without_bob.clone()),
        ("decision-forgotten", list_secrets("alicetoken"), &authorizers, without_bob),
    ]
    .map(|(name, attempt, file, content)| CredentialRow::reloaded(name, attempt, file, content));
    (ServerProcess::start(&launch), rows.into())
}

fn authority(name: &str) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Authenticates with a certificate from `authority`. The server treats it as a client or as a
/// front proxy, depending on which CA file has `authority`.
fn with_certificate(authority: &CertifiedIssuer<'_, KeyPair>, stays_connected: bool) -> Attempt {
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::default().signed_by(&key, authority).unwrap();
    let client = Introduction {
        protocols: Vec::new(),
        identity: Some((certificate.pem(), key.serialize_pem())),
    };
    let kept = RefCell::<Option<BufReader<Connection>>>::default();
    Box::new(move |target| {
        let mut connection = kept.take().unwrap_or_else(|| {
            BufReader::new(target.address.connect_as(Timeouts::of_seconds(600), &client).unwrap())
        });
        let request = b"GET /api HTTP/1.1\r\nHost: a\r\nX-Remote-User: dave\r\n\r\n";
        connection.get_mut().write_all(request).unwrap();
        connection.get_mut().flush().unwrap();
        let status = read_response(&mut connection, "GET").unwrap().head.status;
        kept.replace(stays_connected.then_some(connection));
        Access::of_status(status)
    })
}
