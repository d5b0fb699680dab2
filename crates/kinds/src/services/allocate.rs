//! Allocates a Service's cluster IPs and node ports, and checks those that it requests.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Detail, Error, ErrorList, Path, Shown};

use super::{Network, NodePorts};
use crate::groups::core::service::defaults::needs_health_check;
use crate::groups::core::service::validation::is_headless;

const OUT_OF_RANGE: &str = "the provided network does not match the current range";
const TAKEN_ADDRESS: &str = "provided IP is already allocated";
const TAKEN_PORT: &str = "provided port is already allocated";
/// The first port that a dry run gets if the range is full.
const FIRST_PLACEHOLDER_PORT: i64 = 32_769;

/// The addresses and ports that are available for allocation.
pub struct Free<'a> {
    /// The service networks of all IP families, in the order in which they are tried.
    pub networks: &'a [Network],
    /// The node port range.
    pub ports: NodePorts,
    /// Whether an address is allocated to another Service.
    pub address_is_taken: &'a dyn Fn(IpAddr) -> bool,
    /// Whether a node port is allocated to another Service.
    pub port_is_taken: &'a dyn Fn(i64) -> bool,
    /// A random number that picks where the search for a free value starts.
    pub random: u64,
}

/// The reason why an allocation failed.
#[derive(Debug)]
pub enum Refused {
    /// The Service requests a cluster IP or a `nodePort` that is taken or out of range.
    Invalid(ErrorList),
    /// A range is full, or the requested `healthCheckNodePort` is taken or out of range. Holds
    /// kube-apiserver's message.
    Exhausted(String),
}

impl Refused {
    fn invalid(path: &Path, shown: impl Into<Shown>, detail: impl Into<Detail>) -> Self {
        let mut errors = ErrorList::default();
        errors.push(Error::invalid(path, shown, detail));
        Self::Invalid(errors)
    }
}

/// A Service's cluster IPs; none for a headless or ExternalName Service.
#[must_use]
pub fn addresses(service: &Value) -> Vec<IpAddr> {
    let list = service.member("spec").items("clusterIPs");
    list.iter().filter_map(|address| address.as_str()?.parse().ok()).collect()
}

/// A Service's node ports, including `healthCheckNodePort`.
#[must_use]
pub fn node_ports(service: &Value) -> Vec<i64> {
    let spec = service.member("spec");
    let ports = spec.items("ports").iter().filter_map(|port| port.int("nodePort"));
    let ports = ports.chain(spec.int("healthCheckNodePort"));
    ports.filter(|port| *port != 0).collect()
}

/// Allocates the cluster IPs and node ports that a Service lacks. The Service may keep the IPs and
/// ports that `old` has.
///
/// # Errors
///
/// A requested value is taken or out of range, or a range is full.
pub fn allocate(service: &mut Value, old: Option<&Value>, free: &Free<'_>) -> Result<(), Refused> {
    assign(service, old, free, false)
}

/// Like [`allocate`], for a dry run. As in kube-apiserver, a dry run accepts a node port outside
/// the range and a cluster IP that is already taken, and gets placeholders if a range is full.
///
/// # Errors
///
/// A requested cluster IP is out of range, or a requested node port is taken.
pub fn allocate_dry_run(
    service: &mut Value,
    old: Option<&Value>,
    free: &Free<'_>,
) -> Result<(), Refused> {
    assign(service, old, free, true)
}

fn assign(
    service: &mut Value,
    old: Option<&Value>,
    free: &Free<'_>,
    is_dry_run: bool,
) -> Result<(), Refused> {
    let previous = old.map(addresses).unwrap_or_default();
    let previous_spec = old.map_or(&Value::Null, |old| old.member("spec"));
    let requested = addresses(service);

    let Some(spec) = service.present_mut("spec") else { return Ok(()) };
    if spec.text("type") == "ExternalName" {
        return Ok(());
    }

    if !is_headless(spec) {
        for address in requested.into_iter().filter(|address| !previous.contains(address)) {
            check_address(spec, address, free, is_dry_run)?;
        }
        // A Service that was created through its `status` subresource has no cluster IP, and an
        // update does not allocate one.
        let had_none = previous_spec.is_blank("clusterIPs")
            && matches!(previous_spec.text("type"), "ClusterIP" | "NodePort" | "LoadBalancer");
        if !had_none {
            allocate_addresses(spec, free, is_dry_run)?;
        }
    }

    let mut ports = NodePortAllocator {
        previous: previous_spec
            .items("ports")
            .iter()
            .filter_map(|port| port.int("nodePort"))
            .collect(),
        previous_health_check: previous_spec.int("healthCheckNodePort"),
        requested_health_check: spec.int("healthCheckNodePort"),
        assigned: BTreeSet::new(),
        by_port: BTreeMap::new(),
        untried: Box::new(free.ports.candidates(free.random)),
        is_new: old.is_none(),
        is_dry_run,
        free,
    };
    ports.allocate_node_ports(spec)?;
    ports.allocate_health_check(spec)
}

/// Appends a cluster IP for each of the Service's IP families that has none yet.
fn allocate_addresses(spec: &mut Value, free: &Free<'_>, is_dry_run: bool) -> Result<(), Refused> {
    let mut addresses = spec.items("clusterIPs").to_vec();
    let known = addresses.len();
    let families = spec.items("ipFamilies").iter().filter_map(Value::as_str);
    for family in families.skip(known) {
        let networks = free.networks.iter().filter(|network| network.family() == family);
        let mut networks = networks.peekable();
        let Some(first_network) = networks.peek() else { continue };
        let placeholder = is_dry_run.then(|| first_network.base());
        let found = networks.find_map(|network| network.choose(free.random, free.address_is_taken));
        let address = found.or(placeholder).ok_or_else(|| {
            Refused::Exhausted("failed to allocate a serviceIP: range is full".to_owned())
        })?;
        addresses.push(address.to_string().into());
    }
    if let Some(first) = addresses.first().filter(|_| addresses.len() > known) {
        spec.set("clusterIP", first.clone());
        spec.set("clusterIPs", addresses);
    }
    Ok(())
}

fn check_address(
    spec: &Value,
    address: IpAddr,
    free: &Free<'_>,
    is_dry_run: bool,
) -> Result<(), Refused> {
    // In a dry run, kube-apiserver's error includes the valid range, and it does not check whether
    // the address is taken.
    let (message, rule) = if !free.networks.iter().any(|network| network.offers(address)) {
        match free.networks.iter().find(|it| (it.family() == "IPv6") == address.is_ipv6()) {
            Some(network) if is_dry_run => {
                let text = format!(
                    "the provided IP ({address}) is not in the valid range. The range of valid IPs \
                     is {network}"
                );
                (text, OUT_OF_RANGE)
            }
            _ => (OUT_OF_RANGE.to_owned(), OUT_OF_RANGE),
        }
    } else if !is_dry_run && (free.address_is_taken)(address) {
        (TAKEN_ADDRESS.to_owned(), TAKEN_ADDRESS)
    } else {
        return Ok(());
    };

    let path = Path::new("spec").child("clusterIPs");
    let shown = Shown::json(spec.member("clusterIPs"));
    let text = format!("failed to allocate IP {address}: {message}");
    Err(Refused::invalid(&path, shown, Detail::with_rule(text, rule)))
}

struct NodePortAllocator<'a> {
    /// The node ports in the old Service's `ports`.
    previous: BTreeSet<i64>,
    previous_health_check: Option<i64>,
    requested_health_check: Option<i64>,
    /// The node ports that this write assigns.
    assigned: BTreeSet<i64>,
    /// The first node port assigned to each Service port number.
    by_port: BTreeMap<i64, i64>,
    /// The remaining candidates. Each search for a free port continues where the last one ended.
    untried: Box<dyn Iterator<Item = i64>>,
    is_new: bool,
    is_dry_run: bool,
    free: &'a Free<'a>,
}

impl NodePortAllocator<'_> {
    fn allocate_node_ports(&mut self, spec: &mut Value) -> Result<(), Refused> {
        let allocates = match spec.text("type") {
            "NodePort" => true,
            "LoadBalancer" => spec.member("allocateLoadBalancerNodePorts") != &Value::Bool(false),
            _ => return Ok(()),
        };

        for (index, port) in spec.items("ports").iter().enumerate() {
            let requested = port.int("nodePort").unwrap_or(0);
            if requested != 0 {
                let number = port.int("port").unwrap_or(0);
                self.check(index, number, requested)?;
                self.assign(number, requested);
            }
        }

        if !allocates {
            return Ok(());
        }

        for port in spec.items_mut("ports") {
            if port.int("nodePort").unwrap_or(0) != 0 {
                continue;
            }
            let number = port.int("port").unwrap_or(0);
            // On a create, ports that differ only in protocol share a node port.
            let same = self.by_port.get(&number).copied().filter(|_| self.is_new);
            let assigned = match same {
                Some(assigned) => assigned,
                None => self.next().ok_or_else(|| exhausted("a nodePort"))?,
            };
            self.assign(number, assigned);
            port.set("nodePort", assigned);
        }
        Ok(())
    }

    fn assign(&mut self, port: i64, node_port: i64) {
        self.assigned.insert(node_port);
        self.by_port.entry(port).or_insert(node_port);
    }

    fn check(&self, index: usize, port: i64, requested: i64) -> Result<(), Refused> {
        // Only an update may give ports with different numbers the same node port.
        let is_of_other_port = self.is_new
            && self.assigned.contains(&requested)
            && self.by_port.get(&port) != Some(&requested);
        let message = if self.previous.contains(&requested) {
            return Ok(());
        } else if let Some(message) = self.out_of_range(requested) {
            message
        } else if is_of_other_port
            || self.previous_health_check == Some(requested)
            || (self.free.port_is_taken)(requested)
        {
            TAKEN_PORT.to_owned()
        } else {
            return Ok(());
        };
        let path = Path::new("spec").child("ports").index(index).child("nodePort");
        Err(Refused::invalid(&path, requested, message))
    }

    fn out_of_range(&self, port: i64) -> Option<String> {
        if self.is_dry_run { None } else { range_problem(port, self.free.ports) }
    }

    /// Whether this Service or another one has the port.
    fn is_taken(&self, port: i64) -> bool {
        self.previous.contains(&port)
            || self.previous_health_check == Some(port)
            || self.assigned.contains(&port)
            || (self.free.port_is_taken)(port)
    }

    fn next(&mut self) -> Option<i64> {
        while let Some(port) = self.untried.next() {
            if self.is_available(port) {
                return Some(port);
            }
        }
        if self.is_dry_run {
            (FIRST_PLACEHOLDER_PORT..i64::MAX).find(|port| self.is_available(*port))
        } else {
            None
        }
    }

    fn is_available(&self, port: i64) -> bool {
        !self.is_taken(port) && self.requested_health_check != Some(port)
    }

    fn allocate_health_check(&mut self, spec: &mut Value) -> Result<(), Refused> {
        if !needs_health_check(spec) {
            return Ok(());
        }
        let requested = self.requested_health_check.unwrap_or(0);
        if requested == 0 {
            let assigned = self.next().ok_or_else(|| exhausted("a HealthCheck NodePort"))?;
            spec.set("healthCheckNodePort", assigned);
            return Ok(());
        }
        // The old Service already has a health check port. Validation rejects a change of that
        // port.
        if self.previous_health_check.is_some() {
            return Ok(());
        }
        let taken = || self.is_taken(requested).then(|| TAKEN_PORT.to_owned());
        let Some(why) = self.out_of_range(requested).or_else(taken) else { return Ok(()) };
        Err(Refused::Exhausted(health_check_failure(requested, &why)))
    }
}

/// The error message if a newly requested `healthCheckNodePort` is outside the node port range.
/// kube-apiserver reports this before it validates the Service.
#[must_use]
pub fn health_check_out_of_range(
    service: &Value,
    old: Option<&Value>,
    ports: NodePorts,
) -> Option<String> {
    let spec = service.member("spec");
    let port = spec.int("healthCheckNodePort").filter(|port| *port != 0)?;
    if !needs_health_check(spec) || old.is_some_and(|old| needs_health_check(old.member("spec"))) {
        return None;
    }
    range_problem(port, ports).map(|why| health_check_failure(port, &why))
}

fn range_problem(port: i64, ports: NodePorts) -> Option<String> {
    (!ports.offers(port)).then(|| {
        format!("provided port is not in the valid range. The range of valid ports is {ports}")
    })
}

fn health_check_failure(port: i64, why: &str) -> String {
    format!("failed to allocate requested HealthCheck NodePort {port}: {why}")
}

fn exhausted(what: &str) -> Refused {
    Refused::Exhausted(format!("failed to allocate {what}: range is full"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn allocated(spec: &Value, old: Option<&Value>) -> Result<Value, String> {
        let mut service = json!({"spec": spec});
        let networks = ["10.0.0.0/24".parse().unwrap()];
        let free = Free {
            networks: &networks,
            ports: NodePorts::default(),
            address_is_taken: &|address| address.to_string() == "10.0.0.9",
            port_is_taken: &|port| port == 30_007,
            random: 5,
        };
        match allocate(&mut service, old, &free) {
            Ok(()) => Ok(service["spec"].take()),
            Err(Refused::Exhausted(message)) => Err(message),
            Err(Refused::Invalid(errors)) => {
                Err(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
            }
        }
    }

    #[test]
    fn a_service_gets_an_address_unless_it_needs_none() {
        let spec = allocated(&json!({"type": "ClusterIP", "ipFamilies": ["IPv4"]}), None).unwrap();
        assert_eq!(spec["clusterIPs"], json!(["10.0.0.22"]));
        assert_eq!(spec["clusterIP"], "10.0.0.22");
        for spec in [
            json!({"type": "ExternalName"}),
            json!({"type": "ClusterIP", "clusterIP": "None", "clusterIPs": ["None"]}),
        ] {
            assert_eq!(allocated(&spec, None), Ok(spec.clone()));
        }
    }

    #[test]
    fn a_requested_address_must_be_free_and_in_range() {
        let request = |address: &str| {
            allocated(&json!({"type": "ClusterIP", "clusterIPs": [address]}), None).map(drop)
        };
        let rejected = |address: &str, message: &str| {
            Err(format!(
                "spec.clusterIPs: Invalid value: [\"{address}\"]: failed to allocate IP {address}: \
                 {message}"
            ))
        };
        assert_eq!(request("10.0.0.8"), Ok(()));
        assert_eq!(request("10.0.0.9"), rejected("10.0.0.9", "provided IP is already allocated"));
        assert_eq!(
            request("10.1.0.9"),
            rejected("10.1.0.9", "the provided network does not match the current range")
        );
        assert_eq!(
            request("10.0.0.255"),
            rejected("10.0.0.255", "the provided network does not match the current range")
        );
    }

    #[test]
    fn a_network_that_is_full_is_followed_by_the_next_one() {
        let networks =
            ["10.0.0.0/30", "fd00::/120", "10.1.0.0/30"].map(|text| text.parse().unwrap());
        let assigned = |taken: &dyn Fn(IpAddr) -> bool, spec: &Value| {
            let mut service = json!({ "spec": spec });
            let free = Free {
                networks: &networks,
                ports: NodePorts::default(),
                address_is_taken: taken,
                port_is_taken: &|_| false,
                random: 0,
            };
            let allocated = allocate(&mut service, None, &free);
            allocated.map(|()| service["spec"]["clusterIP"].take()).map_err(|_| ())
        };
        let open = json!({"type": "ClusterIP", "ipFamilies": ["IPv4"]});
        let is_first = |address: IpAddr| address.to_string().starts_with("10.0.");
        assert_eq!(assigned(&|_| false, &open).unwrap(), "10.0.0.1");
        assert_eq!(assigned(&is_first, &open).unwrap(), "10.1.0.1");
        assert!(assigned(&|address| address.is_ipv4(), &open).is_err());
        let request =
            json!({"type": "ClusterIP", "clusterIP": "10.1.0.2", "clusterIPs": ["10.1.0.2"]});
        assert_eq!(assigned(&is_first, &request).unwrap(), "10.1.0.2");
    }

    #[test]
    fn an_update_keeps_the_old_allocations() {
        let old = json!({"spec": {"clusterIPs": ["10.0.0.9"], "ports": [{"nodePort": 30_007}]}});
        let spec = json!({"type": "NodePort", "clusterIPs": ["10.0.0.9"],
            "ports": [{"port": 80, "nodePort": 30_007}]});
        assert_eq!(allocated(&spec, Some(&old)), Ok(spec.clone()));
        assert!(allocated(&spec, None).is_err());
    }

    #[test]
    fn a_new_service_shares_a_node_port_only_between_equal_port_numbers() {
        let spec = |second: i64| {
            json!({"type": "NodePort", "clusterIPs": ["10.0.0.8"], "ports": [
            {"port": 53, "protocol": "TCP", "nodePort": 30_001},
            {"port": second, "protocol": "UDP", "nodePort": 30_001}]})
        };
        assert_eq!(allocated(&spec(53), None), Ok(spec(53)));
        assert!(allocated(&spec(54), None).is_err());
        assert_eq!(allocated(&spec(54), Some(&json!({"spec": {}}))), Ok(spec(54)));
    }

    #[test]
    fn each_port_number_gets_one_node_port() {
        let spec = allocated(
            &json!({"type": "NodePort", "clusterIPs": ["10.0.0.8"], "ports": [
                {"port": 53, "protocol": "TCP"}, {"port": 53, "protocol": "UDP"}, {"port": 80}]}),
            None,
        );
        let ports = spec.unwrap();
        let numbers = node_ports(&json!({"spec": ports}));
        assert_eq!(numbers[0], numbers[1]);
        assert_ne!(numbers[0], numbers[2]);
    }

    #[test]
    fn an_update_gives_each_protocol_its_own_node_port() {
        let spec = json!({"type": "NodePort", "clusterIPs": ["10.0.0.8"], "ports": [
            {"port": 53, "protocol": "TCP"}, {"port": 53, "protocol": "UDP"}]});
        let updated = allocated(&spec, Some(&json!({"spec": {}}))).unwrap();
        assert_ne!(updated["ports"][0]["nodePort"], updated["ports"][1]["nodePort"]);
    }

    #[test]
    fn a_requested_port_must_be_free_and_in_range() {
        let request = |port: i64| {
            let spec = json!({"type": "NodePort", "clusterIPs": ["10.0.0.8"],
                "ports": [{"port": 80, "nodePort": port}]});
            allocated(&spec, None).map(drop)
        };
        let rejected = |port: i64, message: &str| {
            Err(format!("spec.ports[0].nodePort: Invalid value: {port}: {message}"))
        };
        assert_eq!(request(30_008), Ok(()));
        assert_eq!(request(30_007), rejected(30_007, "provided port is already allocated"));
        assert_eq!(
            request(80),
            rejected(
                80,
                "provided port is not in the valid range. The range of valid ports is 30000-32767"
            )
        );
    }

    #[test]
    fn a_load_balancer_with_local_traffic_gets_a_health_check_port() {
        let spec = allocated(
            &json!({"type": "LoadBalancer", "clusterIPs": ["10.0.0.8"],
                "externalTrafficPolicy": "Local", "allocateLoadBalancerNodePorts": false,
                "ports": [{"port": 80}]}),
            None,
        )
        .unwrap();
        assert!(spec["healthCheckNodePort"].is_i64() && !spec["ports"][0].has("nodePort"));
    }

    #[test]
    fn a_dual_stack_service_gets_an_address_of_each_family() {
        let mut service = json!({"spec": {"type": "ClusterIP", "ipFamilies": ["IPv6", "IPv4"],
            "clusterIP": "fd00::7", "clusterIPs": ["fd00::7"]}});
        let networks = ["10.0.0.0/24", "fd00::/108"].map(|network| network.parse().unwrap());
        let free = Free {
            networks: &networks,
            ports: NodePorts::default(),
            address_is_taken: &|_| false,
            port_is_taken: &|_| false,
            random: 5,
        };
        allocate(&mut service, None, &free).unwrap();
        assert_eq!(service["spec"]["clusterIPs"], json!(["fd00::7", "10.0.0.22"]));
        assert_eq!(service["spec"]["clusterIP"], "fd00::7");
    }
}
