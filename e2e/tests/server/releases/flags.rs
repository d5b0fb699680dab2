//! `--runtime-config`, flags that make startup fail, and the Kubernetes version of envtest's
//! assets.

use std::process::Command;

use e2e::diff;
use e2e::server::Backend;
use eventually::wait_for;
use serde_json::json;

use super::{NEWEST, RELEASES, get, start};
use crate::support::{DEFAULT_VERSION, launch, send, server_binary};

/// The first Kubernetes version that is not supported yet.
fn too_new() -> String {
    format!("1.{}", NEWEST["1.".len()..].parse::<u8>().unwrap() + 1)
}

fn default_minor() -> &'static str {
    DEFAULT_VERSION.split('.').nth(1).unwrap()
}

#[test]
fn runtime_config_takes_resources_and_warns_of_missing_versions() {
    let flag = "--runtime-config=batch/v1/cronjobs=false,resource.k8s.io/v1alpha3,apps/v1=false,apps/v1/daemonsets";
    let server = start("1.34", &[flag, "--feature-gates=CBORServingAndStorage=true"]);
    let is_served = |path| get(server.target(), &format!("/apis/{path}"))["items"].is_array();
    let paths = ["batch/v1/cronjobs", "batch/v1/jobs", "apps/v1/deployments", "apps/v1/daemonsets"];
    assert_eq!(paths.map(is_served), [false, true, false, true]);
    let log = server.log_tail();
    assert!(
        log.contains("resource.k8s.io/v1alpha3=true: not served") && !log.contains("apps/v1"),
        "{log}"
    );
    assert!(log.contains("CBORServingAndStorage is set and has no effect"), "{log}");
}

#[test]
fn warnings_say_how_a_flag_differs_from_kube_apiservers() {
    let ca = concat!(env!("CARGO_MANIFEST_DIR"), "/../apiserver/tests/data/ca.crt");
    let flags = [
        &*format!("--requestheader-client-ca-file={ca}"),
        "--requestheader-uid-headers=X-Uid",
        "--feature-gates=ComponentFlagz=true,ComponentStatusz=true,MultiCIDRServiceAllocator=false",
        "--max-requests-inflight=0300",
        "--default-not-ready-toleration-seconds=08",
        "--default-unreachable-toleration-seconds=0x10",
    ];
    let server = start("1.33", &flags);
    let log = server.log_tail();
    for warning in [
        "would not start: --requestheader-uid-headers lacks X-Remote-Uid",
        "ComponentFlagz is set and changes only the default roles here",
        "ComponentStatusz is set and changes only the default roles here",
        "MultiCIDRServiceAllocator is set and changes only the default roles and",
        "--max-requests-inflight: a number with a leading zero",
        "--default-not-ready-toleration-seconds: a number with a leading zero",
    ] {
        assert!(log.contains(warning), "{warning}: {log}");
    }
    assert!(!log.contains("--default-unreachable"), "{log}");
}

#[test]
fn flow_control_can_be_disabled_by_its_name_or_with_all_versions() {
    for keys in [
        "flowcontrol.apiserver.k8s.io/v1=false",
        "api/all=false,apiextensions.k8s.io/v1,apiregistration.k8s.io/v1,apps/v1,\
         coordination.k8s.io/v1,discovery.k8s.io/v1,rbac.authorization.k8s.io/v1",
    ] {
        let server = start("1.34", &[&format!("--runtime-config={keys}")]);
        let path = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
        assert_eq!(send(server.target(), "GET", path, &json!({})).0, 404, "{keys}");
        assert!(!get(server.target(), "/apis").to_string().contains("flowcontrol"), "{keys}");
        let log = server.log_tail();
        assert!(log.contains("--runtime-config disables flowcontrol"), "{log}");
        assert_eq!(log.contains("disables the core group"), keys.contains("api/all"), "{log}");
    }
}

#[test]
fn a_policy_acts_when_only_its_beta_version_is_served() {
    const BETA: &str = "/apis/admissionregistration.k8s.io/v1beta1";
    let flags = ["--feature-gates=MutatingAdmissionPolicy=true", "--runtime-config=api/beta=true"];
    let server = start("1.34", &flags);
    let post = |path: &str, spec| {
        send(server.target(), "POST", path, &json!({"metadata": {"name": "a"}, "spec": spec})).1
    };

    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["namespaces"]});
    let mutation = json!({"patchType": "ApplyConfiguration",
        "applyConfiguration": {"expression": "Object{metadata: Object.metadata{labels: {'b': 'c'}}}"}});
    let spec = json!({"matchConstraints": {"resourceRules": [rule]}, "reinvocationPolicy": "Never", "mutations": [mutation]});
    let policy = post(&format!("{BETA}/mutatingadmissionpolicies"), spec);
    assert_eq!(policy["apiVersion"], "admissionregistration.k8s.io/v1beta1", "{policy}");
    post(&format!("{BETA}/mutatingadmissionpolicybindings"), json!({"policyName": "a"}));

    let labels = || post("/api/v1/namespaces?dryRun=All", json!({}))["metadata"]["labels"].take();
    let labels = wait_for("the policy's label").until(labels, |it| it.get("b").is_some());
    assert_eq!(labels["b"], "c");
    assert!(!server.log_tail().contains("would not start"));
}

#[test]
fn the_gate_of_mutating_policies_without_their_api_gets_a_warning() {
    let server = start("1.34", &["--feature-gates=MutatingAdmissionPolicy=true"]);
    let log = server.log_tail();
    assert!(log.contains("--runtime-config=admissionregistration.k8s.io/v1beta1=true"), "{log}");
}

#[test]
fn a_low_compatibility_version_starts_with_a_warning() {
    let server = start("1.37", &["--min-compatibility-version=1.33"]);
    let log = server.log_tail();
    assert!(log.contains("takes no CEL functions or formats away"), "{log}");
}

#[test]
fn a_token_request_ignores_the_fields_of_a_later_release() {
    const ACCOUNTS: &str = "/api/v1/namespaces/default/serviceaccounts";
    let server = start("1.34", &[]);
    send(server.target(), "POST", ACCOUNTS, &json!({"metadata": {"name": "a"}}));
    let request = json!({"spec": {"attestations": {"a": ["b"]}}});
    let (code, body) = send(server.target(), "POST", &format!("{ACCOUNTS}/a/token"), &request);
    assert_eq!(code, 201, "{body}");
}

#[test]
fn settings_that_cannot_be_honoured_end_the_start() {
    for (flags, cause) in [
        (
            "--emulated-version=1.32",
            &*format!("emulation version 1.32 is not between [1.33, {NEWEST}.0]"),
        ),
        (
            "--runtime-config=/v1/podtemplates=false",
            "api/v1/podtemplates=false: it cannot be disabled",
        ),
        (
            "--emulated-version=1.33 --feature-gates=AuthorizeWithSelectors=false",
            "or change what is stored",
        ),
        (
            &*format!("--emulated-version={}", too_new()),
            &*format!("is {NEWEST}; select it with --emulated-version={NEWEST}"),
        ),
        (
            "--emulated-version=1.38 --feature-gates=ConditionalAuthorization=true",
            "would restrict access",
        ),
        ("--runtime-config=example.com/v1", "unknown api groups example.com"),
        ("--feature-gates=APIServerWebhookAuthenticationToken=true", "would restrict access"),
        (
            "--emulated-version=1.33 --feature-gates=AllBeta=false --authentication-config=a",
            "StructuredAuthenticationConfiguration",
        ),
        (
            "--feature-gates=RemoteRequestHeaderUID=false --requestheader-client-ca-file=a \
             --requestheader-uid-headers=X-Remote-Uid",
            r#"requires the "RemoteRequestHeaderUID" feature"#,
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let launch = diff::launch(&server_binary(), folder.path());
        let error =
            flags.split(' ').fold(launch, |launch, flag| launch.flag(flag)).start().err().unwrap();
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[test]
fn envtest_assets_remember_their_release_and_a_flag_overrides_it() {
    let assets = tempfile::tempdir().unwrap();
    for (of_assets, of_server, minor) in [
        (Some("v1.34.x"), None, "34"),
        (Some("1.34.1"), Some("1.35"), "35"),
        (None, None, default_minor()),
    ] {
        let flag =
            |version: Option<&str>| version.map(|version| format!("--emulated-version={version}"));
        let mut command = Command::new(server_binary());
        assert!(
            command
                .arg("envtest-assets")
                .args(flag(of_assets))
                .arg(assets.path())
                .output()
                .unwrap()
                .status
                .success()
        );

        let folder = tempfile::tempdir().unwrap();
        let launch = diff::launch(&assets.path().join("kube-apiserver"), folder.path());
        let launch = match flag(of_server) {
            Some(flag) => launch.flag(flag),
            None => launch,
        };
        let server = launch.start().unwrap();
        assert_eq!(get(server.target(), "/version")["minor"], minor);
    }
}

#[test]
#[ignore = "slow: starts several servers for each Kubernetes version"]
fn every_release_starts_with_all_controllers_and_any_stage_of_gates() {
    for release in RELEASES {
        for gates in ["", "AllAlpha=true", "AllBeta=false"] {
            let folder = tempfile::tempdir().unwrap();
            let launch = launch(folder.path(), Backend::Memory)
                .flag("--controllers=*")
                .flag(format!("--emulated-version={release}"))
                .flag(format!("--feature-gates={gates}"));
            let server = launch.start().unwrap();
            let driver = json!({"metadata": {"name": "a"}, "spec": {}});
            let (code, response) =
                send(server.target(), "POST", "/apis/storage.k8s.io/v1/csidrivers", &driver);
            assert_eq!(code, 201, "{release} {gates}: {response}");
        }
    }
}

#[test]
#[ignore = "slow: runs the program for many versions"]
fn setup_envtest_prints_assets_of_the_release_that_a_makefile_asks_for() {
    let folder = tempfile::tempdir().unwrap();
    let mut install = Command::new(server_binary());
    assert!(install.arg("envtest-assets").arg(folder.path()).output().unwrap().status.success());

    let setup = |arguments: &str| {
        let mut command = Command::new(folder.path().join("setup-envtest"));
        let output = command.current_dir(&folder).args(arguments.split(' ')).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };

    for (arguments, minor) in [
        ("use 1.34 --bin-dir bin -p path", "34"),
        ("--arch=amd64 use -i --bin-dir=bin --print=path ~1.35.1!", "35"),
        ("use <1.37 --bin-dir bin -p path", "36"),
        ("use latest --bin-dir bin -p path", default_minor()),
        ("use --bin-dir bin -p path", default_minor()),
        ("use >=1.34 --bin-dir bin -p path", default_minor()),
        ("use >1.37 --bin-dir bin -p path", &NEWEST["1.".len()..]),
        ("use 1.37 --bin-dir bin -p path", "37"),
        ("use 1.38.x --bin-dir bin -p path", "38"),
    ] {
        let program = setup(arguments) + "/kube-apiserver";
        let server = diff::launch(program.as_ref(), folder.path()).start().unwrap();
        assert_eq!(get(server.target(), "/version")["minor"], minor);
    }

    for newer in [too_new(), too_new() + ".x!", format!(">{NEWEST}"), "2.0".to_owned()] {
        assert!(
            setup(&format!("use {newer}"))
                .contains(&format!("add ENVTEST_K8S_VERSION={NEWEST} to the make command")),
            "{newer}"
        );
    }

    assert!(setup("version").starts_with("setup-envtest version: v"));
    assert_eq!(
        setup("use 1.31.0"),
        format!("Error: emulation version 1.31.0 is not between [1.33, {NEWEST}.0]\n")
    );
}
