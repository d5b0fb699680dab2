//! A readiness or startup probe never passes if it names a port that its container lacks.
//!
//! The kubelet discards the result of a probe that it cannot run. So the container is never
//! restarted, and the same mistake in a liveness probe has no effect.

use api::json::Fields;
use api::quote::go_quote;
use features::{Change, Features};
use serde_json::Value;

/// A probe whose port is unknown.
#[derive(Clone, Copy)]
pub(crate) struct BrokenProbe<'a> {
    /// Whether it is the startup probe, so that the container does not even count as started.
    pub(crate) is_startup: bool,
    port: &'a str,
}

impl<'a> BrokenProbe<'a> {
    /// The startup probe comes first, because no other runs until it has passed.
    /// Upstream: `ResolveContainerPort`.
    pub(crate) fn of(container: &'a Value) -> Option<Self> {
        let probes =
            [(true, container.member("startupProbe")), (false, container.member("readinessProbe"))];
        probes.into_iter().find_map(|(is_startup, probe)| {
            let port = probe["httpGet"]["port"].as_str().or(probe["tcpSocket"]["port"].as_str())?;
            let is_declared = container.items("ports").iter().any(|it| it["name"] == port);
            (!is_declared).then_some(Self { is_startup, port })
        })
    }

    /// The message of the event `Unhealthy`.
    pub(crate) fn message(self, features: Features) -> String {
        let probe = if self.is_startup { "Startup" } else { "Readiness" };
        let port = go_quote(self.port);
        let error = if features.has(Change::UnknownPortNameError) {
            format!("port {port} not found")
        } else {
            format!("strconv.Atoi: parsing {port}: invalid syntax")
        };
        format!("{probe} probe errored and resulted in unknown state: {error}")
    }
}
