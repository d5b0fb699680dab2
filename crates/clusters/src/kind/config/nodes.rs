//! Derives a node's name, labels, taints and pod CIDRs, as kubeadm and the kubelet would.

use ipnet::IpNet;

use super::kubeadm::{self, Document, Flags};
use super::{CONTROL_PLANE, ConfigError, Warnings, network};
use crate::topology::{Node, Role, Taint};

pub(super) const TAINTS: &str = "a list of taints whose key, value and effect are strings";
const KUBELET_FLAGS: [&str; 5] =
    ["node-labels", "register-with-taints", "provider-id", "hostname-override", "max-pods"];

/// Reads a node's `InitConfiguration` or `JoinConfiguration`. `common_taints` and `common_max_pods`
/// come from the cluster's `KubeletConfiguration`.
pub(super) fn read(
    name: String,
    role: Role,
    document: &mut Document,
    common_taints: &[Taint],
    common_max_pods: Option<u32>,
    warnings: &mut Warnings,
) -> Result<Node, ConfigError> {
    let flags = document
        .flags("nodeRegistration.kubeletExtraArgs", |name| KUBELET_FLAGS.contains(&name))?;
    let items = |name: &'static str| {
        let values = flags.iter().filter(move |flag| flag.0 == name);
        values.flat_map(|flag| flag.1.split(',')).map(str::trim).filter(|item| !item.is_empty())
    };
    let labels = items("node-labels").map(label).collect::<Result<_, _>>()?;

    // kubeadm taints a control plane node itself. A worker's taints go to the kubelet's
    // `--register-with-taints`, so an explicit value of that flag replaces them.
    let listed: Option<Vec<Taint>> = document.take("nodeRegistration.taints", TAINTS)?;
    let (mut taints, of_worker) = match role {
        Role::Worker => (Vec::new(), listed.unwrap_or_default()),
        Role::ControlPlane => {
            let usual =
                Taint { key: CONTROL_PLANE.into(), value: None, effect: "NoSchedule".into() };
            (listed.unwrap_or_else(|| vec![usual]), Vec::new())
        }
    };
    let of_flag: Vec<_> = items("register-with-taints").map(taint).collect::<Result<_, _>>()?;
    let of_kubelet =
        [&of_flag[..], &of_worker, common_taints].into_iter().find(|it| !it.is_empty());
    for taint in of_kubelet.unwrap_or_default() {
        if !taints.iter().any(|it| it.key == taint.key && it.effect == taint.effect) {
            taints.push(taint.clone());
        }
    }

    let given = document.text("nodeRegistration.name")?;
    let given = kubeadm::last(&flags, "hostname-override").unwrap_or(&given).trim().to_lowercase();
    let max_pods = kubeadm::last(&flags, "max-pods").and_then(|it| pod_count(it, warnings));
    Ok(Node {
        name,
        role,
        labels,
        registered_as: Some(given).filter(|given| !given.is_empty()),
        provider_id: kubeadm::last(&flags, "provider-id").unwrap_or_default().to_owned(),
        taints,
        pod_ranges: Vec::new(),
        max_pods: max_pods.or(common_max_pods),
    })
}

fn pod_count(text: &str, warnings: &mut Warnings) -> Option<u32> {
    let count = text.parse::<u32>().ok();
    if count.is_none() {
        warnings.add(format!("max-pods {text:?} is not a number of pods, so it has no effect"));
    }
    count
}

fn label(text: &str) -> Result<(String, String), ConfigError> {
    let pair = text.split_once('=').map(|(key, value)| (key.trim().into(), value.trim().into()));
    pair.ok_or_else(|| ConfigError::Invalid("node-labels", format!("{text:?} is not key=value")))
}

fn taint(text: &str) -> Result<Taint, ConfigError> {
    let (pair, effect) = text.split_once(':').ok_or_else(|| {
        ConfigError::Invalid("register-with-taints", format!("{text:?} is not key=value:effect"))
    })?;
    let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
    let value = (!value.is_empty()).then(|| value.to_owned());
    Ok(Taint { key: key.to_owned(), value, effect: effect.to_owned() })
}

/// Assigns pod CIDRs in the order in which the nodes join. Once the subnet is used up, the
/// remaining nodes get none. `flags` are the controller manager's.
pub(super) fn assign_ranges(
    nodes: &mut [Node],
    flags: &Flags,
    subnet: &str,
    services: &[IpNet],
) -> Result<(), ConfigError> {
    let flag = |name: &str| kubeadm::last(flags, name);
    if flag("allocate-node-cidrs").map(api::strconv::parse_bool) == Some(Ok(false)) {
        return Ok(());
    }

    let mut free = Vec::new();
    for pods in network::ranges("pod subnet", flag("cluster-cidr").unwrap_or(subnet))? {
        let (family, usual) = if pods.addr().is_ipv4() { ("ipv4", "24") } else { ("ipv6", "64") };
        let size = flag(&format!("node-cidr-mask-size-{family}")).or(flag("node-cidr-mask-size"));
        let size = size.unwrap_or(usual);
        let invalid = |_| ConfigError::Invalid("node-cidr-mask-size", size.to_owned());
        free.push(network::node_ranges(pods, size.parse().map_err(invalid)?, services)?);
    }

    for role in [Role::ControlPlane, Role::Worker] {
        for node in nodes.iter_mut().filter(|node| node.role == role) {
            let ranges = free.iter_mut().map(|free| free.next().map(|range| range.to_string()));
            node.pod_ranges = ranges.collect::<Option<_>>().unwrap_or_default();
        }
    }
    Ok(())
}
