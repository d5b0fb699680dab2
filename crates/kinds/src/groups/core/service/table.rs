//! Table columns of Services.

use api::time::Timestamp;
use serde_json::Value;

use crate::common::cells::{NONE, age_of, labels, load_balancer};
use crate::common::fields::{integer, list, map, name, optional_or, string, strings, text};
use crate::kind::{Column, Table};

pub(super) static SERVICE: Table = Table::new(
    &[
        Column::NAME,
        Column::text("Type", "How the Service is exposed, and so from where it can be reached."),
        Column::text("Cluster-IP", "The first address of the Service inside the cluster."),
        Column::text("External-IP", "Where the Service is reached from outside the cluster."),
        Column::text("Port(s)", "The ports, each with its port on the nodes, if any."),
        Column::AGE,
        Column::text("Selector", "Which labels a pod needs to get the Service's traffic.").wide(),
    ],
    service,
);

fn service(object: &Value, now: Timestamp) -> Vec<Value> {
    vec![
        name(object),
        text(object, "/spec/type"),
        optional_or(object, "/spec/clusterIPs/0", NONE),
        external_ip(object).into(),
        or_none(list(object, "/spec/ports").iter().map(port).collect::<Vec<_>>().join(",")),
        age_of(object, now),
        labels(map(object, "/spec/selector")).into(),
    ]
}

fn or_none(text: String) -> Value {
    if text.is_empty() { NONE.into() } else { text.into() }
}

fn external_ip(service: &Value) -> String {
    let external_ips = strings(service, "/spec/externalIPs");
    let (addresses, nothing) = match string(service, "/spec/type") {
        "ClusterIP" | "NodePort" => (external_ips, NONE),
        "LoadBalancer" => ([load_balancer(service), external_ips].concat(), "<pending>"),
        "ExternalName" => return string(service, "/spec/externalName").to_owned(),
        _ => return "<unknown>".to_owned(),
    };
    if addresses.is_empty() { nothing.to_owned() } else { addresses.join(",") }
}

fn port(port: &Value) -> String {
    let number = integer(port, "/port");
    let protocol = string(port, "/protocol");
    match integer(port, "/nodePort") {
        node_port @ 1.. => format!("{number}:{node_port}/{protocol}"),
        _ => format!("{number}/{protocol}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::{cells, some_cells};

    fn external(spec: &Value, status: &Value) -> Value {
        let object = json!({"spec": spec, "status": status});
        some_cells(&SERVICE, &object, &["External-IP"])[0].clone()
    }

    #[test]
    fn node_ports_follow_service_ports() {
        let object = json!({"metadata": {"name": "s"}, "spec": {
            "type": "NodePort", "clusterIP": "10.0.0.9", "clusterIPs": ["10.0.0.9", "fd00::9"],
            "ports": [
                {"port": 80, "protocol": "TCP", "nodePort": 30080},
                {"port": 53, "protocol": "UDP"},
            ],
            "selector": {"b": "2", "a": "1"},
        }});
        assert_eq!(
            cells(&SERVICE, &object),
            json!([
                "s",
                "NodePort",
                "10.0.0.9",
                "<none>",
                "80:30080/TCP,53/UDP",
                "<unknown>",
                "a=1,b=2"
            ])
        );
    }

    #[test]
    fn load_balancers_are_pending_until_they_have_addresses() {
        let balancer = json!({"type": "LoadBalancer"});
        assert_eq!(external(&balancer, &json!({"loadBalancer": {}})), "<pending>");
        let status = json!({"loadBalancer": {"ingress": [
            {"ip": "9.9.9.9"}, {"hostname": "lb.example.com"}, {"ip": "1.1.1.1"}, {"ip": "9.9.9.9"}, {},
        ]}});
        assert_eq!(external(&balancer, &status), "1.1.1.1,9.9.9.9,lb.example.com");
        let both = json!({"type": "LoadBalancer", "externalIPs": ["5.5.5.5"]});
        assert_eq!(external(&both, &status), "1.1.1.1,9.9.9.9,lb.example.com,5.5.5.5");
        assert_eq!(external(&both, &json!(null)), "5.5.5.5");
    }

    #[test]
    fn external_ip_column_depends_on_the_service_type() {
        let none = json!(null);
        for (spec, expected) in [
            (
                json!({"type": "ClusterIP", "externalIPs": ["1.1.1.1", "2.2.2.2"]}),
                "1.1.1.1,2.2.2.2",
            ),
            (json!({"type": "NodePort", "externalIPs": []}), "<none>"),
            (json!({"type": "ExternalName", "externalName": "a.example.com"}), "a.example.com"),
            (json!({}), "<unknown>"),
        ] {
            assert_eq!(external(&spec, &none), expected, "{spec}");
        }
    }
}
