//! `kind-config` rejects a mounted file with which the server would not start.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::os::unix::fs::symlink;

use super::*;

const IMAGE: &str = "image: 'a:v1.34.0'";
const GROUP: &str = "apiVersion: apiserver.config.k8s.io/v1";

/// A file for kind that mounts the folder's `files` at `/in`, and gives the server these flags.
fn mounting(folder: &Folder, flags: &str) -> String {
    fs::create_dir_all(folder.path("files")).unwrap();
    let mount = format!("{{hostPath: {}, containerPath: /node}}", folder.path("files"));
    let volume = "{name: a, hostPath: /node, mountPath: /in, readOnly: true}";
    let server = with_server(&format!("extraVolumes: [{volume}], extraArgs: {{{flags}}}"));
    format!("{server}nodes: [{{{IMAGE}, extraMounts: [{mount}]}}]")
}

#[track_caller]
fn assert_accepted(folder: &Folder, body: &str, flags: &str) {
    folder.rewrite(format!("{HEAD}{body}"), flags).unwrap();
}

/// Asserts that the error has the server's `message`, and the path of `file` on this machine.
#[track_caller]
fn assert_rejected(folder: &Folder, body: &str, flags: &str, file: &str, message: &str) {
    let error = folder.rewrite(format!("{HEAD}{body}"), flags).unwrap_err();
    assert!(error.contains(message) && error.contains(&folder.path(file)), "{error}");
}

fn kubeconfig(url: &str, authority: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: Config, current-context: a, users: [{{name: a, user: {{}}}}], \
         contexts: [{{name: a, context: {{cluster: a, user: a}}}}], clusters: [{{name: a, \
         cluster: {{server: '{url}', certificate-authority: '{authority}'}}}}]}}"
    )
}

/// Flags whose file the server reads at startup, each with the other flags that it needs.
const READ: [(&str, &str); 17] = [
    ("load", ""),
    ("audit-policy-file", "audit-log-path: \"-\""),
    ("audit-webhook-config-file", ""),
    ("token-auth-file", ""),
    ("authentication-config", ""),
    ("authentication-token-webhook-config-file", ""),
    ("authorization-config", ""),
    ("authorization-webhook-config-file", "authorization-mode: Webhook"),
    ("admission-control-config-file", ""),
    ("encryption-provider-config", ""),
    ("oidc-ca-file", "oidc-issuer-url: \"https://a.invalid\", oidc-client-id: a"),
    ("client-ca-file", ""),
    ("requestheader-client-ca-file", ""),
    ("kubelet-certificate-authority", ""),
    ("etcd-cafile", ""),
    ("service-account-key-file", ""),
    ("service-account-signing-key-file", ""),
];

#[test]
fn a_broken_or_missing_file_is_rejected_and_one_of_the_node_is_accepted() {
    let folder = Folder::new();
    for (flag, others) in READ {
        let with = |path| mounting(&folder, &format!("{flag}: {path}, {others}"));
        assert_accepted(&folder, &with("/etc/kubernetes/pki/of-the-node"), "");
        folder.write("files/broken", "{broken", 0o600);
        for file in ["broken", "missing"] {
            let body = mounting(&folder, &format!("{flag}: /in/{file}, {others}"));
            assert_rejected(&folder, &body, "", &format!("files/{file}"), "would not start");
        }
    }
}

#[test]
fn a_file_that_is_in_no_volume_is_rejected() {
    let folder = Folder::new();
    let with = |flags: &str| mounting(&folder, flags);
    for (flag, others) in READ {
        let body = with(&format!("{flag}: /node/a, {others}"));
        folder.fails(&body, "", &format!("--{flag}: /node/a is in none of apiServer.extraVolumes"));
    }
    folder.write("files/k", kubeconfig("https://a.invalid", "/node/ca"), 0o600);
    let body = with("authentication-token-webhook-config-file: /in/k");
    folder.fails(&body, "", "/node/ca is in none of apiServer.extraVolumes");
    assert_accepted(&folder, &with("token-auth-file: /dev/null"), "");
}

#[test]
fn a_path_that_the_server_does_not_need_may_be_in_no_volume() {
    let folder = Folder::new();
    for flag in ["cert-dir", "debug-socket-path", "peer-ca-file"] {
        assert_accepted(&folder, &mounting(&folder, &format!("{flag}: /node/a")), "");
    }
}

#[test]
fn a_file_that_only_the_image_or_a_pod_patch_could_provide_gets_a_warning() {
    let folder = Folder::new();
    let flags = "extraArgs: {token-auth-file: /in/tokens}";
    let volume = "extraVolumes: [{name: a, hostPath: /node, mountPath: /in}]";
    let patch = "kubeadmConfigPatches: ['{kind: InitConfiguration, patches: {directory: /p}}']";
    for (server, node, expected) in [
        (format!("{flags}, {volume}"), "", "/node/tokens is in none of the extraMounts"),
        (flags.to_owned(), patch, "/in/tokens is in none of apiServer.extraVolumes"),
    ] {
        let body = format!("{HEAD}{}nodes: [{{{IMAGE}, {node}}}]", with_server(&server));
        let mut file = Config::first_document(body.as_bytes()).unwrap().0;
        let binary = folder.path("static");
        let warnings =
            add_server(&mut file, Path::new(&binary), &Flags::new(), check_files).unwrap();
        assert!(warnings.iter().any(|warning| warning.contains(expected)), "{warnings:?}");
    }
}

#[test]
fn a_certificate_is_checked_with_its_key_if_both_are_mounted() {
    let folder = Folder::new();
    let both = mounting(&folder, "tls-cert-file: /in/crt, tls-private-key-file: /in/key");
    let [one, other] = [(); 2].map(|()| rcgen::generate_simple_self_signed([]).unwrap());
    folder.write("files/crt", one.cert.pem(), 0o600);
    folder.write("files/key", one.signing_key.serialize_pem(), 0o600);
    assert_accepted(&folder, &both, "");
    assert_accepted(&folder, &mounting(&folder, "tls-cert-file: /in/crt"), "");
    folder.write("files/key", other.signing_key.serialize_pem(), 0o600);
    assert_rejected(&folder, &both, "", "files/", "would not start");
}

#[test]
fn manifests_are_applied_as_in_the_cluster() {
    let folder = Folder::new();
    let body = format!("networking: {{serviceSubnet: 10.7.0.0/16}}\nnodes: [{{{IMAGE}}}]");
    let service = "{apiVersion: v1, kind: Service, metadata: {name: a, namespace: kube-system}, \
        spec: {clusterIP: 10.7.0.50, ports: [{port: 80}]}}";
    let privileged = "{apiVersion: v1, kind: PodTemplate, metadata: {name: a}, template: {spec: \
        {containers: [{name: a, image: a, securityContext: {privileged: true}}]}}}";
    folder.write("a.yaml", format!("{service}\n---\n{privileged}"), 0o600);
    assert_accepted(&folder, &body, "--load=@a.yaml");
    for (manifest, message) in [
        (service.replace("10.7.", "10.96."), "does not match the current range"),
        (service.replace("kube-system", "none"), "namespaces \"none\" not found"),
        (service.replace("Service", "Servise"), "no matches for kind \"Servise\""),
    ] {
        folder.write("a.yaml", manifest, 0o600);
        assert_rejected(&folder, &body, "--load=@a.yaml", "a.yaml:1", message);
    }
}

#[test]
fn files_that_a_file_names_are_found_through_the_mounts() {
    let folder = Folder::new();
    let body = mounting(&folder, "admission-control-config-file: /in/admission");
    let plugin = "{name: ValidatingAdmissionWebhook, path: webhooks}";
    let admission = format!("{{{GROUP}, kind: AdmissionConfiguration, plugins: [{plugin}]}}");
    folder.write("files/admission", &admission, 0o600);
    let webhooks =
        format!("{{{GROUP}, kind: WebhookAdmissionConfiguration, kubeConfigFile: /in/k}}");
    folder.write("files/webhooks", webhooks, 0o600);
    folder.write("files/k", kubeconfig("https://a.invalid", "/etc/kubernetes/pki/ca.crt"), 0o600);
    assert_accepted(&folder, &body, "");
    folder.write("files/admission", admission.replace("plugins", "typo: 1, plugins"), 0o600);
    assert_rejected(&folder, &body, "", "files/admission", "unknown field \"typo\"");
    folder.write("files/admission", admission.replace("plugins", "plugins: [], plugins"), 0o600);
    assert_rejected(&folder, &body, "", "files/admission", "already set in map");
    folder.write("files/admission", &admission, 0o600);
    fs::remove_file(folder.path("files/k")).unwrap();
    assert_rejected(&folder, &body, "", "files/k", "No such file");
}

#[test]
fn what_works_only_outside_the_container_is_rejected() {
    let folder = Folder::new();
    let body = mounting(&folder, "load: /in");
    folder.write("files/a.yaml", CONFIG_MAP, 0o600);
    symlink("a.yaml", folder.path("files/b.yaml")).unwrap();
    assert_accepted(&folder, &body, "");
    symlink(folder.path("files/a.yaml"), folder.path("files/c.yaml")).unwrap();
    assert_rejected(&folder, &body, "", "files/c.yaml", "symbolic link");
    let body = mounting(&folder, "audit-log-path: /in/audit.log");
    assert_rejected(&folder, &body, "", "files/audit.log", "mounted read-only");
}

#[test]
fn no_webhook_is_called_and_no_log_is_written() {
    let folder = Folder::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());

    let flags = "load: /in/a.yaml, audit-policy-file: /in/policy, audit-log-path: /in/log, \
        audit-webhook-config-file: /in/k, authentication-token-webhook-config-file: /in/k, \
        authorization-mode: Webhook, authorization-webhook-config-file: /in/k";
    let flags = format!("{flags}, oidc-issuer-url: \"{url}\", oidc-client-id: a");
    let body = mounting(&folder, &flags).replace("readOnly: true", "readOnly: false");
    folder.write("files/k", kubeconfig(&url, "/etc/kubernetes/pki/ca.crt"), 0o600);
    let policy = "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}";
    folder.write("files/policy", policy, 0o600);

    let schema = "schema: {openAPIV3Schema: {type: object, properties: {size: {type: integer}}}}";
    let manifests = format!(
        "apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {{name: widgets.example.com}}
spec:
  group: example.com
  scope: Cluster
  names: {{plural: widgets, kind: Widget}}
  versions:
  - {{name: v1, served: true, storage: true, {schema}}}
  - {{name: v2, served: true, storage: false, {schema}}}
  conversion:
    strategy: Webhook
    webhook: {{conversionReviewVersions: [v1], clientConfig: {{url: '{url}'}}}}
---
{{apiVersion: example.com/v2, kind: Widget, metadata: {{name: a}}, size: 1}}"
    );

    folder.write("files/a.yaml", &manifests, 0o600);
    assert_accepted(&folder, &body, "");
    folder.write("files/a.yaml", manifests.replace("size: 1", "size: big"), 0o600);
    assert_rejected(&folder, &body, "", "files/a.yaml", "size");

    listener.set_nonblocking(true).unwrap();
    assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    assert!(!Path::new(&folder.path("files/log")).exists());
}

#[test]
fn a_path_to_write_is_rejected_only_if_the_start_would_fail() {
    let folder = Folder::new();
    let body = mounting(&folder, "").replace("readOnly: true", "readOnly: false");
    fs::create_dir(folder.path("files/directory")).unwrap();
    folder.write("files/file", "", 0o600);
    for (flags, file, message) in [
        ("--audit-log-path=/in/directory", "files/directory", "is a directory"),
        ("--audit-log-path=/in/file/log", "files/file/log", "Not a directory"),
        ("--log-creates=/in/directory", "files/directory", "is a directory"),
        ("--log-creates=/in/missing/log", "files/missing", "No such file"),
        ("--record-writes=/in/missing", "files/missing", "No such file"),
        ("--record-writes=/in/file", "files/file", "not a directory"),
    ] {
        assert_rejected(&folder, &body, flags, file, message);
    }
    assert_accepted(&folder, &body, "--audit-log-path=/in/missing/log --record-writes=/tmp");
    assert_accepted(&folder, &body, "--log-creates=/in/directory/log --record-writes=/in");
    assert_eq!(fs::read_dir(folder.path("files")).unwrap().count(), 2);

    // Docker creates the directory of a mount.
    fs::remove_dir_all(folder.path("files")).unwrap();
    assert_accepted(&folder, &body, "--log-creates=/in/log --record-writes=/in");
}

#[test]
fn every_control_plane_node_needs_valid_files() {
    let folder = Folder::new();
    let server = with_server("extraVolumes: [{name: a, hostPath: /node, mountPath: /in}]");
    let node = |source: &str, on_node: &str| {
        let mount = format!("{{hostPath: {}, containerPath: {on_node}}}", folder.path(source));
        format!("{{{IMAGE}, extraMounts: [{mount}]}}")
    };
    let planes = |first: &str, second: &str| format!("{server}nodes: [{first}, {second}]");
    for (directory, content) in [("valid", CONFIG_MAP), ("broken", "{broken")] {
        fs::create_dir(folder.path(directory)).unwrap();
        folder.write(&format!("{directory}/a.yaml"), content, 0o600);
    }
    let [valid, broken] = ["valid", "broken"].map(|source| node(source, "/node"));
    let bare = format!("{{{IMAGE}}}");
    let load = "--load=/in/a.yaml";
    assert_accepted(&folder, &planes(&valid, &valid), load);
    assert_rejected(&folder, &planes(&valid, &broken), load, "broken/a.yaml", "would not start");
    assert_rejected(&folder, &planes(&valid, &bare), load, "valid/a.yaml", "on nodes[1]");
    assert_rejected(&folder, &planes(&bare, &valid), load, "valid/a.yaml", "on nodes[0]");
    assert_accepted(&folder, &planes(&valid, "{image: 'own:v1.34.0'}"), load);
    assert_accepted(&folder, &planes(&valid, &bare), "--audit-log-path=/in/log");

    // kind copies the first node's CA.
    folder.write("ca", rcgen::generate_simple_self_signed([]).unwrap().cert.pem(), 0o600);
    assert_accepted(&folder, &planes(&node("ca", "/etc/kubernetes/pki/ca.crt"), &bare), "");
}

#[test]
fn a_signing_key_that_no_key_file_has_gets_a_warning() {
    let folder = Folder::new();
    for name in ["one", "other"] {
        folder.write(name, rcgen::KeyPair::generate().unwrap().serialize_pem(), 0o600);
    }
    let pki = |name| format!("/etc/kubernetes/pki/{name}");
    for (signing, verifying, warns) in [
        (None, None, false),
        (Some(folder.path("one")), None, true),
        (None, Some(folder.path("one")), true),
        (Some(folder.path("one")), Some(folder.path("other")), true),
        (Some(folder.path("one")), Some(folder.path("one")), false),
        (Some(pki("own.key")), Some(pki("own.pub")), false),
    ] {
        let mut words = vec!["apiserver".to_owned(), "kind-config".to_owned()];
        words.push(format!("--binary={}", folder.path("static")));
        words.extend(signing.map(|path| format!("--service-account-signing-key-file={path}")));
        words.extend(verifying.map(|path| format!("--service-account-key-file={path}")));
        let request = request(words.iter().map(Into::into).collect()).unwrap();
        let (_, warnings) = rewrite(&request, check_files).unwrap();
        assert_eq!(warnings.contains(token_keys::WARNING), warns, "{words:?}");
    }
}
