//! The settings of the served API, of requests and of shutdown.

use std::net::IpAddr;
use std::time::Duration;

use kinds::services::{Network, NodePorts};
use registry::RuntimeConfig;

/// The flags that `--help` lists under "Generic".
#[derive(Debug, Clone, PartialEq)]
pub struct GenericSettings {
    /// The address for the endpoints of the Service `kubernetes` and the generated serving
    /// certificate. In a real cluster, discovery advertises it too.
    pub advertise_address: Option<IpAddr>,
    /// Whether the server writes its address into the endpoints of the Service `kubernetes`.
    pub keeps_endpoints: bool,
    /// A host name for the generated serving certificate.
    pub external_hostname: Option<String>,
    /// The service CIDRs; the first is the primary one.
    pub service_networks: Vec<Network>,
    /// The NodePort range.
    pub service_node_ports: NodePorts,
    /// How long a request may take, unless it is long-running.
    pub request_timeout: Duration,
    /// The minimum timeout of a watch that sets none.
    pub min_request_timeout: Duration,
    /// `--max-requests-inflight`: APF seats, or without APF the limit on read-only requests.
    pub max_requests_inflight: u32,
    /// `--max-mutating-requests-inflight`: further APF seats, or without APF the limit on mutating
    /// requests.
    pub max_mutating_requests_inflight: u32,
    /// Whether API Priority and Fairness is on.
    pub priority_and_fairness: bool,
    /// The API versions and resources that `--runtime-config` enables or disables.
    pub runtime_config: RuntimeConfig,
    /// The probability that the server sends GOAWAY on a request's HTTP/2 connection.
    pub goaway_chance: f64,
    /// Whether the kind Fault, which injects faults into requests, is served.
    pub rehearsal: bool,
    /// The shutdown settings.
    pub shutdown: ShutdownFlags,
}

impl GenericSettings {
    /// The cluster IP of the Service `kubernetes`: the first address of the primary service CIDR.
    #[must_use]
    pub fn service_address(&self) -> Option<IpAddr> {
        self.service_networks.first().map(|network| network.first())
    }

    /// The total number of APF seats.
    #[must_use]
    pub fn server_concurrency(&self) -> u32 {
        self.max_requests_inflight.saturating_add(self.max_mutating_requests_inflight)
    }
}

/// The graceful shutdown settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ShutdownFlags {
    /// How long the server keeps serving normally while `/readyz` fails.
    pub delay: Duration,
    /// Whether the server keeps listening after `delay`, and rejects new requests with
    /// `Retry-After`.
    pub send_retry_after: bool,
    /// The period after `delay` over which watches are closed.
    pub watch_grace: Duration,
}
