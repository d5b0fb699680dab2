//! The kubeadm configuration that kind generates for a node, before patches. It includes the fields
//! that have no effect here, and its lists are in kind's order, because a JSON patch may refer to
//! any field or index.

use std::collections::BTreeMap;

use api::json::Fields as _;
use features::{Change, Release};
use serde_json::{Value, json};

use super::file::{Config, NodeConfig, text};
use super::kubeadm::{CLUSTER, INIT, JOIN, KUBELET, PROXY, V1BETA3, V1BETA4};
use crate::topology::Role;

const PORT: u16 = 6443;
/// kind's bootstrap token. No Secret is created for it, so it cannot be used to authenticate.
const TOKEN: &str = "abcdef.0123456789abcdef";

pub(super) struct Generator<'a> {
    pub(super) config: &'a Config,
    pub(super) cluster: &'a str,
    pub(super) release: Release,
}

impl Generator<'_> {
    pub(super) fn documents(&self, name: &str, node: &NodeConfig) -> Vec<Value> {
        let kubeadm = if self.uses_flag_lists() { V1BETA4 } else { V1BETA3 };
        let mut documents = vec![
            document(kubeadm, CLUSTER, self.cluster()),
            document(kubeadm, INIT, self.init(name, node)),
            document(kubeadm, JOIN, self.join(name, node)),
            document("kubelet.config.k8s.io/v1beta1", KUBELET, self.kubelet()),
        ];
        if self.has_proxy() {
            documents.push(document("kubeproxy.config.k8s.io/v1alpha1", PROXY, self.proxy()));
        }
        documents
    }

    fn cluster(&self) -> Value {
        let Config { networking, feature_gates, runtime_config, .. } = self.config;
        let gates = pairs(feature_gates, bool::to_string);
        let gates = ("feature-gates", Some(gates.as_str()).filter(|gates| !gates.is_empty()));
        let apis = pairs(runtime_config, text);
        let bind = |address| ("bind-address", self.is_ipv6().then_some(address));
        json!({
            "kubernetesVersion": self.release.git_version(),
            "clusterName": self.cluster,
            "controlPlaneEndpoint": self.endpoint(),
            "apiServer": {
                "certSANs": ["localhost", networking.api_server_address],
                "extraArgs": self.flags(&[("runtime-config", Some(&apis)), gates]),
            },
            "controllerManager": { "extraArgs": self.flags(&[
                gates, ("enable-hostpath-provisioner", Some("true")), bind("::"),
            ]) },
            "scheduler": { "extraArgs": self.flags(&[gates, bind("::1")]) },
            "networking": {
                "podSubnet": networking.pod_subnet, "serviceSubnet": networking.service_subnet,
            },
        })
    }

    fn init(&self, name: &str, node: &NodeConfig) -> Value {
        let skipped = ["preflight"].into_iter();
        let skipped = skipped.chain((!self.has_proxy()).then_some("addon/kube-proxy"));
        json!({
            "bootstrapTokens": [{ "token": TOKEN }],
            "localAPIEndpoint": local_endpoint(),
            "nodeRegistration": self.registration(name, node),
            "skipPhases": skipped.collect::<Vec<_>>(),
        })
    }

    fn join(&self, name: &str, node: &NodeConfig) -> Value {
        let mut join = json!({
            "nodeRegistration": self.registration(name, node),
            "discovery": { "bootstrapToken": {
                "apiServerEndpoint": self.endpoint(), "token": TOKEN,
                "unsafeSkipCAVerification": true,
            } },
            "skipPhases": ["preflight"],
        });
        if node.role == Role::ControlPlane {
            join.set("controlPlane", json!({ "localAPIEndpoint": local_endpoint() }));
        }
        join
    }

    fn registration(&self, name: &str, node: &NodeConfig) -> Value {
        let provider = format!("kind://docker/{}/{name}", self.cluster);
        json!({
            "criSocket": "unix:///run/containerd/containerd.sock",
            "kubeletExtraArgs": self.flags(&[
                ("node-ip", Some("")),
                ("provider-id", Some(&provider)),
                ("node-labels", Some(&pairs(&node.labels, String::clone))),
            ]),
        })
    }

    fn kubelet(&self) -> Value {
        let mut kubelet = self.with_gates(json!({
            "cgroupDriver": "systemd", "cgroupRoot": "/kubelet", "failSwapOn": false,
            "imageGCHighThresholdPercent": 100,
            "evictionHard": {
                "nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%",
            },
        }));
        if self.is_ipv6() {
            kubelet.set("address", "::");
            kubelet.set("healthzBindAddress", "::");
        }
        kubelet
    }

    fn proxy(&self) -> Value {
        let mode = &self.config.networking.kube_proxy_mode;
        let mut proxy = self.with_gates(json!({
            "mode": mode, "iptables": { "minSyncPeriod": "1s" }, "conntrack": { "maxPerCore": 0 },
        }));
        if mode == "nftables" {
            proxy["conntrack"].set("tcpBeLiberal", true);
        }
        proxy
    }

    fn with_gates(&self, mut document: Value) -> Value {
        if !self.config.feature_gates.is_empty() {
            document.set("featureGates", json!(self.config.feature_gates));
        }
        document
    }

    /// The flags that have a value: a map in v1beta3, and a list in v1beta4.
    fn flags(&self, flags: &[(&str, Option<&str>)]) -> Value {
        let mut given =
            flags.iter().filter_map(|(name, value)| Some((*name, (*value)?))).peekable();
        match given.peek() {
            None => Value::Null,
            Some(_) if self.uses_flag_lists() => {
                given.map(|(name, value)| json!({ "name": name, "value": value })).collect()
            }
            Some(_) => given.collect(),
        }
    }

    fn endpoint(&self) -> String {
        let planes = self.config.nodes.iter().filter(|node| node.role == Role::ControlPlane);
        let host =
            if planes.take(2).count() > 1 { "external-load-balancer" } else { "control-plane" };
        format!("{}-{host}:{PORT}", self.cluster)
    }

    fn uses_flag_lists(&self) -> bool {
        self.release.has(Change::KindWritesV1beta4)
    }

    fn has_proxy(&self) -> bool {
        self.config.networking.kube_proxy_mode != "none"
    }

    fn is_ipv6(&self) -> bool {
        self.config.networking.ip_family == "ipv6"
    }
}

fn document(api_version: &str, kind: &str, mut fields: Value) -> Value {
    fields.set("apiVersion", api_version);
    fields.set("kind", kind);
    fields.set("metadata", json!({ "name": "config" }));
    fields
}

/// The address is empty, because the simulation assigns node addresses later.
fn local_endpoint() -> Value {
    json!({ "advertiseAddress": "", "bindPort": PORT })
}

fn pairs<T>(map: &BTreeMap<String, T>, text: impl Fn(&T) -> String) -> String {
    let pairs = map.iter().map(|(key, value)| format!("{key}={}", text(value)));
    pairs.collect::<Vec<_>>().join(",")
}
