//! Decides whether the controllers of `--controllers` run here: not while kube-controller-manager
//! holds its Lease, and among replicas only in the one that holds ours.

use std::sync::atomic::Ordering;
use std::time::Duration;

use admission::QuotaLocks;
use api::json::Fields as _;
use api::status::Status;
use api::time::MicroTime;
use jiff::Timestamp;
use registry::Subresource;
use registry::catalog::Served;
use serde_json::{Value, json};
use tokio_util::sync::DropGuard;

use crate::client::ResourceClient;
use crate::error::Error;
use crate::write::Write;
use crate::{Client, Controllers, start_enabled};

const NAMESPACE: &str = "kube-system";
const THEIRS: &str = "kube-controller-manager";
const OURS: &str = "apiserver-controllers";
/// Ends the identity of a holder that shares the endpoints of the Service `kubernetes` with the other
/// replicas. Up to version 0.1.4, the holder lists only itself there.
const SHARES_ENDPOINTS: &str = "_shares-endpoints";
const FIELD_MANAGER: &str = "kube-apiserver";
const LEASE_SECONDS: i64 = 15;
const RENEWED_AFTER_SECONDS: i64 = 4;
/// With the age of the last renewal, less than the Lease lasts.
const RENEWAL_MAX: Duration = Duration::from_secs(8);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const HAND_OVER_POLL: Duration = Duration::from_millis(10);

/// What the controllers need.
pub struct Needs {
    /// Which of them run.
    pub enabled: Controllers,
    /// The CA of the server, in PEM.
    pub root_ca: String,
    /// Shared with admission.
    pub quota_locks: QuotaLocks,
}

/// Starts the controllers if they are to run now, and later starts and stops them as Leases change.
pub async fn start(client: &Client, needs: Needs) -> Result<(), String> {
    try_start(client, needs).await.map_err(|error| error.to_string())
}

pub(crate) async fn try_start(client: &Client, needs: Needs) -> Result<(), Error> {
    // The API group may be disabled.
    let Ok(leases) = ResourceClient::find(client, "coordination.k8s.io", "leases") else {
        client.leads.store(true, Ordering::Relaxed);
        return start_enabled(client, &needs.enabled, &needs.root_ca, &needs.quota_locks).await;
    };
    let holder = format!("{}{SHARES_ENDPOINTS}", uuid::Uuid::new_v4());
    let mut leadership = Leadership { leases, needs, holder, running: None };
    leadership.decide().await?;
    let client = client.clone();
    tokio::spawn(async move {
        let deciding = client.tasks.count(Box::pin(leadership.keep_deciding()));
        client.resign.run_until_cancelled(deciding).await;
        leadership.resign().await;
        client.leads.store(false, Ordering::Relaxed);
    });
    Ok(())
}

/// Stops the controllers, and returns once this replica has freed the Lease.
pub(crate) async fn hand_over(client: &Client) {
    client.resign.cancel();
    while client.leads.load(Ordering::Relaxed) && leader(client).is_some() {
        tokio::time::sleep(HAND_OVER_POLL).await;
    }
}

pub(crate) fn is_led_by_earlier_version(client: &Client) -> bool {
    leader(client).is_some_and(|holder| !holder.ends_with(SHARES_ENDPOINTS))
}

fn leader(client: &Client) -> Option<String> {
    let lease = client.served().object("coordination.k8s.io", "leases", NAMESPACE, OURS)?;
    live_holder(&lease, client.clock.timestamp().unix_seconds()).map(str::to_owned)
}

/// Whether kube-controller-manager holds its Lease at the Unix second `now`.
pub(crate) fn has_controller_manager(served: &Served, now: i64) -> bool {
    let lease = served.object("coordination.k8s.io", "leases", NAMESPACE, THEIRS);
    lease.is_some_and(|lease| live_holder(&lease, now).is_some())
}

struct Leadership {
    leases: ResourceClient,
    needs: Needs,
    holder: String,
    /// Stops the controllers.
    running: Option<DropGuard>,
}

impl Leadership {
    async fn keep_deciding(&mut self) {
        loop {
            tasks::next_tick(CHECK_INTERVAL).await;
            let was_running = self.running.is_some();
            match self.decide().await {
                Err(error) => tracing::error!(%error, "the controllers cannot start"),
                Ok(()) if was_running == self.running.is_some() => {}
                Ok(()) if was_running => tracing::info!("the built-in controllers stop"),
                Ok(()) => tracing::info!("the built-in controllers take over"),
            }
        }
    }

    async fn decide(&mut self) -> Result<(), Error> {
        let leads = !self.leases.store.is_shared() || self.hold().await;
        let client = &self.leases.client;
        client.leads.store(leads, Ordering::Relaxed);
        let has_controller_manager = has_controller_manager(&client.served(), self.now());
        self.needs.quota_locks.leave_to_others(has_controller_manager);
        if !leads || has_controller_manager {
            self.running = None;
        } else if self.running.is_none() {
            let (client, Needs { enabled, root_ca, quota_locks }) = (client.child(), &self.needs);
            let running = client.stop.clone().drop_guard();
            start_enabled(&client, enabled, root_ca, quota_locks).await?;
            self.running = Some(running);
        }
        Ok(())
    }

    fn now(&self) -> i64 {
        self.leases.client.clock.timestamp().unix_seconds()
    }

    fn peek(&self, name: &str) -> Value {
        let served = self.leases.client.served();
        served.object("coordination.k8s.io", "leases", NAMESPACE, name).unwrap_or_default()
    }

    /// Takes or renews our Lease, and returns whether this replica has it.
    async fn hold(&self) -> bool {
        let (lease, now) = (self.peek(OURS), self.now());
        match live_holder(&lease, now) {
            Some(holder) if holder != self.holder => false,
            Some(_) if renewed(&lease).is_some_and(|time| now < time + RENEWED_AFTER_SECONDS) => {
                true
            }
            _ => matches!(
                tokio::time::timeout(RENEWAL_MAX, self.write(lease, &self.holder)).await,
                Ok(Ok(()))
            ),
        }
    }

    /// Frees the Lease, so that another replica need not wait for it to run out.
    async fn resign(&mut self) {
        self.running = None;
        let lease = self.peek(OURS);
        if live_holder(&lease, self.now()) == Some(&self.holder) {
            drop(self.write(lease, "").await);
        }
    }

    /// Fails if the Lease has changed since it was read.
    async fn write(&self, mut lease: Value, holder: &str) -> Result<(), Status> {
        let (is_new, now) =
            (lease.is_null(), MicroTime::from_system_time(self.leases.client.clock.now()));
        lease["metadata"]["name"] = json!(OURS);
        lease["spec"] = json!({"holderIdentity": holder, "leaseDurationSeconds": LEASE_SECONDS, "renewTime": now.to_string()});
        let lease = self.leases.canonical(&lease)?;
        let context = self.leases.context(FIELD_MANAGER, NAMESPACE, OURS, Subresource::NONE);
        let replace = |live: &mut Value| live.clone_from(&lease);
        let write = if is_new { Write::Create(&lease) } else { Write::edit(&replace) };
        write.send(&context).await
    }
}

fn renewed(lease: &Value) -> Option<i64> {
    lease.member("spec").text("renewTime").parse().ok().map(Timestamp::as_second)
}

/// Who holds a Lease that has not run out at the Unix second `now`.
pub(crate) fn live_holder(lease: &Value, now: i64) -> Option<&str> {
    let spec = lease.member("spec");
    let is_live = now < renewed(lease)? + spec.int("leaseDurationSeconds")?;
    Some(spec.text("holderIdentity")).filter(|holder| is_live && !holder.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_live_until_it_runs_out_or_is_released() {
        let lease = |holder| json!({"spec": {"holderIdentity": holder, "leaseDurationSeconds": 15, "renewTime": "1970-01-01T00:01:40.000000Z"}});
        assert_eq!(live_holder(&lease("a"), 114), Some("a"));
        assert_eq!(live_holder(&lease("a"), 115), None);
        assert_eq!(live_holder(&lease(""), 100), None);
        assert_eq!(live_holder(&Value::Null, 100), None);
    }
}
