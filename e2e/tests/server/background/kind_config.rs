//! The effects of kind's configuration file and its kubeadm patches on a cluster.

use base64::Engine as _;
use eventually::wait_for;
use serde_json::{Value, json};

use super::kind::{HEAD, create};
use super::{CONFIG, Home, PRODUCTION, STATE};

const POLICY: &str = "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}";

fn start(home: &Home, release: &str, config: &str) -> (String, impl Fn(&str) -> Value + use<>) {
    home.write("config", &format!("{HEAD}{config}"));
    create(home, "", &format!("--config config --image kindest/node:v{release}.0"))
}

/// A kind configuration with `api_server` as the API server's `extraArgs`. It mounts the directory
/// `files` at `/in`, and read-only at `/read-only`.
fn with_files(api_server: &str) -> String {
    format!(
        "kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  apiServer:
    extraVolumes:
    - {{name: a, hostPath: /node, mountPath: /in}}
    - {{name: b, hostPath: /node, mountPath: /read-only, readOnly: true}}
    - {{name: c, hostPath: /tmp, mountPath: /tmp}}
    extraArgs: {api_server}
nodes: [{{extraMounts: [{{hostPath: ./files, containerPath: /node/}}]}}]"
    )
}

#[test]
fn each_node_reads_its_own_document_after_the_patches_of_cluster_and_node() {
    let config = "
kubeadmConfigPatches:
- |
  kind: JoinConfiguration
  nodeRegistration: {kubeletExtraArgs: {node-labels: pool=all}}
  ---
  kind: InitConfiguration
  nodeRegistration: {taints: []}
nodes:
- role: worker
  labels: {replaced: by-the-patch}
  kubeadmConfigPatches:
  - '{kind: InitConfiguration, nodeRegistration: {kubeletExtraArgs: {node-labels: pool=no}}}'
  - '{kind: JoinConfiguration, nodeRegistration: {taints: [{key: a, effect: NoSchedule}]}}'
- role: control-plane
- role: control-plane
- role: worker
  kubeadmConfigPatches:
  - |
    kind: JoinConfiguration
    nodeRegistration:
      name: renamed
      kubeletExtraArgs: {node-labels: pool=own, register-with-taints: 'b=c:NoExecute', v: '3'}";

    for release in ["1.35", "1.36"] {
        let home = Home::new();
        let (printed, get) = start(&home, release, config);
        let role =
            json!([{ "key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule" }]);
        for (name, pool, range, taints) in [
            ("kind-control-plane", json!(null), 0, json!(null)),
            ("kind-control-plane2", json!("all"), 1, role),
            ("kind-worker", json!("all"), 2, json!([{ "key": "a", "effect": "NoSchedule" }])),
            (
                "renamed",
                json!("own"),
                3,
                json!([{ "key": "b", "value": "c", "effect": "NoExecute" }]),
            ),
        ] {
            let node = get(&format!("/api/v1/nodes/{name}"));
            let labels = &node["metadata"]["labels"];
            let spec = &node["spec"];
            assert_eq!((&labels["pool"], &labels["replaced"]), (&pool, &Value::Null), "{name}");
            assert_eq!(spec["taints"], taints, "{name}");
            assert_eq!(spec["podCIDR"], format!("10.244.{range}.0/24"));
        }

        assert!(
            printed.contains("kind-worker does not read its patch of InitConfiguration"),
            "{printed}"
        );
        assert!(printed.contains("nodeRegistration.kubeletExtraArgs.v has no effect"), "{printed}");
        assert!(!printed.contains("node-labels"), "{printed}");
        assert!(home.ok("kind get nodes").ends_with("kind-worker2\n"));
    }
}

#[test]
fn a_patch_applies_only_to_the_version_that_kind_uses_for_the_release() {
    let config = "
runtimeConfig: {events.k8s.io/v1: false}
kubeadmConfigPatches:
- |
  apiVersion: kubeadm.k8s.io/v1beta3
  kind: ClusterConfiguration
  apiServer: {extraArgs: {runtime-config: autoscaling/v1=false, enable_aggregator_routing: 'true'}}
kubeadmConfigPatchesJSON6902:
- group: kubeadm.k8s.io
  version: v1beta4
  kind: ClusterConfiguration
  patch: '[{op: add, path: /apiServer/extraArgs/-, value: {name: runtime-config, value: node.k8s.io/v1=false}}]'";

    for (release, unused, served) in
        [("1.35", "v1beta4", [true, false, true]), ("1.36", "v1beta3", [false, true, false])]
    {
        let home = Home::new();
        let (printed, get) = start(&home, release, config);
        let groups = get("/apis").to_string();
        assert_eq!(
            ["events.k8s.io/v1", "autoscaling/v1", "node.k8s.io/v1"].map(|it| groups.contains(it)),
            served
        );
        assert!(printed.contains(&format!("kubeadm.k8s.io/{unused} is not applied")), "{printed}");
    }
}

#[test]
fn families_ranges_and_add_ons_follow_the_patches() {
    let home = Home::new();
    let config = "
networking: {ipFamily: dual}
kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  networking: {podSubnet: '10.96.0.0/14,fd00:1::/56', dnsDomain: example.test}
  controllerManager: {extraArgs: {node-cidr-mask-size-ipv4: '20'}}
  proxy: {disabled: true}
- '{kind: InitConfiguration, nodeRegistration: {taints: [{key: node.kubernetes.io/not-ready, effect: NoExecute}, {key: a, effect: NoSchedule}]}}'";
    let (_, get) = start(&home, "1.36", config);
    let node = get("/api/v1/nodes/kind-control-plane");
    assert_eq!(node["spec"]["podCIDRs"], json!(["10.97.0.0/20", "fd00:1::/64"]));
    let services = get("/apis/networking.k8s.io/v1/servicecidrs/kubernetes");
    assert_eq!(services["spec"]["cidrs"], json!(["10.96.0.0/16", "fd00:10:96::/112"]));
    let issuer = get("/.well-known/openid-configuration")["issuer"].take();
    assert_eq!(issuer, "https://kubernetes.default.svc.example.test");
    assert_eq!(get("/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy")["code"], 404);
    let dns = get("/api/v1/namespaces/kube-system/pods?labelSelector=k8s-app=kube-dns");
    assert_eq!(dns["items"][0]["status"]["phase"], "Pending");
}

#[test]
fn a_file_cannot_give_the_server_a_certificate_for_kubelets() {
    let home = Home::new();
    let flags = "{kubelet-client-certificate: /in/a, kubelet-client-key: b, \
        kubelet-certificate-authority: /etc/kubernetes/pki/ca.crt}";
    let (printed, _) = start(&home, "1.35", &with_files(flags));
    for flag in ["client-certificate", "client-key", "certificate-authority"] {
        assert!(printed.contains(&format!("extraArgs.kubelet-{flag} has no effect")), "{printed}");
    }
    assert!(!printed.contains("The API server reads"), "{printed}");
}

#[test]
fn the_certificate_has_the_added_names() {
    let home = Home::new();
    home.write(
        "config",
        &format!(
            "{HEAD}kubeadmConfigPatches: ['{{kind: ClusterConfiguration, apiServer: {{certSANs: [merged.test]}}}}']
kubeadmConfigPatchesJSON6902:
- {{kind: ClusterConfiguration, patch: '[{{op: add, path: /apiServer/certSANs/-, value: \"*.added.test\"}}]'}}"
        ),
    );
    home.ok("APISERVER_FLAGS=--cert-dir=pki kind create cluster --config config");
    let pem = home.read("pki/apiserver.crt");
    let lines = pem.lines().skip(1).take_while(|line| !line.starts_with('-'));
    let der = base64::engine::general_purpose::STANDARD.decode(lines.collect::<String>()).unwrap();
    for name in ["merged.test", "*.added.test", "kind-control-plane", "localhost"] {
        assert!(String::from_utf8_lossy(&der).contains(name), "{name}");
    }
}

#[test]
fn mounts_lead_to_the_files_of_flags_and_to_those_that_they_name() {
    let home = Home::new();

    home.ok("mkdir files");
    home.write("files/policy", POLICY);
    home.write("files/token", "secret");
    home.write("files/kubeconfig", "users: [{name: '*', user: {tokenFile: token}}]");
    let admission = "
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins: [{name: ValidatingAdmissionWebhook, path: /read-only/webhooks}]";
    home.write("files/admission", admission);
    let webhooks = "
apiVersion: apiserver.config.k8s.io/v1
kind: WebhookAdmissionConfiguration
kubeConfigFile: /in/kubeconfig";
    home.write("files/webhooks", webhooks);

    let config = with_files(
        "{audit-policy-file: /in/a/../policy, audit-log-path: /in/logs/audit, bind-address: 192.0.2.1, \
         admission-control-config-file: /in/admission, \
         service-account-signing-key-file: /etc/kubernetes/pki/sa.key}",
    );

    home.write("config", &format!("{HEAD}{config}"));
    let (printed, get) = create(&home, "", "--config config");
    assert!(printed.contains("extraArgs.bind-address has no effect"), "{printed}");
    assert!(!printed.contains("extraMounts"), "{printed}");
    get("/api/v1/namespaces/audited");
    wait_for("the audit event")
        .until(|| home.read("files/logs/audit"), |log| log.contains("/namespaces/audited"));

    let files = home.path("files").canonicalize().unwrap();
    for (verb, file) in [("reads", "token"), ("writes", "logs/audit")] {
        let line = format!("The API server {verb} {}\n", files.join(file).display());
        assert!(printed.contains(&line), "{printed}");
    }

    // A second cluster recognises the first one's file as an audit log, and accepts it.
    home.ok("kind delete cluster; kind create cluster --config config && kind delete cluster");
    assert_eq!(home.files(STATE), [""; 0]);
}

#[test]
fn a_killed_create_leaves_no_copy_of_a_mounted_file() {
    let home = Home::new();
    home.ok("mkdir files tmp; mkfifo files/token");
    let kubeconfig = "
current-context: a
contexts: [{name: a, context: {cluster: a, user: a}}]
clusters: [{name: a, cluster: {server: 'https://127.0.0.1:1', insecure-skip-tls-verify: true}}]
users: [{name: a, user: {tokenFile: token}}]";
    home.write("files/webhook", kubeconfig);
    let config = with_files("{authentication-token-webhook-config-file: /in/webhook}");
    home.write("config", &format!("{HEAD}{config}"));

    let mut create = home.spawn("TMPDIR=$PWD/tmp exec kind create cluster --config config");
    // Opening the FIFO blocks until the server has read its copy of the webhook's kubeconfig and
    // opens the token file.
    let _token = std::fs::File::options().write(true).open(home.path("files/token")).unwrap();
    create.kill().unwrap();
    create.wait().unwrap();
    wait_for("the removal of the cluster's files").until(|| home.files(STATE), Vec::is_empty);
    assert_eq!(home.files("tmp"), [""; 0]);
}

#[test]
fn the_audit_log_is_added_to_no_other_file() {
    let home = Home::new();
    home.ok("mkdir files; ln -s new dangling");
    home.write("files/policy", POLICY);
    let config = with_files("{audit-policy-file: /in/policy, audit-log-path: /in/log}");
    for (file, error) in [(CONFIG, "other than audit events"), ("dangling", "link to nothing")] {
        let mount = format!("extraMounts: [{{hostPath: {file}, containerPath: /node/log}}, ");
        home.write("config", &format!("{HEAD}{}", config.replace("extraMounts: [", &mount)));
        home.fails("kind create cluster --config config", error);
    }
    assert_eq!(home.read(CONFIG), PRODUCTION);
    assert!(!home.path("new").exists());
}

#[test]
fn a_cluster_starts_although_pod_security_forbids_its_system_pods() {
    let home = Home::new();
    home.ok("mkdir files");
    let admission = "
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
- name: PodSecurity
  configuration:
    apiVersion: pod-security.admission.config.k8s.io/v1
    kind: PodSecurityConfiguration
    defaults: {enforce: baseline}";
    home.write("files/admission", admission);
    let config = with_files("{admission-control-config-file: /in/admission}");
    let (printed, get) = start(&home, "1.34", &config);
    assert!(printed.contains("kube-system lacks the pods that are forbidden"), "{printed}");
    let pods = get("/api/v1/namespaces/kube-system/pods?labelSelector=tier=control-plane");
    assert_eq!(pods["items"], json!([]));
    assert_eq!(get("/api/v1/nodes/kind-control-plane")["spec"]["taints"], Value::Null);
}

#[test]
fn a_repeated_key_is_refused_in_a_file_whose_paths_are_translated() {
    let home = Home::new();
    home.ok("mkdir files");
    let plugins = "plugins: [{name: PodSecurity, path: /in/other}]";
    let head = "apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration";
    home.write("files/admission", &format!("{head}\n{plugins}\n{plugins}"));
    let config = with_files("{admission-control-config-file: /in/admission}");
    home.write("config", &format!("{HEAD}{config}"));
    home.fails("kind create cluster --config config", r#"key "plugins" already set in map"#);
}

#[test]
fn an_image_that_names_no_release_gets_the_default() {
    let home = Home::new();
    let default = create(&home, "", "").1("/version")["minor"].take();
    for image in ["kindest/node:latest", "localhost:5000/node@sha256:0a", "node:0.1.0"] {
        home.ok("kind delete cluster");
        let (printed, get) = create(&home, "", &format!("--image {image}"));
        assert!(printed.contains("names no Kubernetes release"), "{printed}");
        assert_eq!(get("/version")["minor"], default);
    }
}

#[test]
fn settings_without_effect_start_with_a_warning() {
    let config = "
networking: {ipFamily: dual}
kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  certificateValidityPeriod: 1h
  caCertificateValidityPeriod: 2h
  kubernetesVersion: stable
  apiServer: {certSANs: [lost.test]}
  apiServer:
    extraEnvs: [{name: GOGC, value: '50'}]
    extraArgs: {oidc-ca-file: /etc/ssl/certs/ca-certificates.crt}
  controllerManager:
    extraArgs: {controllers: '*,-nodeipam', cluster-signing-duration: 10m, cluster-signing-cert-file: /a.crt}";

    let home = Home::new();
    let (printed, _) = start(&home, "1.36", config);
    for warning in [
        "a pod's first address are IPv4",
        "last value of a key",
        "extraEnvs has no",
        "duration has no",
        "cert-file has no",
        "certificateValidityPeriod has no",
        "caCertificateValidityPeriod has no",
    ] {
        assert!(printed.contains(warning), "{printed}");
    }
    assert!(printed.contains("kubernetesVersion stable names no supported release"), "{printed}");
}

#[test]
fn a_patched_kubernetes_version_is_served() {
    let home = Home::new();
    let patch = |version: &str| {
        let patch = format!("{{kind: ClusterConfiguration, kubernetesVersion: {version}}}");
        home.write("config", &format!("{HEAD}kubeadmConfigPatches: ['{patch}']"));
    };
    for (version, flags, minor) in [
        ("v1.33.2", "", "33"),
        ("stable-1.34", "", "34"),
        ("v1.20.0", "--emulated-version=1.35", "35"),
    ] {
        patch(version);
        let (printed, get) = create(&home, flags, "--config config --image node:latest");
        assert_eq!(get("/version")["minor"], minor);
        assert!(!printed.contains("names no"), "{printed}");
        home.ok("kind delete cluster");
    }
}

#[test]
fn an_unsupported_kubernetes_version_and_wrong_pod_counts_are_only_warnings() {
    let config = "
kubeadmConfigPatches:
- '{kind: ClusterConfiguration, kubernetesVersion: v1.20.0}'
- '{kind: KubeletConfiguration, maxPods: many}'
- '{kind: InitConfiguration, nodeRegistration: {kubeletExtraArgs: {max-pods: few}}}'";
    let home = Home::new();
    let (printed, get) = start(&home, "1.34", config);
    assert_eq!(get("/version")["minor"], "34");
    for warning in ["so 1.34 is served", "maxPods is not a", "max-pods \"few\" is not a"] {
        assert!(printed.contains(warning), "{printed}");
    }
}

#[test]
fn max_pods_is_a_nodes_capacity_even_if_the_system_pods_do_not_fit() {
    let config = r#"
kubeadmConfigPatches:
- '{kind: KubeletConfiguration, maxPods: 250}'
- '{kind: JoinConfiguration, nodeRegistration: {kubeletExtraArgs: {max-pods: "1"}}}'
nodes: [{role: control-plane}, {role: worker}]"#;
    let home = Home::new();
    let (printed, get) = start(&home, "1.34", config);
    assert!(!printed.contains("no effect"), "{printed}");
    for (node, pods) in [("control-plane", "250"), ("worker", "1")] {
        let node = get(&format!("/api/v1/nodes/kind-{node}"));
        assert_eq!(node["status"]["allocatable"]["pods"], pods);
        assert_eq!(node["status"]["allocatable"]["cpu"], "32");
    }
}

#[test]
fn a_cluster_starts_without_the_controllers_that_its_config_turns_off() {
    for list in ["*,-daemonset-controller,-deployment,-nodeipam", "clusterrole-aggregation,job"] {
        let config = format!(
            "kubeadmConfigPatches: ['{{kind: ClusterConfiguration, \
             controllerManager: {{extraArgs: {{controllers: \"{list}\"}}}}}}']"
        );
        let home = Home::new();
        let (printed, get) = start(&home, "1.35", &config);
        assert!(!printed.contains("no effect"), "{printed}");
        assert_eq!(get("/api/v1/pods?labelSelector=k8s-app")["items"], json!([]));
        assert!(get("/api/v1/nodes/kind-control-plane")["spec"]["podCIDR"].is_null());
    }
}

#[test]
fn a_path_that_is_not_mounted_is_neither_read_nor_written() {
    let home = Home::new();
    home.ok("mkdir files; ln -s ../policy files/link; ln -s ../new files/dangling");
    home.write("policy", POLICY);
    home.write("files/policy", POLICY);
    let outside = home.path("policy");
    let log = home.path("log");
    let outside = outside.display();
    let log = log.display();
    home.write("files/webhook", &format!("users: [{{user: {{tokenFile: '{outside}'}}}}]"));

    for (flags, error) in [
        (&*format!("{{audit-policy-file: '{outside}'}}"), "is in none of"),
        ("{audit-policy-file: policy}", "/policy is in none of apiServer.extraVolumes"),
        ("{audit-policy-file: /in/../policy}", "/policy is in none of apiServer.extraVolumes"),
        ("{token-auth-file: /tmp/a}", "--token-auth-file: /tmp/a is in none of the extraMounts"),
        ("{audit-policy-file: /in/link}", "outside its mount"),
        ("{audit-log-path: /in/dangling}", "outside its mount"),
        ("{audit-log-path: /read-only/log}", "/read-only/log is mounted read-only"),
        ("{audit-webhook-config-file: /in/webhook}", "policy is in none of"),
        ("{oidc-ca-file: /etc/kubernetes/pki/ca.crt}", "CA that the server generates"),
        ("{data-dir: /in/data}", "unknown flag: --data-dir"),
        ("{'load=policy': ''}", "unknown flag: --load=policy"),
        ("{tracing-config-file: /in/policy}", "exporting traces is not supported"),
    ] {
        home.write("config", &format!("{HEAD}{}", with_files(flags)));
        home.fails("kind create cluster --config config", error);
    }

    let flags = format!("{{audit-policy-file: /in/policy, audit-log-path: '{log}'}}");
    let (printed, get) = start(&home, "1.34", &with_files(&flags));
    assert!(printed.contains("log is not mounted") && !printed.contains("auditID"), "{printed}");
    get("/api/v1/namespaces/audited");
    let log = || home.read(&format!("{STATE}/kind/apiserver.log"));
    wait_for("the audit event").until(log, |log| log.contains("/namespaces/audited"));
    assert!(!home.path("log").exists() && !home.path("new").exists());
}

#[test]
fn without_an_image_the_newest_version_that_has_the_feature_gates_is_served() {
    let by_patch = "kubeadmConfigPatches: ['{kind: ClusterConfiguration, \
        apiServer: {extraArgs: {feature-gates: GangScheduling=true}}}']";
    for config in ["featureGates: {GenericWorkload: true, GangScheduling: true}", by_patch] {
        let home = Home::new();
        home.write("config", &format!("{HEAD}{config}"));
        let with_image = "kind create cluster --config config --image kindest/node:v1.37.0";
        home.fails(with_image, "unrecognized feature gate: GangScheduling");
        let (printed, get) = create(&home, "", "--config config");
        assert!(printed.contains("--image kindest/node:v1.36.0"), "{printed}");
        assert_eq!(get("/version")["minor"], "36");
    }
}

#[test]
fn a_config_that_is_wrong_or_cannot_be_honoured_is_refused() {
    let home = Home::new();
    home.ok("mkdir patches; touch patches/kube-apiserver+json.yaml");

    let patch = |kind: &str, fields: &str| {
        format!("kubeadmConfigPatches: ['{{kind: {kind}Configuration, {fields}}}']")
    };
    let of_pods = patch("Init", "patches: {directory: /p}")
        + "\nnodes: [{extraMounts: [{hostPath: patches, containerPath: /p}]}]";
    let of_second = patch("Join", "patches: {directory: /p}")
        + "\nnodes: [{}, {extraMounts: [{hostPath: patches, containerPath: /p}]}]";
    let manager = |flag| patch("Cluster", &format!("controllerManager: {{extraArgs: {{{flag}}}}}"));
    let steps = "[{op: remove, path: /nothing}]";

    for (config, error) in [
        (&*patch("Cluster", "apiServer: {extraArgs: {a: b}}"), "unknown flag: --a"),
        (&patch("Cluster", "apiServer: {extraArgs: {v: 2}}"), "extraArgs.v must be a string"),
        (&patch("Cluster", "apiServer: [a]"), "apiServer must be a mapping"),
        (&patch("Cluster", "apiServer: {certSANs: [a b]}"), "invalid certSANs: \"a b\""),
        (&patch("Init", "bootstrapTokens: []"), "sets bootstrapTokens"),
        (&patch("Init", "skipPhases: [bootstrap-token]"), "\"bootstrap-token\" in skipPhases"),
        (&manager("controllers: \"*,-clusterrole-aggregation-controller\""), "turns off"),
        (&manager("controllers: namespace"), "turns off the controller clusterrole-aggregation"),
        (&manager("enable-garbage-collector: never"), "invalid enable-garbage-collector"),
        (&patch("Cluster", "apiServer: {extraEnvs: [{name: SSL_CERT_FILE}]}"), "SSL_CERT_FILE"),
        (&of_second, "changes the API server's pod by kube-apiserver+json.yaml"),
        (&of_pods, "changes the API server's pod by kube-apiserver+json.yaml"),
        (
            &format!(
                "kubeadmConfigPatchesJSON6902: [{{kind: InitConfiguration, patch: '{steps}'}}]"
            ),
            "failed to apply a kubeadm patch to InitConfiguration",
        ),
        ("networking: {ipFamily: both}", "invalid ipFamily: both"),
        ("networking: {kubeProxyMode: None}", "invalid kubeProxyMode: None"),
        ("networking: {ipFamily: ipv6, podSubnet: 10.0.0.0/16}", "expected IPv6 CIDR"),
        ("networking: {podSubnet: 10.0.0.0/25}", "node ranges of /24"),
        ("nodes: [{role: worker}]", "at least one control-plane"),
        ("nodes: [{labels: {release: 1.10}}]", "\"release\" would be read as 1.1: put it in"),
        ("nodes: [{labels: {spot: yes}}]", "\"spot\" would be read as true"),
        ("nodes: [{labels: {v: 1.1}}, {labels: {v: 1.10}}]", "\"v\" would be read as 1.1"),
        ("node: []", "unknown field `node`"),
        ("nodes: [{extraPortMappings: [{hostPort: 80}, {role: worker}]}]", "unknown field `role`"),
        ("nodes: [{extraMounts: [{role: worker}]}]", "unknown field `role`"),
        ("featureGates: {Nope: true}", "Nope"),
    ] {
        home.write("config", &format!("{HEAD}{config}"));
        home.fails("kind create cluster --config config", error);
    }

    assert_eq!((home.read(CONFIG), home.files(STATE).len()), (PRODUCTION.into(), 0));
}
